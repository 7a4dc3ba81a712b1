internal import ArgumentParser
internal import LocalCluster
internal import Logging
internal import Membership
internal import NodeCommands
internal import SchedulerServer
internal import ServiceLifecycle

/// What `isthmus-local` adds to a cluster: the journal and gossip.
struct LocalParts: ParsableArguments, ClusterParts {
    @OptionGroup(title: "Scheduler") var scheduler: SchedulerOptions
    @OptionGroup(title: "State") var state: StateOptions
    @OptionGroup(title: "Large values") var store: StoreOptions
    @OptionGroup(title: "Membership") var gossip: GossipOptions
    @OptionGroup(title: "Logs") var log: LogOptions
    @Argument(parsing: .allUnrecognized, help: .hidden) var unknown: [String] = []

    var scaledWorkersMax: Int? { nil }
    var journalFolder: String? { state.journalFolder }

    func assembly(isEmbedded: Bool) throws(CommandFailure) -> Assembly {
        if let word = unknown.first { throw CommandFailure(missing: word) }
        if scheduler.controlListen != nil { throw CommandFailure(missing: "--control-listen") }
        if state.isURL { throw CommandFailure(missing: "--state in Redis") }
        log.bootstrap(isEmbedded: isEmbedded)
        var parts = self
        if !isEmbedded { parts.state = state.withDefaultFolder(for: scheduler) }
        return Assembly(scheduler: scheduler, store: store, parts: parts)
    }

    func apply(to configuration: inout SchedulerConfiguration) { state.apply(to: &configuration) }

    func group(for plan: SchedulerPlan) throws -> any SchedulerGroup {
        for address in scheduler.listen { LoopbackNames.check(listening: address, "--listen") }
        if let worker = plan.worker { LoopbackNames.check(worker) }
        let service = SchedulerService(
            configuration: plan.configuration, context: plan.context, logger: Logger(label: "scheduler"),
            openStore: state.localOpener)
        let member = try gossip.settings(for: plan.configuration).map {
            try SchedulerGossip($0, for: service, registry: plan.metrics)
        }
        return LocalGroup(scheduler: service, gossip: member)
    }
}

private struct LocalGroup: SchedulerGroup {
    let scheduler: SchedulerService
    let gossip: SchedulerGossip?

    var services: [ServiceGroupConfiguration.ServiceConfiguration] {
        guard let gossip else { return [.init(service: scheduler)] }
        return [.init(service: gossip, successTerminationBehavior: .ignore), .init(service: scheduler)]
    }

    func readyLine(slots: Int?) async throws -> ReadyLine {
        var line = ReadyLine(addresses: try await scheduler.listening(), control: "", slots: slots)
        line.gossip = try await gossip?.listening()
        return line
    }
}
