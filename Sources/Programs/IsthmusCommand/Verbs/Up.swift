internal import ArgumentParser
internal import LocalCluster
internal import NodeCommands

/// `isthmus up`
struct Up: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a scheduler and a worker on this machine.",
        discussion: """
            Prints one line of JSON on standard output when it serves or has become a standby; logs go to \
            standard error. The first SIGTERM or SIGINT lets running tasks end, the second stops at once.
            """)

    @OptionGroup(title: "Scheduler") var scheduler: SchedulerOptions
    @OptionGroup(title: "Worker") var worker: WorkerOptions
    @OptionGroup(title: "State") var state: StateOptions
    @OptionGroup(title: "Large values") var store: StoreOptions
    @OptionGroup var parts: PartOptions
    @OptionGroup(title: "Logs") var log: LogOptions

    @Flag(help: "Stop at once when standard input ends, and remove the directory: for a client that owns it.")
    var embedded = false

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp(
            "The chunk port of the worker, when --chunk-port is the scheduler's. Default: a free one.",
            valueName: "port"),
        transform: WorkerOptions.port)
    var workerChunkPort: UInt16?

    func validate() throws { try state.validateRedis() }

    func run() async throws {
        log.bootstrap(isEmbedded: embedded)
        let state = embedded ? self.state : self.state.withDefaultFolder(for: scheduler)
        let parts = AllParts(scheduler: scheduler, state: state, options: parts)
        try await Assembly(scheduler: scheduler, store: store, parts: parts)
            .run(with: worker, chunkPort: workerChunkPort, isEmbedded: embedded)
    }
}
