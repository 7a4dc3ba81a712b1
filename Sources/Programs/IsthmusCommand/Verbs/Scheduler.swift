internal import ArgumentParser
internal import Logging
internal import SchedulerServer
internal import ServiceLifecycle
internal import ZeroMQ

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

    func run() async throws {
        log.bootstrap()
        let directory = try scheduler.makeDirectory()
        var configuration = scheduler.configuration(directory: directory)
        configuration.objects = try store.settings()
        let process = try SchedulerProcess(
            configuration, endpoint: try scheduler.endpoint(directory: directory), context: Context(),
            state: state, parts: parts)
        try await ServiceRunner(logger: Logger(label: "isthmus")).run(process.services) {
            try await process.readyLine()
        }
    }
}
