internal import ArgumentParser
internal import ControlServer
internal import CoreMetrics
internal import FoundationEssentials
internal import Logging
internal import Posix
internal import SchedulerServer
internal import ServiceLifecycle
internal import StateStore
internal import WorkerServer
internal import ZeroMQ

/// `isthmus up`
struct Up: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run a scheduler and a worker on this machine.",
        discussion: """
            Prints one line of JSON on standard output when it serves; logs go to standard error. The first \
            SIGTERM or SIGINT lets running tasks end, the second stops at once.
            """)

    @OptionGroup(title: "Scheduler") var scheduler: SchedulerOptions
    @OptionGroup(title: "Worker") var worker: WorkerOptions
    @OptionGroup(title: "State") var state: StateOptions
    @OptionGroup(title: "Large values") var store: StoreOptions
    @OptionGroup(title: "Logs") var log: LogOptions

    @Flag(help: "Stop at once when standard input ends, and remove the directory: for a client that owns it.")
    var embedded = false

    func run() async throws {
        log.bootstrap(isEmbedded: embedded)
        let metrics = MetricsRegistry()
        MetricsSystem.bootstrap(metrics)
        let inproc = "inproc://scheduler"
        var workerConfiguration = try worker.configuration(scheduler: inproc, name: scheduler.clusterName)
        let directory = try scheduler.makeDirectory()
        workerConfiguration.clientAddress = ClusterPlaces.schedulerAddress(in: directory)
        let context = Context()
        var configuration = scheduler.configuration(directory: directory, inproc: inproc)
        configuration.objects = try store.settings()
        try state.apply(to: &configuration)
        workerConfiguration.objects = configuration.objects
        configuration.expectedBackends = worker.backendNames
        let schedulerService = SchedulerService(
            configuration: configuration, context: context, logger: Logger(label: "scheduler"),
            openStore: try state.opener())
        let control = try ControlService(
            endpoint: try scheduler.endpoint(directory: directory), cluster: schedulerService.control,
            metrics: metrics, logger: Logger(label: "control"), lease: configuration.clientLease)
        let workerService = WorkerService(
            configuration: workerConfiguration, context: context, logger: Logger(label: "worker"))
        let backends = try worker.backends(
            scheduler: ClusterPlaces.schedulerAddress(in: directory), name: scheduler.clusterName)
        // A backend that gives up later must not take the cluster with it.
        let backendServices = backends.map {
            ServiceGroupConfiguration.ServiceConfiguration(
                service: $0, successTerminationBehavior: .ignore, failureTerminationBehavior: .ignore)
        }
        let slots = workerConfiguration.slots
        defer { if embedded { removeDirectory(directory) } }
        // The services are stopped in reverse order, so the control API still works while the worker drains.
        try await ServiceRunner(isEmbedded: embedded, logger: Logger(label: "isthmus")).run(
            [
                .init(service: schedulerService),
                .init(service: control),
                // If the worker was drained by an operator, the scheduler keeps running for other workers.
                .init(service: workerService, successTerminationBehavior: .ignore),
            ] + backendServices
        ) {
            let addresses = try await schedulerService.listening()
            try await workerService.joined()
            do {
                for backend in backends { try await backend.accepted() }
            } catch let error as WorkerError {
                throw CommandFailure("\(error)")
            }
            return try ReadyLine(addresses: addresses, control: try await control.listening(), slots: slots)
                .text()
        }
    }

    private func removeDirectory(_ directory: String) {
        removeFile(directory + "/scheduler.ipc")
        removeFile(directory + "/scheduler.ipc.lock")
        removeFile(ClusterPlaces.controlSocket(in: directory))
        removeEmptyFolder(directory)
    }
}
