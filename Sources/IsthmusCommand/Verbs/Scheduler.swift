internal import ArgumentParser
internal import ControlServer
internal import CoreMetrics
internal import Logging
internal import SchedulerServer
internal import ServiceLifecycle
internal import StateStore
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
    @OptionGroup(title: "Logs") var log: LogOptions

    func run() async throws {
        log.bootstrap()
        let metrics = MetricsRegistry()
        MetricsSystem.bootstrap(metrics)
        let directory = try scheduler.makeDirectory()
        var configuration = scheduler.configuration(directory: directory)
        configuration.objects = try store.settings()
        try state.apply(to: &configuration)
        let service = SchedulerService(
            configuration: configuration, context: Context(), logger: Logger(label: "scheduler"),
            openStore: try state.opener())
        let control = try ControlService(
            endpoint: try scheduler.endpoint(directory: directory), cluster: service.control,
            metrics: metrics, logger: Logger(label: "control"), lease: configuration.clientLease)
        try await ServiceRunner(logger: Logger(label: "isthmus")).run(
            [.init(service: service), .init(service: control)]
        ) {
            let addresses = try await service.listening()
            return try ReadyLine(addresses: addresses, control: try await control.listening()).text()
        }
    }
}
