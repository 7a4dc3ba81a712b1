internal import ArgumentParser
internal import ChunkCipher
internal import LocalCluster
internal import Logging
internal import NodeCommands
internal import ObjectStore
internal import SchedulerServer

/// What `isthmus-local` adds to a cluster, which is the journal and the cipher, and the scheduler's options.
struct LocalParts: ParsableArguments, ClusterParts {
    @OptionGroup(title: "Scheduler") var scheduler: SchedulerOptions
    @OptionGroup(title: "State") var state: StateOptions
    @OptionGroup(title: "Large values") var store: StoreOptions
    @OptionGroup(title: "Logs") var log: LogOptions
    @Argument(parsing: .allUnrecognized, help: .hidden) var unknown: [String] = []

    var cipher: (any TransferCipher.Type)? { GCMCipher.self }
    var scaledWorkersMax: Int? { nil }

    func assembly(isEmbedded: Bool) throws(CommandFailure) -> Assembly {
        if let word = unknown.first { throw CommandFailure(missing: word) }
        if scheduler.controlListen != nil { throw CommandFailure(missing: "--control-listen") }
        if state.isURL { throw CommandFailure(missing: "--state in Redis") }
        log.bootstrap(isEmbedded: isEmbedded)
        return Assembly(scheduler: scheduler, store: store, parts: self)
    }

    func apply(to configuration: inout SchedulerConfiguration) { state.apply(to: &configuration) }

    func group(for plan: SchedulerPlan) -> any SchedulerGroup {
        for address in scheduler.listen { LoopbackNames.check(listening: address, "--listen") }
        if let worker = plan.worker { LoopbackNames.check(worker) }
        return SchedulerAlone(
            SchedulerService(
                configuration: plan.configuration, context: plan.context, logger: Logger(label: "scheduler"),
                openStore: state.localOpener))
    }
}
