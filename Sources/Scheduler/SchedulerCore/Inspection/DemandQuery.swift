// The demand by requirement, for the autoscaler. It is read from the queues and the workers on request, so
// nothing is counted for each task. O(queues + lanes + slots).

package import TaskModel

package struct RequirementDemand: Sendable {
    package let requirement: RequirementID
    /// Waiting tasks include those that a worker holds behind running ones.
    package var (waiting, running, blocked) = (0, 0, 0)
    /// The slots of workers outside the pools that run such tasks or are free for them.
    package var slotsElsewhere = 0
    package var isServed = false
    /// For each pool, how many of the tasks fit into the resources that it has announced.
    package var fits: [Int] = []
    /// For each pool, whether its connected workers can run them; nil if it has none.
    package var isAble: [Bool?] = []
    var (knownTasks, knownWork, runningFor) = (0, 0.0, 0.0)

    init(_ requirement: RequirementID) { self.requirement = requirement }

    /// Nil if the run time of most tasks is unknown. Tasks that have run for longer than expected correct it.
    package var runSeconds: Double? {
        guard 2 * knownTasks > waiting + running else { return nil }
        return max(knownWork / Double(knownTasks), runningFor / Double(max(running, 1))) / 1e9
    }
}

extension Scheduler {
    /// - Parameters:
    ///   - pools: what a node of each pool offers.
    ///   - members: the pool of each worker that has one.
    ///   - backlogs: how many further tasks a session will submit as soon as there are slots.
    package func demand(
        pools: [ExpectedWorker], members: [SessionID: Int], backlogs: [SessionID: Int], now: Instant
    ) -> [RequirementDemand] {
        var tally = DemandTally(backlogs: backlogs)
        for queue in queues.queues where queue.tasks > 0 {
            var lane = queue.turn
            repeat {
                _ = note(tasks.front(queues.lanes[lane]), waiting: Int(queues.lanes[lane].count), in: &tally)
                lane = queues.lanes[lane].next
            } while lane != queue.turn
        }
        var accepting: [WorkerRow] = []
        for row in workers.rows.indices where workers.rows[row].isOpen {
            noteHeld(by: workers.rows[row], isMember: members[workers.rows[row].id] != nil, now, in: &tally)
            if !workers.rows[row].isDraining { accepting.append(WorkerRow(row)) }
        }
        for row in tally.demands.indices {
            let requirement = tally.demands[row].requirement
            tally.demands[row].isServed = placement.isServed(requirement)
            for pool in pools {
                tally.demands[row].fits.append(fit(requirement, on: pool))
                tally.demands[row].isAble.append(nil)
            }
            for worker in accepting {
                compare(&tally.demands[row], with: worker, members[workers[worker].id])
            }
        }
        return tally.demands
    }

    /// How many tasks with the requirement the resources of the worker hold; 0 if it cannot run them.
    package func fit(_ requirement: RequirementID, on worker: ExpectedWorker) -> Int {
        let offer = Offer(
            provides: [demands.base(requirement)], resources: worker.resources, labels: worker.labels)
        return offer.serves(requirement, demands) ? times(requirement, in: worker.resources) : 0
    }

    /// Whether a connected worker shows what the nodes of this pool can run.
    func hasMember(_ pool: ExpectedWorker) -> Bool {
        guard let label = pool.poolLabel else { return false }
        for row in workers.rows.indices where workers.rows[row].isOpen && !workers.rows[row].isDraining {
            if placement.offers[row]?.labels.contains(label) == true { return true }
        }
        return false
    }

    private func times(_ requirement: RequirementID, in room: Resources) -> Int {
        let asked = demands.resources(requirement)
        var most = Limits.slotsPerWorkerMax
        for kind in 0..<Limits.resourceKindsMax where asked[kind] > 0 {
            most = min(most, Int(clamping: room[kind] / asked[kind]))
        }
        return most
    }

    private func compare(_ demand: inout RequirementDemand, with worker: WorkerRow, _ pool: Int?) {
        guard let offer = placement.offers[Int(worker)] else { return }
        let serves = offer.serves(demand.requirement, demands)
        if let pool {
            demand.isAble[pool] = serves || demand.isAble[pool] == true
        } else if serves, demand.waiting == 0 {
            // If tasks wait, the free slots are evidently of no use to them.
            let free = max(0, Int(workers[worker].slots) - Int(workers[worker].held.count))
            demand.slotsElsewhere += min(free, times(demand.requirement, in: offer.resources))
        }
    }

    private func noteHeld(
        by worker: WorkerRecord, isMember: Bool, _ now: Instant, in tally: inout DemandTally
    ) {
        var (task, seen) = (worker.held.head, UInt32(0))
        while task != .none, seen < worker.slots {
            if tasks[task].flags.contains(.blocked) {
                let row = note(task, in: &tally)
                tally.demands[row].blocked += 1
            } else if !worker.isDraining {
                let row = note(task, running: 1, in: &tally)
                tally.demands[row].runningFor += Double(
                    (now - (tasks[task].phase.holding?.since ?? now)).nanoseconds)
                if !isMember { tally.demands[row].slotsElsewhere += 1 }
            }
            (task, seen) = (tasks[task].next, seen + 1)
        }
        if task != .none { _ = note(task, waiting: Int(worker.held.count - seen), in: &tally) }
    }

    /// Counts tasks that are like this one, and returns the row of their demand.
    private func note(_ task: TaskRow, waiting: Int = 0, running: Int = 0, in tally: inout DemandTally) -> Int
    {
        let (record, row) = (tasks[task], tally.row(of: tasks[task].requirement))
        let waiting = waiting + (tally.backlogs.removeValue(forKey: sessions[record.session].id) ?? 0)
        tally.demands[row].waiting += waiting
        tally.demands[row].running += running
        if !record.flags.contains(.conversion), estimates.isKnown(record.function) {
            tally.demands[row].knownTasks += waiting + running
            tally.demands[row].knownWork +=
                Double(waiting + running) * Double(estimates.expected(record.function).nanoseconds)
        }
        return row
    }
}

private struct DemandTally {
    var backlogs: [SessionID: Int]
    var demands: [RequirementDemand] = []
    var rows: [RequirementID: Int] = [:]

    mutating func row(of requirement: RequirementID) -> Int {
        if let row = rows[requirement] { return row }
        rows[requirement] = demands.count
        demands.append(RequirementDemand(requirement))
        return demands.count - 1
    }
}
