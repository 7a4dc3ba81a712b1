internal import ArgumentParser
internal import Inspection
internal import LocalCluster
internal import TaskModel

/// `isthmus actors`
struct Actors: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the living actors: where they run, their calls, and their restarts.",
        discussion: """
            An actor's id is that of a task: `isthmus explain ID` says why it waits, and `isthmus cancel ID` \
            ends it.
            """)

    @Argument(help: "Only the actor with this name or id.") var name: String?
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var watch: WatchOptions

    func validate() throws { try OptionChecks.text(name, "NAME", "a name, as `isthmus actors` prints it") }

    func run() async throws { try await watch.repeating(list) }

    private func list() async throws {
        let actors = try await cluster.list("actors", nil).map(ActorRow.init)
            .filter { name == nil || $0.name?.exact == name?.exact || $0.row.text("id") == name }
        if json { return try JSONOutput.show(["actors": actors.map(\.json)]) }
        var table = Table([
            .text("ACTOR"), .text("NAME"), .text("TYPE"), .text("LANGUAGE"), .text("STATE"), .text("WORKER"),
            .number("RUNNING"), .number("WAITING"), .number("ENDED"), .text("RESTARTS"),
        ])
        for actor in actors {
            let (row, restarts) = (actor.row, actor.row.number("restarts") ?? 0)
            table.add([
                row["id"], row["name"], row["type"], actor.language, row["state"], row.text("worker") ?? "",
                row["running_calls"], row["waiting_calls"], row["calls"],
                "\(restarts)" + (actor.restartsLeft.map { " of \(restarts + $0)" } ?? ""),
            ])
        }
        try Table.show([table], or: "there is no actor\(name == nil ? "" : " of this name")")
    }
}
