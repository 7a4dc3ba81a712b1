// The demand of all requirements that fit the pools in the same way, over time.
//
// Its *load* is the number of tasks that would run if there were slots for all. The scheduler counts nothing
// for it: the work that has arrived between two observations is the work that was done, plus the growth of
// the backlog.

struct Workload {
    private(set) var demand: TaskDemand
    private(set) var forecast: Forecast
    private(set) var lastActive = 0.0
    /// The pools that fit, cheapest first.
    private(set) var order: [Int]
    private var load = 0.0
    /// The load over several start times. Only that earns spare capacity; a single batch does not.
    private var lastingLoad = 0.0
    /// The recent peak of the need, by which pools are compared.
    private var peak = 0.0

    init(tasksPerNode: [Int], season: Double) {
        demand = TaskDemand(name: "", tasksPerNode: tasksPerNode)
        forecast = Forecast(season: season)
        order = tasksPerNode.indices.filter { tasksPerNode[$0] > 0 }
    }

    private var tasks: Double { demand.waiting + demand.running }

    /// - Parameter present: nil if there are no such tasks.
    mutating func observe(
        _ present: TaskDemand?, after time: Double, now: Double, _ pools: [Pool], _ settings: ScalingSettings
    ) {
        let (before, earlier, pool) = (tasks, demand, pools[order[0]])
        (demand.waiting, demand.running, demand.hasBlocked) = (0, 0, false)
        if let present { (demand, lastActive) = (present, now) }
        let window = max(pool.startTime / 4, demand.runTime ?? 0, time, 0.001)
        let arrived = earlier.running * time + (tasks - before) * (demand.runTime ?? window)
        load = max(0, load + (arrived - load * time) / window)
        lastingLoad += (load - lastingLoad) * min(1, time / max(2 * pool.startTime, 60))
        if settings.policy == .predictive {
            forecast.add(
                min(load, max(tasks, lastingLoad)), lasting: time, lookingAhead: pool.startTime + window)
        }
        let faded = peak * max(0, 1 - time / max(pool.settings.cooldown, 1))
        peak = max(need(startTime: pool.startTime, settings), faded, 1)
        if order.count > 1 { rank(pools) }
    }

    private mutating func rank(_ pools: [Pool]) {
        func cost(_ pool: Int) -> (Double, Int) {
            let nodes = Double(wholeNodes(peak / Double(demand.tasksPerNode[pool])))
            // Moving to another pool has to be worth the starts.
            let loyalty = pool == order[0] && pools[pool].wanted > 0 ? 0.75 : 1
            return (nodes * pools[pool].settings.price * loyalty, pool)
        }
        order = order.sorted { cost($0) < cost($1) }
    }

    /// How many tasks should run at once, to keep up with the load and to work off the backlog.
    func need(startTime: Double, _ settings: ScalingSettings) -> Double {
        if tasks == 0 { return demand.hasBlocked ? 1 : 0 }
        guard let runTime = demand.runTime else { return tasks }
        let backlog = demand.waiting * runTime
        // It will be gone long before a node could help.
        if backlog < demand.running * startTime / 50 { return demand.running }
        return min(tasks, max(1, max(load, demand.running) + backlog / (startTime * settings.patience)))
    }

    func spare(_ settings: ScalingSettings) -> Double { settings.headroom * min(lastingLoad, tasks) }

    var description: String {
        let each = demand.runTime.map { "about \(spoken(seconds: $0)) each" } ?? "run time unknown"
        return "\(counted(wholeNodes(demand.waiting), "task")) waiting and \(wholeNodes(demand.running)) "
            + "running (\(demand.name); \(each))"
    }
}

extension TaskDemand {
    mutating func merge(_ other: TaskDemand) {
        let (mine, theirs) = (waiting + running, other.waiting + other.running)
        if let own = runTime, let added = other.runTime, mine + theirs > 0 {
            runTime = (own * mine + added * theirs) / (mine + theirs)
        } else if other.waiting > waiting {
            runTime = other.runTime
        }
        if other.waiting > waiting { name = other.name }
        // A free slot for one requirement is of no use to the other.
        servedElsewhere = min(servedElsewhere, mine) + min(other.servedElsewhere, theirs)
        waiting += other.waiting
        running += other.running
        hasBlocked = hasBlocked || other.hasBlocked
    }
}
