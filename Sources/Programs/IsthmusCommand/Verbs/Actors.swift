internal import ArgumentParser
internal import LocalCluster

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
        let actors = ActorRow.all(in: try await cluster.ask("actors", "list", "").result)
            .filter { name == nil || $0.name == name || $0.id == name }
        if json { return try JSONOutput.show(["actors": actors]) }
        var table = Table([
            .text("ACTOR"), .text("NAME"), .text("TYPE"), .text("LANGUAGE"), .text("STATE"), .text("WORKER"),
            .number("RUNNING"), .number("WAITING"), .number("ENDED"), .text("RESTARTS"),
        ])
        for actor in actors {
            table.add([
                actor.id, Pretty.escaped(actor.name ?? ""), Pretty.escaped(actor.type), actor.language,
                actor.state, actor.worker ?? "", "\(actor.runningCalls)", "\(actor.waitingCalls)",
                "\(actor.endedCalls)",
                "\(actor.restarts)" + (actor.restartsLeft.map { " of \(actor.restarts + $0)" } ?? ""),
            ])
        }
        try Table.show([table], or: "there is no actor\(name == nil ? "" : " of this name")")
    }
}
