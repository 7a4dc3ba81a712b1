internal import Broker
internal import CacheService
internal import CoreMetrics
internal import Logging
internal import MetricStore
internal import ObjectStore
internal import Posix
internal import SchedulerServer
internal import ServiceLifecycle
internal import UserMetrics
internal import WorkerServer
internal import ZeroMQ

/// Puts scheduler, worker, broker and cache together, and runs them until the process is told to stop. It
/// takes the signals and the metrics system of the process, so a process runs only one.
package struct Assembly {
    private let scheduler: SchedulerOptions
    private let store: StoreOptions
    private let parts: any ClusterParts

    package init(scheduler: SchedulerOptions, store: StoreOptions, parts: any ClusterParts) {
        self.scheduler = scheduler
        self.store = store
        self.parts = parts
    }

    /// Runs a scheduler that workers of other processes join.
    package func runScheduler() async throws {
        let directory = try scheduler.makeDirectory()
        var configuration = scheduler.configuration(directory: directory)
        configuration.objects = try store.settings()
        let process = try group(configuration, in: directory, Context())
        let stateFolder = parts.journalFolder
        try await ServiceRunner(logger: Logger(label: "isthmus")).run(process.services) {
            var line = try await process.readyLine(slots: nil)
            line.state = stateFolder
            return try line.text()
        }
    }

    /// Runs a scheduler and a worker.
    /// - Parameter chunkPort: that of the worker.
    /// - Parameter isEmbedded: whether to stop when standard input ends, and then remove the directory.
    package func run(
        with worker: WorkerOptions, chunkPort: UInt16? = nil, isEmbedded: Bool, own: BuiltInExecutor? = nil
    ) async throws {
        let inproc = "inproc://scheduler"
        if isEmbedded, let folder = parts.journalFolder { try await StateFolder.claim(folder) }
        // The link names code that executors will load, so nobody else may have access to its directory.
        let library = isEmbedded ? ClusterPlaces.takeLibrary(in: try scheduler.makeDirectory()) : nil
        var workerConfiguration = try worker.configuration(
            scheduler: inproc, name: scheduler.clusterName, own: own, library: library)
        let scaledMax = parts.scaledWorkersMax
        if scaledMax != nil { workerConfiguration.slots = max(worker.slots ?? 1, 1) }
        // Then others will join, one after the other.
        let hasNoWorkers = workerConfiguration.slots == 0 && worker.backendNames.isEmpty
        let directory = try scheduler.makeDirectory()
        workerConfiguration.clientAddress = ClusterPlaces.schedulerAddress(in: directory)
        let context = Context()
        var configuration = scheduler.configuration(directory: directory, inproc: hasNoWorkers ? nil : inproc)
        configuration.objects = try store.settings()
        workerConfiguration.objects = configuration.objects
        if let chunkPort {
            workerConfiguration.objects.chunkPort = chunkPort
        } else if configuration.addresses.contains(where: { $0.hasPrefix("tcp://") }) {
            // A port that was named is the scheduler's.
            workerConfiguration.objects.chunkPort = nil
        }
        try worker.addParts(to: &workerConfiguration)
        configuration.expectedBackends = worker.backendNames
        let workerService =
            scaledMax != nil || worker.hasNoSlots
            ? nil
            : WorkerService(
                configuration: workerConfiguration, context: context, logger: Logger(label: "worker"))
        let process = try group(
            configuration, in: directory, context, isEmbedded: isEmbedded, workerConfiguration, workerService)
        let backends = try worker.backends(
            scheduler: ClusterPlaces.schedulerAddress(in: directory), name: scheduler.clusterName, own: own)
        // A backend that gives up later must not take the cluster with it.
        let backendServices = backends.map {
            ServiceGroupConfiguration.ServiceConfiguration(
                service: $0, successTerminationBehavior: .ignore, failureTerminationBehavior: .ignore)
        }
        // If the worker was drained by an operator, the scheduler keeps running for other workers.
        let own: [ServiceGroupConfiguration.ServiceConfiguration] =
            workerService.map { [.init(service: $0, successTerminationBehavior: .ignore)] } ?? []
        let slots = workerConfiguration.slots * (scaledMax ?? 1)
        defer { if isEmbedded { removeDirectory(directory) } }
        func beforeStop() {
            ProcessStop.announce()
            workerService?.stop()
        }
        // The services are stopped in reverse order, so the control API still works while the worker drains.
        try await runner(of: process, isEmbedded: isEmbedded).run(
            process.services + own + backendServices, beforeStop: beforeStop
        ) { [stateFolder = parts.journalFolder] in
            var line = try await process.readyLine(slots: slots)
            line.state = stateFolder
            // The worker of a standby joins only after a takeover. An embedding client needs a leader.
            if !isEmbedded, try await process.scheduler.control.isStandby(waits: workerService != nil) {
                line.standby = true
                return try line.text()
            }
            try await workerService?.joined()
            do {
                for backend in backends { try await backend.accepted() }
            } catch let error as WorkerError {
                throw CommandFailure("\(error)")
            }
            return try line.text()
        }
    }

    /// Runs only a worker, until standard input ends.
    package static func run(
        _ worker: WorkerOptions, joining scheduler: String, name: String, store: StoreOptions,
        own: BuiltInExecutor
    ) async throws {
        MetricsSystem.bootstrap(MetricsRegistry())
        var configuration = try worker.configuration(scheduler: scheduler, name: name, own: own)
        configuration.objects = try store.settings()
        try worker.addParts(to: &configuration)
        let service = WorkerService(
            configuration: configuration, context: nil, logger: Logger(label: "worker"))
        try await ServiceRunner(isEmbedded: true, logger: Logger(label: "isthmus")).run(
            [.init(service: service, successTerminationBehavior: .gracefullyShutdownGroup)]
        ) {
            try await service.joined()
            return ""
        }
    }

    private func runner(of process: any SchedulerGroup, isEmbedded: Bool) -> ServiceRunner {
        var runner = ServiceRunner(isEmbedded: isEmbedded, logger: Logger(label: "isthmus"))
        runner.program = ProgramRequests(control: process.scheduler.control)
        return runner
    }

    private func group(
        _ configuration: SchedulerConfiguration, in directory: String, _ context: Context,
        isEmbedded: Bool = false, _ worker: WorkerConfiguration? = nil, _ workerService: WorkerService? = nil
    ) throws -> any SchedulerGroup {
        let metrics = MetricsRegistry()
        MetricsSystem.bootstrap(metrics)
        // A program waits for the first executors, which take longer to start than the scheduler.
        if isEmbedded { try workerService?.start() }
        let collector = UserMetricCollector(metrics, logger: Logger(label: "metrics"))
        var configuration = configuration
        configuration.services = {
            brokerServices() + [cacheService(newID: randomUInt64), collector.service()]
        }
        configuration.takeMetrics = collector.take
        parts.apply(to: &configuration)
        configuration.isEmbedded = isEmbedded
        configuration.comparesValues = true
        configuration.mayRunAtOnce = isEmbedded
        if configuration.askedKeptBytesMax == nil {
            let memory = try StoreOptions.variable("ISTHMUS_SCHEDULER_MEMORY", StoreOptions.memorySize)
            configuration.askedKeptBytesMax = memory.map { Int(clamping: $0.bytes) }
        }
        return try parts.group(
            for: SchedulerPlan(
                configuration: configuration, directory: directory, context: context, metrics: metrics,
                isEmbedded: isEmbedded, worker: worker))
    }

    private func removeDirectory(_ directory: String) {
        removeFile(directory + "/scheduler.ipc")
        removeFile(directory + "/scheduler.ipc.lock")
        removeFile(ClusterPlaces.controlSocket(in: directory))
        removeFile(ClusterPlaces.plainSocket(in: directory))
        removeEmptyFolder(directory)
    }
}
