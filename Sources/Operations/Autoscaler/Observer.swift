internal import ScalingCore
internal import SchedulerCore
internal import SchedulerServer
internal import TaskModel
internal import Wire

/// Turns the scheduler's samples into observations for the core.
struct Observer {
    private let configuration: AutoscalerConfiguration
    /// By requirement, the pools whose workers have turned out to lack its Python or its Swift function.
    private var unable: [String: Set<Int>] = [:]
    private var finished: [SessionID: UInt64] = [:]
    /// Whether a client of a cache waits for a worker, and whether entries that are in use need one.
    var cachesWantWorker = false
    var cachesKeepWorker = false

    init(_ configuration: AutoscalerConfiguration) { self.configuration = configuration }

    /// In a dry run, something else starts the workers and names them, so the label counts.
    var poolOf: @Sendable (NodeStatus) -> Int? {
        let (names, labels) = (configuration.names, configuration.pools.map(\.offer.poolLabel))
        guard configuration.settings.isDryRun else { return { names.node($0.name)?.pool } }
        return { $0.labels.split(separator: "\n").compactMap { labels.firstIndex(of: String($0)) }.first }
    }

    mutating func event(_ sample: DemandSample) -> ScalingEvent {
        let workers = workers(sample)
        finished = Dictionary(sample.members.map { ($0.status.session, $0.status.finished) }) { $1 }
        if unable.count > Limits.refinementsMax { unable = [:] }
        var all = sample.demands.flatMap { demands($0.demand, $0.name, $0.needsEngine) }
        if cachesWantWorker, sample.members.allSatisfy({ $0.status.state == .draining }) {
            all.append(TaskDemand(name: "room for a cache", tasksPerNode: configuration.pools.map { _ in 1 }))
            all[all.count - 1].waiting = 1
        }
        return .observed(all, workers)
    }

    private func workers(_ sample: DemandSample) -> [NodeWorker] {
        let names = configuration.names
        let isOnlyPool = sample.members.count { $0.pool == sample.members[0].pool } == sample.workers
        let keepsCaches = cachesKeepWorker && sample.members.count == sample.workers
        let keeper = keepsCaches ? sample.members.first { $0.status.state != .draining }?.status.session : nil
        return sample.members.map { member in
            let status = member.status
            let serial = UInt32(truncatingIfNeeded: status.session.rawValue)
            let node = names.node(status.name) ?? NodeID(pool: member.pool, place: 0, serial: serial)
            var worker = NodeWorker(node: node, session: status.session)
            worker.tasks = status.running + status.queued
            worker.isDraining = status.state == .draining
            // Short tasks come and go between two samples.
            let hasWorked = status.finished != finished[status.session] ?? 0
            worker.keepsPool = member.needsSuccessor || isOnlyPool && hasWorked || status.session == keeper
            worker.isPinned = member.isPinned
            worker.hasFiniteTask = member.hasFiniteTask
            worker.isPaused = member.isSurplus
            worker.cpuShare = status.usage?.cpuShare ?? 0
            worker.memoryShare = status.usage?.memoryShare ?? 0
            return worker
        }
    }

    private mutating func demands(_ seen: RequirementDemand, _ name: String, _ needsEngine: Bool)
        -> [TaskDemand]
    {
        let pools = configuration.pools.indices
        let fitting = pools.filter { seen.fits[$0] > 0 }
        let lacking = fitting.filter { pool in
            needsEngine || (seen.isAble[pool].map { !$0 } ?? (unable[name]?.contains(pool) == true))
        }
        unable[name] = lacking.isEmpty ? nil : Set(lacking)
        if lacking.count == fitting.count, !seen.isServed {
            // The scheduler refuses the tasks once it sees a worker of each pool that cannot run them.
            return fitting.map { pool in
                var probe = TaskDemand(name: name, tasksPerNode: pools.map { $0 == pool ? 1 : 0 })
                probe.waiting = 1
                return probe
            }
        }
        let perNode = pools.map {
            lacking.contains($0) ? 0 : min(seen.fits[$0], configuration.pools[$0].slots)
        }
        var demand = TaskDemand(name: name, tasksPerNode: perNode)
        (demand.waiting, demand.running) = (Double(seen.waiting), Double(seen.running))
        (demand.hasBlocked, demand.runTime) = (seen.blocked > 0, seen.runSeconds)
        demand.servedElsewhere = Double(seen.slotsElsewhere)
        return [demand]
    }
}
