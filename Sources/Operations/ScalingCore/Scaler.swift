// Decides how many nodes each pool has.
//
//     observations → Workload (with its Forecast) → Plan → Damper → Pool → start, drain, stop
//
// The server observes the scheduler at short intervals and calls `decide` after each observation, so there
// are no timers. Nothing is stored: a new leader starts with a new scaler, which adopts what it finds.

package import TaskModel

package struct Scaler: Sendable {
    let settings: ScalingSettings
    private(set) var pools: [Pool]
    private(set) var workloads: [Workload] = []
    private(set) var now: Double
    private var observedAt: Double
    private var serial: UInt32

    /// - Parameter firstSerial: random, so that two leaders do not give the same name to their nodes.
    package init(_ settings: ScalingSettings, firstSerial: UInt32, now: Instant) {
        self.settings = settings
        pools = settings.pools.enumerated().map(Pool.init)
        (self.now, observedAt, serial) = (now.seconds, now.seconds, firstSerial)
    }

    package mutating func absorb(
        _ event: ScalingEvent, now time: Instant, into actions: inout [ScalingAction]
    ) {
        advance(to: time)
        switch event {
        case .observed(let demands, let workers):
            let first = actions.count
            for pool in pools.indices { pools[pool].observe(workers, now: now, into: &actions) }
            if settings.isDryRun { actions.removeSubrange(first...) }
            observe(demands)
            for (pool, plan) in plan().enumerated() { pools[pool].plan = plan }
        case .listed(let pool, let nodes, let askedAt):
            pools[pool].list(nodes, askedAt: askedAt.seconds, now: now, into: &actions)
        case .listFailed(let pool, let why):
            let reason = "its nodes cannot be listed: \(why)"
            if pools[pool].listFailure == nil {
                actions.append(.report(Decision(pool: pool, kind: .failure, count: 0, reason: reason)))
            }
            pools[pool].listFailure = reason
        case .startReturned(let id, let failure):
            guard let row = noteReturn(id), let failure, pools[id.pool].nodes[row].phase == .starting else {
                return
            }
            // It is stopped all the same, because the call may have failed after the node was made.
            pools[id.pool].fail(row, "could not be started: \(failure)", now: now, into: &actions)
        case .stopReturned(let id, let failure):
            // The first call may fail because the node has ended by itself.
            guard let row = noteReturn(id), let failure, pools[id.pool].isStopRepeated(row) else { return }
            actions.append(pools[id.pool].report(.failure, id, "it could not be stopped: \(failure)"))
        }
    }

    package mutating func decide(now time: Instant, into actions: inout [ScalingAction]) {
        advance(to: time)
        for pool in pools.indices {
            let (before, planned, startTime) = (
                pools[pool].wanted, pools[pool].plan, pools[pool].startTime
            )
            pools[pool].damper.follow(
                planned, settings.pools[pool], startTime: startTime, now: now)
            if settings.isDryRun {
                pretend(pool, from: before, into: &actions)
            } else {
                grow(pool, into: &actions)
                shrink(pool, into: &actions)
                pools[pool].stopNodes(now: now, into: &actions)
            }
        }
    }

    private mutating func advance(to time: Instant) {
        let hours = max(0, time.seconds - now) / 3_600
        for pool in pools.indices {
            pools[pool].spent += hours * Double(pools[pool].nodes.count) * settings.pools[pool].price
        }
        now = max(now, time.seconds)
    }

    private mutating func noteReturn(_ id: NodeID) -> Int? {
        guard let row = pools[id.pool].nodes.firstIndex(where: { $0.id == id }) else { return nil }
        pools[id.pool].nodes[row].returnedAt = now
        return row
    }

    private mutating func observe(_ demands: [TaskDemand]) {
        var present = [TaskDemand?](repeating: nil, count: workloads.count)
        for demand in demands where demand.tasksPerNode.contains(where: { $0 > 0 }) {
            if let row = workloads.firstIndex(where: { $0.demand.tasksPerNode == demand.tasksPerNode }) {
                if present[row] == nil { present[row] = demand } else { present[row]?.merge(demand) }
            } else {
                workloads.append(Workload(tasksPerNode: demand.tasksPerNode, season: settings.season))
                present.append(demand)
            }
        }
        for row in workloads.indices {
            workloads[row].observe(present[row], after: now - observedAt, now: now, pools, settings)
        }
        observedAt = now
        if workloads.count > Limits.demandHistoriesMax,
            let oldest = workloads.indices.min(by: { workloads[$0].lastActive < workloads[$1].lastActive }),
            present[oldest] == nil
        {
            workloads.remove(at: oldest)
        }
    }

    // MARK: Acting

    package var costPerHour: Double { pools.reduce(0) { $0 + Double($1.nodes.count) * $1.settings.price } }

    /// How many nodes the pool may start now, and why not more.
    func allowance(_ pool: Pool) -> (nodes: Int, limit: String) {
        if let failure = pool.listFailure { return (0, failure) }
        // Nodes of an earlier leader may use up the maximum or the budget.
        let isCostUnknown =
            settings.budget.isFinite && pools.contains { !$0.isListed && $0.settings.price > 0 }
        if !settings.isDryRun, !pool.isListed || isCostUnknown && pool.settings.price > 0 {
            return (0, "not all providers have listed their nodes yet")
        }
        if let why = pool.trouble?.why, now < pool.pausedUntil {
            return (
                0, "the next start is in \(spoken(seconds: pool.pausedUntil - now)), because a node \(why)"
            )
        }
        let room = pool.settings.size.upperBound - pool.nodes.count
        let affordable = pool.affordable(with: settings.budget - costPerHour)
        if let why = pool.trouble?.why, pool.isOnTrial, min(room, affordable) > 0 {
            return (
                1 - pool.count(.starting) - pool.count(.missing),
                "it starts one node at a time, because one \(why)"
            )
        }
        return affordable < room
            ? (affordable, "the budget of \(settings.budget) per hour allows no more")
            : (room, "its maximum is \(pool.settings.size.upperBound)")
    }

    private mutating func grow(_ pool: Int, into actions: inout [ScalingAction]) {
        // A node that only the cooldown would keep is not replaced.
        let present = pools[pool].active - pools[pool].overdue(now: now)
        let lacking = min(pools[pool].wanted, pools[pool].plan.granted) - present
        let missing = lacking - recall(lacking, of: pool, into: &actions)
        let count = missing > 0 ? min(missing, allowance(pools[pool]).nodes) : 0
        guard count > 0 else { return }
        actions.append(
            .report(Decision(pool: pool, kind: .start, count: count, reason: whyGrow(pools[pool]))))
        let (taken, places) = (Set(pools[pool].nodes.map(\.id.place)), settings.pools[pool].size.upperBound)
        // Places take turns, so that a broken host is not tried again and again.
        let turns = (pools[pool].nextPlace...).lazy.map { $0 % places }.filter { !taken.contains($0) }
        for place in Array(turns.prefix(count)) {
            serial &+= 1
            let id = NodeID(pool: pool, place: place, serial: serial)
            pools[pool].nodes.append(
                Node(id: id, phase: .starting, since: now, isOwn: true, returnedAt: .infinity))
            pools[pool].nextPlace = place + 1
            actions.append(.start(id))
        }
    }

    /// Lets up to so many draining nodes serve again, and returns their number.
    private mutating func recall(_ count: Int, of pool: Int, into actions: inout [ScalingAction]) -> Int {
        guard count > 0 else { return 0 }
        let nodes = pools[pool].nodes
        let rows = nodes.indices.filter { nodes[$0].isRecallable }.prefix(count)
        if rows.isEmpty { return 0 }
        actions.append(
            .report(Decision(pool: pool, kind: .recall, count: rows.count, reason: whyGrow(pools[pool]))))
        for row in rows {
            pools[pool].nodes[row].enter(.serving, now: now)
            if let worker = nodes[row].worker { actions.append(.resume(worker.session)) }
        }
        return rows.count
    }

    private mutating func shrink(_ pool: Int, into actions: inout [ScalingAction]) {
        // A cooldown must not hold the money that another pool waits for.
        let claimed = pools.reduce(0) { $0 + Double(max($1.active, $1.plan.granted)) * $1.settings.price }
        let isOverBudget = claimed > settings.budget + 1e-6 && settings.pools[pool].price > 0
        let surplus = pools[pool].active - (isOverBudget ? pools[pool].plan.granted : pools[pool].wanted)
        guard surplus > 0 else { return }
        let nodes = pools[pool].nodes
        // An absent worker that has served, perhaps under another leader, may return with running tasks.
        let candidates = nodes.indices.filter {
            let isNew = nodes[$0].isOwn || now - nodes[$0].since >= Limits.nodeAbsence
            return nodes[$0].phase == .serving || nodes[$0].phase == .starting && isNew
        }
        func worth(_ row: Int) -> (Int, Int, Int) {
            (nodes[row].worker?.tasks ?? -1, nodes[row].worker?.keepsPool == true ? 1 : 0, -row)
        }
        let movable = candidates.filter { nodes[$0].worker?.isPinned != true }
        let count = min(surplus - (pools[pool].active - candidates.count), movable.count)
        guard count > 0 else { return }
        let reason = isOverBudget ? "the budget has no room for them" : whyShrink(pools[pool])
        actions.append(.report(Decision(pool: pool, kind: .drain, count: count, reason: reason)))
        for row in movable.sorted(by: { worth($0) < worth($1) }).prefix(count) {
            pools[pool].nodes[row].enter(nodes[row].worker == nil ? .stopping : .draining, now: now)
            guard let worker = nodes[row].worker else { continue }
            pools[pool].nodes[row].isRecallable = worker.hasFiniteTask
            actions.append(worker.hasFiniteTask ? .pause(worker.session) : .drain(worker.session))
        }
    }

    private mutating func pretend(_ pool: Int, from before: Int, into actions: inout [ScalingAction]) {
        pools[pool].nodes.removeAll { $0.worker == nil }
        let change = pools[pool].wanted - before
        if change == 0 { return }
        let decision =
            change > 0
            ? Decision(pool: pool, kind: .wouldStart, count: change, reason: whyGrow(pools[pool]))
            : Decision(pool: pool, kind: .wouldDrain, count: -change, reason: whyShrink(pools[pool]))
        actions.append(.report(decision))
    }

    private func whyGrow(_ pool: Pool) -> String {
        guard pool.damper.isBurst, case .demand = pool.plan.cause else { return describeCause(pool) }
        return "a burst: \(describeCause(pool))"
    }

    private func whyShrink(_ pool: Pool) -> String {
        if pool.damper.size > pool.wanted { return "its maximum is \(pool.wanted)" }
        let need = pool.wanted == 0 ? "no node" : "at most \(counted(pool.wanted, "node"))"
        return "it has needed \(need) for \(spoken(seconds: pool.settings.cooldown * pool.damper.factor))"
    }
}
