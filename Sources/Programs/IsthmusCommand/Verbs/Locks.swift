internal import ArgumentParser
internal import Inspection
internal import LocalCluster

/// `isthmus locks`
struct Locks: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the locks, semaphores, events and counters.",
        discussion: "A lock is a semaphore with the limit 1. Each holder has a line.")

    @Argument(help: "Only those with this name.") var name: String?
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var watch: WatchOptions

    func validate() throws { try OptionChecks.text(name, "NAME", "a name, as `isthmus locks` prints it") }

    func run() async throws { try await watch.repeating(list) }

    private func list() async throws {
        let locks = try await cluster.list("locks", name)
        let events = try await cluster.list("events", name)
        let counters = try await cluster.list("counters", name)
        if json { return try JSONOutput.show(["locks": locks, "events": events, "counters": counters]) }
        var lockTable = Table([
            .text("LOCK"), .number("LIMIT"), .number("WAITING"), .number("TOKEN"), .text("SINCE"),
            .text("CLIENT"), .text("ATTEMPT"),
        ])
        for lock in locks {
            let start = [lock["name"], lock["limit"], lock["waiting"]]
            let holders = lock.rows("holders").map {
                [$0["token"], $0.time("since"), $0["session"], $0["attempt"]]
            }
            for holder in holders.isEmpty ? [["", "", "", ""]] : holders { lockTable.add(start + holder) }
        }
        var eventTable = Table([.text("EVENT"), .text("STATE"), .number("WAITING")])
        for event in events {
            eventTable.add([event["name"], event.number("value") == 0 ? "clear" : "set", event["waiting"]])
        }
        var counterTable = Table([.text("COUNTER"), .number("VALUE"), .number("WAITING")])
        for counter in counters { counterTable.add([counter["name"], counter["value"], counter["waiting"]]) }
        try Table.show(
            [lockTable, eventTable, counterTable],
            or: "no lock, semaphore, event or counter \(name == nil ? "" : "of this name ")is in use")
    }
}
