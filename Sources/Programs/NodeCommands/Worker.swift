package import ArgumentParser
internal import CoreMetrics
internal import FoundationEssentials
internal import LocalCluster
internal import Logging
internal import Membership
internal import MetricStore
internal import ServiceLifecycle
internal import SessionTransport
internal import TaskModel
internal import WorkerServer

/// `isthmus worker`
package struct Worker: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        abstract: "Run a worker that joins a scheduler.",
        discussion: """
            Prints one line of JSON on standard output when it has joined; logs go to standard error. The \
            first SIGTERM or SIGINT lets running tasks end, the second stops at once.
            """)

    @Option(
        help: ArgumentHelp(
            "The scheduler: tcp://HOST:PORT (needs --keys) or ipc:///PATH/scheduler.ipc. Separate the "
                + "addresses of a leader and its standbys by commas.",
            valueName: "address"))
    var connect: String?

    @Option(help: ArgumentHelp("This worker's key file, worker.key of `isthmus keys`.", valueName: "file"))
    var keys: String?
    @Option(help: "Name of this worker in listings. Default: the name of this machine.") var name: String?
    @OptionGroup var worker: WorkerOptions
    @OptionGroup(title: "Membership") var gossip: GossipOptions
    @OptionGroup(title: "Large values") var store: StoreOptions
    @OptionGroup(title: "Logs") var log: LogOptions

    @Flag(help: "Stop at once when standard input ends: for an autoscaler that owns this worker.")
    var embedded = false

    package init() {}

    package func validate() throws {
        try OptionChecks.text(keys, "--keys", "the worker.key that `isthmus keys` made")
        try OptionChecks.name(name, "--name")
        if worker.hasNoSlots { throw ValidationError("--slots 0: it must be at least 1 for a worker") }
        guard let connect else {
            if gossip.join.isEmpty { throw ValidationError("give --connect ADDRESS or --join HOST") }
            if keys != nil { return }
            throw ValidationError("--join needs --keys FILE: the worker.key that `isthmus keys` made")
        }
        if gossip.isAskedFor {
            throw ValidationError("give --connect, or --join with the options of gossip, but not both")
        }
        do throws(TransportError) {
            _ = try Address.list(connect)
        } catch {
            throw ValidationError("--connect: \(error)")
        }
        if !connect.hasPrefix("tcp://") && keys != nil {
            throw ValidationError(
                "--keys is for tcp addresses; --connect \(connect) needs none: leave it out")
        }
        if connect.hasPrefix("tcp://") && keys == nil {
            throw ValidationError(
                "--connect \(connect) needs --keys FILE: the worker.key that `isthmus keys` made")
        }
    }

    package func run() async throws {
        log.bootstrap(isEmbedded: embedded)
        MetricsSystem.bootstrap(MetricsRegistry())
        let name = name ?? ProcessInfo.processInfo.hostName
        // The scheduler's --keys is the folder, so people give it here too.
        let keys = keys.map { ClusterPlaces.isFolder($0) ? $0 + "/worker.key" : $0 }
        let member = try gossip.worker(keys: keys, name: name)
        // A member learns the addresses before its services start.
        let connect = connect ?? ""
        let backends = try worker.backends(
            scheduler: connect, keys: keys.map(ClusterPlaces.absolute), name: name, list: member?.schedulers)
        if !backends.isEmpty { return try await serve(backends, name, member) }
        var configuration = try worker.configuration(scheduler: connect, name: name)
        configuration.keys = keys.map(ClusterPlaces.absolute)
        configuration.objects = try store.settings()
        try worker.addParts(to: &configuration)
        (configuration.schedulerList, configuration.processToken) = (member?.schedulers, member?.processToken)
        let service = WorkerService(
            configuration: configuration, context: nil, logger: Logger(label: "worker"))
        LoopbackNames.check(configuration)
        let slots = configuration.slots
        try await ServiceRunner(isEmbedded: embedded, logger: Logger(label: "isthmus")).run(
            Self.services(
                [service], ending: .gracefullyShutdownGroup, of: member, offer: configuration.offerText)
        ) {
            let ready = try await readyLine(name, slots: slots, member)
            try await Self.wait(for: service, scheduler: ready.scheduler)
            return try ready.text()
        }
    }

    /// Runs only the backends. With `--backend`, this process runs no tasks itself.
    private func serve(_ backends: [BackendService], _ name: String, _ member: WorkerGossip?) async throws {
        let offer = worker.backendNames.sorted().map { "backend=\($0)" }.joined(separator: ",")
        try await ServiceRunner(logger: Logger(label: "isthmus")).run(
            Self.services(backends, ending: .ignore, of: member, offer: offer)
        ) {
            let line = try await readyLine(name, slots: 0, member).text()
            for backend in backends { try await backend.accepted() }
            return line
        }
    }

    private static func services(
        _ services: [some Service],
        ending: ServiceGroupConfiguration.ServiceConfiguration.TerminationBehavior,
        of member: WorkerGossip?, offer: String
    ) -> [ServiceGroupConfiguration.ServiceConfiguration] {
        guard let member else {
            return services.map { .init(service: $0, successTerminationBehavior: ending) }
        }
        return [
            .init(service: member.service(around: services, offer: offer), successTerminationBehavior: ending)
        ]
    }

    private func readyLine(_ name: String, slots: Int, _ member: WorkerGossip?) async throws
        -> WorkerReadyLine
    {
        let scheduler = try await member?.started() ?? connect ?? ""
        return WorkerReadyLine(scheduler: scheduler, name: name, slots: slots, gossip: member?.address)
    }

    /// Waits until the worker has joined. It tries forever, because it may be started before its scheduler,
    /// and regularly logs that it is waiting.
    private static func wait(for service: WorkerService, scheduler: String) async throws {
        let logger = Logger(label: "worker")
        logger.info("joining", metadata: ["scheduler": "\(scheduler)"])
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { try await service.joined() }
            tasks.addTask {
                while true {
                    try await Task.sleep(for: .nanoseconds(Limits.handshakeTimeout.nanoseconds))
                    logger.warning(
                        "the scheduler does not answer; retrying", metadata: ["scheduler": "\(scheduler)"])
                }
            }
            try await tasks.next()
            tasks.cancelAll()
        }
    }
}

/// The line that a worker prints to standard output when it is ready.
struct WorkerReadyLine: Encodable {
    let scheduler: String
    let name: String
    let slots: Int
    let gossip: String?
    let pid = ProcessInfo.processInfo.processIdentifier

    func text() throws -> String { try JSONOutput.text(self, on: .one) }
}
