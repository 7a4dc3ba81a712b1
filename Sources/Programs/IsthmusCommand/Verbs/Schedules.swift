internal import ArgumentParser
internal import Inspection
internal import LocalCluster
internal import Wire

/// `isthmus schedules`
struct Schedules: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the schedules, or pause, run or remove one.", discussion: "Times are shown in UTC.")

    @Argument(help: "Only this schedule.") var name: String?
    @Flag(help: "Remove the schedule, so that it starts no more tasks.") var remove = false
    @Flag(help: "Skip its ticks until --resume.") var pause = false
    @Flag(help: "End the pause.") var resume = false
    @Flag(help: "Start a further run now.") var runNow = false
    @Flag(help: "Print JSON.") var json = false
    @OptionGroup var cluster: ControlOptions
    @OptionGroup var watch: WatchOptions

    func validate() throws {
        try OptionChecks.text(name, "NAME", "the name of a schedule, as `isthmus schedules` prints it")
        let flags: [(String, Bool)] = [
            ("--watch", watch.watch), ("--remove", remove), ("--pause", pause), ("--resume", resume),
            ("--run-now", runNow),
        ]
        let given = flags.filter(\.1).map(\.0)
        if let action = given.last, action != "--watch", name == nil {
            throw ValidationError("\(action) needs the name of a schedule")
        }
        if given.count > 1 {
            throw ValidationError("\(given[0]) and \(given[1]) exclude each other: give one")
        }
    }

    func run() async throws {
        if let name, pause || resume {
            return try await cluster.setPaused(pause, "schedules", name, noun: "the schedule", json: json)
        }
        if let name, runNow {
            let task = try await cluster.ask("schedules", "run", name).result.string ?? ""
            if json { return try JSONOutput.show(["task": task]) }
            return try Screen.show("the schedule \(Pretty.escaped(name)) runs as task \(task)\n")
        }
        guard remove, let name else { return try await watch.repeating(list) }
        guard try await cluster.ask("schedules", "remove", name).result == .bool(true) else {
            throw unknown(name)
        }
        if json { return try JSONOutput.show(["removed": name]) }
        try Screen.show("removed the schedule \(Pretty.escaped(name))\n")
    }

    private func unknown(_ name: String) -> CommandFailure {
        CommandFailure("there is no schedule \(OptionChecks.quoted(name)); `isthmus schedules` lists them")
    }

    private func list() async throws {
        let schedules = try await cluster.list("schedules", name)
        if let name, schedules.isEmpty { throw unknown(name) }
        if json { return try JSONOutput.show(["schedules": schedules]) }
        var table = Table([
            .text("SCHEDULE"), .text("WHEN"), .text("FUNCTION"), .text("NEXT"), .text("LAST"),
            .number("RUNNING"), .number("RUNS"), .number("FAILURES"), .number("SKIPPED"), .text("LAST ERROR"),
        ])
        for schedule in schedules {
            let interval = schedule.number("every_us").map { Self.exact(microseconds: $0) }
            table.add([
                schedule["name"],
                interval.map { "every \($0)" } ?? "\(schedule["cron"]) (\(schedule["timezone"]))",
                schedule["function"], schedule.flag("paused") ? "paused" : schedule.time("next"),
                schedule.time("last"), schedule["running"],
                schedule["runs"], schedule["failures"], schedule["skipped"], schedule["last_error"],
            ])
        }
        try Table.show([table], or: "there is no schedule")
    }

    /// In the largest unit that divides it, because a rounded interval would misstate the schedule.
    private static func exact(microseconds: Int64) -> String {
        let units: [(String, Int64)] = [
            ("d", 86_400_000_000), ("h", 3_600_000_000), ("min", 60_000_000), ("s", 1_000_000), ("ms", 1_000),
        ]
        let (unit, size) = units.first { microseconds.isMultiple(of: $0.1) } ?? ("µs", 1)
        return "\(microseconds / size) \(unit)"
    }
}
