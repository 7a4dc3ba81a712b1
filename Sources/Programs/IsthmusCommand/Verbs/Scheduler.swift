internal import ArgumentParser
internal import LocalCluster
internal import NodeCommands

/// `isthmus scheduler`
struct Scheduler: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a scheduler; workers join it.",
        discussion: """
            Prints one line of JSON on standard output when it serves; logs go to standard error. The first \
            SIGTERM or SIGINT stops in order, the second at once.
            """)

    @OptionGroup var scheduler: SchedulerOptions
    @OptionGroup(title: "State") var state: StateOptions
    @OptionGroup(title: "Large values") var store: StoreOptions
    @OptionGroup var parts: PartOptions
    @OptionGroup(title: "Logs") var log: LogOptions

    func validate() throws { try state.validateRedis() }

    func run() async throws {
        log.bootstrap()
        let parts = AllParts(
            scheduler: scheduler, state: state.withDefaultFolder(for: scheduler), options: parts)
        try await Assembly(scheduler: scheduler, store: store, parts: parts).runScheduler()
    }
}
