internal import ArgumentParser
internal import FoundationEssentials
internal import Logging
internal import ObjectStore
internal import Posix
internal import SchedulerServer
internal import ServiceLifecycle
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
    @OptionGroup var parts: PartOptions
    @OptionGroup(title: "Logs") var log: LogOptions

    @Flag(help: "Stop at once when standard input ends, and remove the directory: for a client that owns it.")
    var embedded = false

    func run() async throws {
        log.bootstrap(isEmbedded: embedded)
        let inproc = "inproc://scheduler"
        var workerConfiguration = try worker.configuration(scheduler: inproc, name: scheduler.clusterName)
        let size = parts.scaling.size
        if size != nil { workerConfiguration.slots = worker.slots ?? 1 }
        let directory = try scheduler.makeDirectory()
        workerConfiguration.clientAddress = ClusterPlaces.schedulerAddress(in: directory)
        let context = Context()
        var configuration = scheduler.configuration(directory: directory, inproc: inproc)
        configuration.objects = try store.settings()
        workerConfiguration.objects = configuration.objects
        if configuration.addresses.contains(where: { $0.hasPrefix("tcp://") }) {
            // A port that was named is the scheduler's.
            workerConfiguration.objects.sealing = configuration.objects.sealing?.onFreePort
        }
        try worker.addParts(to: &workerConfiguration)
        configuration.expectedBackends = worker.backendNames
        let process = try SchedulerProcess(
            configuration, endpoint: try scheduler.endpoint(directory: directory), context: context,
            state: state, parts: parts, isEmbedded: embedded, worker: workerConfiguration)
        let workerService =
            size != nil
            ? nil
            : WorkerService(
                configuration: workerConfiguration, context: context, logger: Logger(label: "worker"))
        let backends = try worker.backends(
            scheduler: ClusterPlaces.schedulerAddress(in: directory), name: scheduler.clusterName)
        // A backend that gives up later must not take the cluster with it.
        let backendServices = backends.map {
            ServiceGroupConfiguration.ServiceConfiguration(
                service: $0, successTerminationBehavior: .ignore, failureTerminationBehavior: .ignore)
        }
        // If the worker was drained by an operator, the scheduler keeps running for other workers.
        let own: [ServiceGroupConfiguration.ServiceConfiguration] =
            workerService.map { [.init(service: $0, successTerminationBehavior: .ignore)] } ?? []
        let slots = workerConfiguration.slots * (size?.upperBound ?? 1)
        defer { if embedded { removeDirectory(directory) } }
        // The services are stopped in reverse order, so the control API still works while the worker drains.
        try await ServiceRunner(isEmbedded: embedded, logger: Logger(label: "isthmus")).run(
            process.services + own + backendServices
        ) {
            let line = try await process.readyLine(slots: slots)
            try await workerService?.joined()
            do {
                for backend in backends { try await backend.accepted() }
            } catch let error as WorkerError {
                throw CommandFailure("\(error)")
            }
            return line
        }
    }

    private func removeDirectory(_ directory: String) {
        removeFile(directory + "/scheduler.ipc")
        removeFile(directory + "/scheduler.ipc.lock")
        removeFile(ClusterPlaces.controlSocket(in: directory))
        removeEmptyFolder(directory)
    }
}
