internal import LocalCluster
internal import Logging
internal import PlainControl
internal import SchedulerServer
internal import ServiceLifecycle
internal import StateStore

/// What IsthmusEmbedded adds to a cluster: only the journal, and a socket for the commands of `isthmus`.
struct EmbeddedParts: ClusterParts {
    private struct Group: SchedulerGroup {
        let scheduler: SchedulerService
        let control: PlainControlService

        var services: [ServiceGroupConfiguration.ServiceConfiguration] {
            [.init(service: scheduler), .init(service: control)]
        }

        /// It names no control socket, because callers of the gRPC API would take it for theirs.
        func readyLine(slots: Int?) async throws -> ReadyLine {
            ReadyLine(addresses: try await scheduler.listening(), control: "", slots: slots)
        }
    }

    let journalFolder: String?
    var scaledWorkersMax: Int? { nil }

    func apply(to configuration: inout SchedulerConfiguration) {}

    func group(for plan: SchedulerPlan) throws -> any SchedulerGroup {
        let scheduler = SchedulerService(
            configuration: plan.configuration, context: plan.context, logger: Logger(label: "scheduler")
        ) { [journalFolder] () throws -> any CommitStore in
            guard let journalFolder else { return MemoryStore() }
            return try JournalStore(directory: journalFolder)
        }
        let control = try PlainControlService(
            path: ClusterPlaces.plainSocket(in: plan.directory), cluster: scheduler.control,
            metrics: plan.metrics, logger: Logger(label: "control"))
        return Group(scheduler: scheduler, control: control)
    }
}
