package import ScalingCore

/// Plays arrivals against one pool. Tasks are a fluid: in each step, a share of the running ones ends.
package struct Replay {
    package struct Result {
        /// Nodes that were paid for on average, also while they started or drained.
        package var nodes = 0.0
        /// Seconds that a task waited on average.
        package var wait = 0.0
        package var starts = 0
    }

    package static let step = 15.0
    package static let slots = 8
    package static let runTime = 30.0

    /// The tasks that arrive in each step.
    private let arrivals: [Double]
    private let startTime: Double

    package init(arrivals: [Double], startTime: Double) {
        (self.arrivals, self.startTime) = (arrivals, startTime)
    }

    /// - Parameter provide: is told the unfinished tasks of each step.
    private func play(_ provide: (Double) -> (serving: Int, paid: Int)) -> Result {
        var (tasks, paid, waited, steps) = (0.0, 0, 0.0, -Int(8 * startTime / Self.step))
        // A lead-in at the first rate is not counted, because no policy can foresee the beginning.
        let opening = arrivals.prefix(20).reduce(0, +) / Double(min(20, arrivals.count))
        // A backlog at the end is still worked off and paid for.
        while steps < arrivals.count || tasks > 0 {
            if steps == 0 { (paid, waited) = (0, 0) }
            if steps < arrivals.count { tasks += steps < 0 ? opening : arrivals[steps] }
            let nodes = provide(tasks)
            let running = min(tasks, Double(nodes.serving * Self.slots))
            (paid, waited, steps) = (paid + nodes.paid, waited + (tasks - running) * Self.step, steps + 1)
            if steps >= arrivals.count, running == tasks { break }
            tasks -= running < 0.5 ? running : running * Self.step / Self.runTime
        }
        return Result(nodes: Double(paid) / Double(arrivals.count), wait: waited / arrivals.reduce(0, +))
    }

    package func fixed(nodes: Int) -> Result {
        var result = play { _ in (nodes, nodes) }
        result.starts = nodes
        return result
    }

    package func scaled(_ policy: ScalingPolicy, urgency: Double, season: Double = 86_400) -> Result {
        var pool = PoolSettings(size: 0...1_000)
        pool.startTimeout = max(pool.startTimeout, 2 * startTime)
        var settings = ScalingSettings(pools: [pool])
        (settings.policy, settings.urgency, settings.season) = (policy, urgency, season)
        var cloud = Cloud(settings)
        (cloud.startTimes, cloud.drainTime) = ([startTime], Self.runTime)
        var demand = TaskDemand(name: "Python", tasksPerNode: [Self.slots])
        demand.runTime = Self.runTime
        var result = play { tasks in
            demand.running = min(tasks, Double(cloud.serving * Self.slots))
            demand.waiting = tasks - demand.running
            cloud.step(Self.step, [demand])
            return (cloud.serving, cloud.machines.count)
        }
        result.starts = cloud.starts
        return result
    }

    /// The cheapest schedule in which no task waits. It starts the n-th node just in time, and keeps it
    /// through each gap that is shorter than a start.
    package func optimum() -> Result {
        let lead = Int((startTime / Self.step).rounded(.up))
        var (lastNeeded, step, starts) = ([Int](), 0, 0)
        var result = play { tasks in
            let needed = Int((tasks / Double(Self.slots)).rounded(.up))
            while lastNeeded.count < needed { lastNeeded.append(-lead - 2) }
            var paid = 0
            for node in 0..<needed {
                let gap = step - lastNeeded[node] - 1
                if gap > lead { starts += 1 }
                (paid, lastNeeded[node]) = (paid + 1 + min(gap, lead), step)
            }
            step += 1
            return (needed, paid)
        }
        result.starts = starts
        return result
    }

    /// The reactive policy with the lowest urgency that was found to cost at least so much.
    package func reactive(costing nodes: Double, near urgency: Double) -> (urgency: Double, result: Result) {
        var (low, high, found) = (0.0, 1.0, Result?.none)
        for round in 0..<7 {
            let middle = round == 0 ? urgency : (low + high) / 2
            let result = scaled(.reactive, urgency: middle)
            if result.nodes >= nodes { (high, found) = (middle, result) } else { low = middle }
            if (nodes...nodes * 1.002).contains(result.nodes) { break }
        }
        return (high, found ?? scaled(.reactive, urgency: 1))
    }
}
