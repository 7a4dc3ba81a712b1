// Chains of short tasks, which run without a round trip to the scheduler between two steps.
//
// If a task waits for a single value, and a worker already has the task that produces it, the waiting task
// can be sent to that worker in advance. It *follows* the other task in the same executor, which passes on
// the value. The scheduler still commits all outcomes in order, and a follower only counts as held when all
// its values are committed.
//
//     waiting ──▶ following ──▶ assigned      the value is committed
//        ▲            │
//        └────────────┘                       returned, or its worker is lost; it may fail with the other
//
// This only hides latency. Therefore no followers are sent while any task is ready, and a worker gets no
// more followers than it would get prefetched tasks. Only chains are handled, not trees, because tasks that
// can run in parallel should do so.

import TaskModel

extension Scheduler {
    /// Sends followers for attempts that were placed, or got a consumer, since the last call.
    mutating func growChains(now: Instant, into actions: inout [Action]) {
        if chainEnds.isEmpty { return }
        if queues.tasksReady > 0 {
            chainEnds.removeAll(keepingCapacity: true)
            return
        }
        var kept = 0
        for position in chainEnds.indices {
            guard let end = growChain(from: chainEnds[position], now: now, into: &actions) else { continue }
            chainEnds[kept] = end
            kept += 1
        }
        chainEnds.removeSubrange(kept...)
    }

    /// - Returns: the end of the chain, to continue there when the worker has room for more followers; nil
    ///   if the chain is complete.
    private mutating func growChain(
        from start: TaskHandle, now: Instant, into actions: inout [Action]
    ) -> TaskHandle? {
        guard isLive(start), !shared.isInUse || shared[start.row].kind == .none,
            let worker = chainWorker(start.row)
        else { return nil }
        var end = start.row
        while true {
            let next = follower(of: end)
            if next == .none { return nil }
            guard hasRoomForFollower(worker) else { return tasks.handle(end) }
            follow(next, on: worker, now: now, into: &actions)
            end = next
        }
    }

    /// The worker of a task, if the task can have followers there; otherwise nil.
    private func chainWorker(_ task: TaskRow) -> WorkerRow? {
        let worker: WorkerRow
        switch tasks[task].phase {
        case .assigned(let holding), .following(let holding): worker = holding.worker
        case .vacant, .waiting, .delayed, .ready, .recording, .inside, .ended, .settled: return nil
        }
        // Other engines cannot pass on values.
        let isOpen =
            !workers[worker].isDraining && !placement.members[Int(worker)].isCounted
            && workers[worker].backend == Backends.native && placement.members[Int(worker)].pauses.isEmpty
        return isOpen ? worker : nil
    }

    /// The only task that waits for this one, if it can follow it; otherwise none.
    private func follower(of task: TaskRow) -> TaskRow {
        let (row, edge) = (tasks[task], tasks[task].consumers)
        guard edge != .none, edges[edge].nextOfProducer == .none, demands.isPlain(row.requirement),
            estimates.isShort(row.function), !estimates.isLarge(row.function), isInnocent(row)
        else { return .none }
        let next = edges[edge].consumer
        let follower = tasks[next]
        guard case .waiting(missing: 1) = follower.phase, follower.requirement == row.requirement,
            follower.flags.contains(.idempotent), !follower.flags.contains(.needsNeutral),
            estimates.isShort(follower.function), isInnocent(follower), !isSuspended(next),
            !shared.isInUse || shared[next].kind == .none
        else { return .none }
        return next
    }

    /// Whether nobody wants to stop the task, and it is not suspected of having killed a worker or an
    /// executor.
    private func isInnocent(_ row: TaskRecord) -> Bool {
        row.flags.isDisjoint(with: .unwanted) && !row.losses.isSuspect && row.crashes == 0
    }

    private func hasRoomForFollower(_ worker: WorkerRow) -> Bool {
        let row = workers[worker]
        return row.following.count < row.slots * Limits.followersPerSlotMax
            && row.followingWork < UInt64(row.slots) * UInt64(Limits.prefetchTarget.wireMicroseconds)
    }

    private mutating func follow(
        _ task: TaskRow, on worker: WorkerRow, now: Instant, into actions: inout [Action]
    ) {
        let function = tasks[task].function
        let charge = estimates.expected(function).wireMicroseconds
        beginAttempt(task, into: &actions)
        tasks.append(task, to: &workers[worker].following)
        workers[worker].followingWork += UInt64(charge)
        sessions[tasks[task].session].remember(worker: worker)
        if backends.isInUse { noteFollower(task) }
        counters.assigned += 1
        counters.followed += 1
        let holding = Holding(
            worker: worker, weight: estimates.weight(function), charged: charge, since: now)
        tasks.enter(.following(holding), task)
        assign(task, to: worker, into: &actions)
    }

    // MARK: Leaving a chain

    /// The value that the task waited for is committed. From now on it is an ordinary attempt.
    mutating func catchUp(_ task: TaskRow, _ holding: Holding) {
        stopFollowing(task, holding)
        queues.shares.charge(tasks[task].session, .microseconds(Int64(holding.charged)))
        if tasks[task].flags.contains(.retracting) { workers[holding.worker].retracting += 1 }
        tasks.enter(.assigned(holding), task)
        occupy(task, holding)
        noteChain(task)
    }

    /// The task did not run, or ran with a value that was not committed. It waits again, or fails together
    /// with the task that it waited for.
    mutating func leaveChain(
        _ task: TaskRow, _ holding: Holding, now: Instant, into actions: inout [Action]
    ) {
        stopFollowing(task, holding)
        tasks[task].flags.subtract(.ofAttempt)
        guard isOpen(task) else {
            tasks.enter(.waiting(missing: 1), task)
            return
        }
        if !tasks[task].flags.isDisjoint(with: .unwanted) {
            concludeUnwanted(task, now: now, into: &actions)
            return
        }
        let producer = firstMissing(task).row
        if tasks[producer].phase.ending == nil {
            tasks.enter(.waiting(missing: 1), task)
        } else {
            fail(task, because: producer, now: now, into: &actions)
        }
    }

    /// Removes the task from the followers on its worker. The caller decides what happens to the task.
    mutating func stopFollowing(_ task: TaskRow, _ holding: Holding) {
        tasks.unlink(task, from: &workers[holding.worker].following)
        workers[holding.worker].followingWork -= UInt64(holding.charged)
    }

    /// The data of exactly this attempt while it follows another one on this worker; otherwise nil.
    func following(_ worker: WorkerHandle, _ task: TaskHandle, _ attempt: UInt32) -> Holding? {
        guard isLive(task), workers.isCurrent(worker), tasks[task.row].attempt == attempt,
            case .following(let holding) = tasks[task.row].phase, holding.worker == worker.row
        else { return nil }
        return holding
    }

    /// The task that this one follows in a chain; nil if it follows none.
    package func predecessor(of task: TaskHandle) -> TaskHandle? {
        guard isLive(task), case .following = tasks[task.row].phase else { return nil }
        return firstMissing(task.row)
    }

    /// Whether another task follows this one. The follower must then leave together with it.
    func isFollowed(_ row: TaskRecord) -> Bool {
        guard row.consumers != .none, case .following = tasks[edges[row.consumers].consumer].phase else {
            return false
        }
        return true
    }

    /// Records that a worker has the task, so that a dependent task may follow it.
    mutating func noteChain(_ task: TaskRow) {
        if tasks[task].consumers != .none { chainEnds.append(tasks.handle(task)) }
    }

    /// For the invariants.
    func areFollowersCounted(_ record: WorkerRecord, _ worker: WorkerRow) -> Bool {
        var (count, work): (UInt32, UInt64) = (0, 0)
        var task = record.following.head
        while task != .none {
            guard case .following(let holding) = tasks[task].phase, holding.worker == worker else {
                return false
            }
            count += 1
            work += UInt64(holding.charged)
            task = tasks[task].next
        }
        return count == record.following.count && work == record.followingWork
    }
}
