// Turns workloads into a number of nodes for each pool.
//
// Each workload fills the cheapest pool that fits, and overflows into the next one. What is needed now comes
// first; spare capacity and forecasts are added to it, so they never take a node away.

struct PoolPlan {
    enum Cause {
        case minimum, usage, kept, trial
        case demand(workload: Int)
        case forecast(workload: Int)
    }

    /// In nodes: what tasks need now, what is added to that, and the load that is predicted.
    var (demand, extra, forecast) = (0.0, 0.0, 0.0)
    var cause = Cause.minimum
    /// Whether demand went elsewhere because the pool keeps failing. It then gets one node to try.
    var isPassedOver = false
    /// What the signals ask for, and what the maximum and the budget leave of it.
    var (asked, granted) = (0, 0)

    /// Half a node of missing spare capacity starts one, but a quarter is enough to keep it.
    var isTight: Bool { (0.25...0.5).contains(demand + extra - Double(granted)) }
}

extension Scaler {
    func plan() -> [PoolPlan] {
        var plans = [PoolPlan](repeating: PoolPlan(), count: pools.count)
        // Those with the least choice go first.
        let turns = workloads.indices.sorted { workloads[$0].order.count < workloads[$1].order.count }
        let needs = workloads.map { $0.need(startTime: pools[$0.order[0]].startTime, settings) }
        for index in turns {
            let workload = workloads[index]
            spread(needs[index] - workload.demand.servedElsewhere, of: workload, over: &plans) {
                plan, nodes in
                if nodes > plan.demand { plan.cause = .demand(workload: index) }
                plan.demand += nodes
            }
        }
        for index in turns {
            let (workload, first) = (workloads[index], workloads[index].order[0])
            let predicted = workload.forecast.value ?? 0
            plans[first].forecast += predicted / Double(workload.demand.tasksPerNode[first])
            let reactive = needs[index] + workload.spare(settings)
            let ahead = workload.forecast.target * (1 + settings.headroom)
            let extra = max(reactive, ahead) - max(needs[index], workload.demand.servedElsewhere)
            spread(extra, of: workload, over: &plans) { plan, nodes in
                if ahead > reactive, nodes >= 0.5 { plan.cause = .forecast(workload: index) }
                plan.extra += nodes
            }
        }
        for pool in pools.indices { weigh(&plans[pool], pools[pool]) }
        grant(&plans)
        return plans
    }

    private func spread(
        _ tasks: Double, of workload: Workload, over plans: inout [PoolPlan],
        add: (inout PoolPlan, _ nodes: Double) -> Void
    ) {
        var left = tasks
        for pool in workload.order where left > 1e-9 {
            let perNode = Double(workload.demand.tasksPerNode[pool])
            let room = Double(pools[pool].reach(now: now)) - plans[pool].demand - plans[pool].extra
            let nodes = min(left / perNode, max(0, room))
            add(&plans[pool], nodes)
            left -= nodes * perNode
            if left > 1e-9, pools[pool].isOnTrial { plans[pool].isPassedOver = true }
        }
        // What fits nowhere still shows as demand.
        let first = workload.order[0]
        if left > 1e-9 { add(&plans[first], left / Double(workload.demand.tasksPerNode[first])) }
    }

    /// Workers should use this share of their cpus and their memory.
    private static let usageTarget = 0.7

    private func weigh(_ plan: inout PoolPlan, _ pool: Pool) {
        plan.asked = max(wholeNodes(plan.demand), wholeNodes(plan.demand + plan.extra - 0.5))
        let weights = settings.weights
        // Without tasks, memory that an idle worker holds must not keep its node.
        if plan.asked > 0, weights.cpu + weights.memory > 0 {
            let used = (weights.cpu * pool.usage.cpu + weights.memory * pool.usage.memory) / Self.usageTarget
            let sum = weights.demand * Double(plan.asked) + used
            let composite = max(1, wholeNodes(sum / (weights.demand + weights.cpu + weights.memory)))
            if composite > plan.asked { plan.cause = .usage }
            plan.asked = composite
        }
        if plan.isPassedOver, plan.asked <= pool.count(.serving) {
            (plan.asked, plan.cause) = (pool.count(.serving) + 1, .trial)
        }
        if plan.asked == 0, pool.isKept { (plan.asked, plan.cause) = (1, .kept) }
        if plan.asked <= pool.settings.size.lowerBound {
            (plan.asked, plan.cause) = (pool.settings.size.lowerBound, .minimum)
        }
    }

    /// Shares the budget in rounds: the minimums, one node for each pool with tasks so that none starves,
    /// what tasks need, and the rest.
    private func grant(_ plans: inout [PoolPlan]) {
        var money = settings.budget
        for round in 0..<4 {
            for (index, pool) in pools.enumerated() {
                let needed = min(wholeNodes(plans[index].demand), pool.reach(now: now))
                let goal = [pool.settings.size.lowerBound, min(1, needed), needed, Int.max][round]
                let missing =
                    min(goal, plans[index].asked, pool.settings.size.upperBound) - plans[index].granted
                let added = max(0, min(missing, pool.affordable(with: money)))
                plans[index].granted += added
                money -= Double(added) * pool.settings.price
            }
        }
    }

    func describeCause(_ pool: Pool) -> String {
        switch pool.plan.cause {
        case .minimum:
            return pool.plan.asked == 0 ? "no task needs it" : "its minimum is \(pool.plan.asked)"
        case .trial: return "it tries whether its nodes work again"
        case .kept: return "its last node is still in use"
        case .demand(let workload): return workloads[workload].description
        case .forecast(let workload):
            let forecast = workloads[workload].forecast
            let tasks = counted(wholeNodes(forecast.target), "task")
            guard forecast.isTrusted else { return "the usual peak at this time is \(tasks) at once" }
            return "the forecast is \(tasks) at once in \(spoken(seconds: pool.startTime))"
        case .usage:
            let scale = 100 / Double(max(1, pool.count(.serving)))
            return "its workers use \(Int(pool.usage.cpu * scale)) % of their cpus and "
                + "\(Int(pool.usage.memory * scale)) % of their memory"
        }
    }
}
