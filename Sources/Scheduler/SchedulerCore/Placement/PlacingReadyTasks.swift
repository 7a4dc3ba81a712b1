// Places ready tasks, once per turn.
//
// Priorities are handled from the most urgent to the least urgent. Within a priority, the next task is that
// of the session that has used the least worker time (`FairShares`), from whichever queue it is first in;
// there is one queue per requirement. Queues that are equal in this respect take turns. If no worker can
// take the tasks of a queue, the queue is skipped for the rest of the turn, because placing more tasks only
// makes workers fuller. Some tasks must wait for a free slot: long ones, and those that must not start
// twice. Such a task holds up its queue until there is a free slot, and also prevents other tasks from being
// prefetched to the workers that could run it. Tasks that have waited for very long are placed in between
// (`Aging`).
//
// Prefetched tasks must not delay others. Therefore two kinds of tasks can also be placed on full workers,
// where they overtake prefetched ones (`rank`): the first task that is more urgent than all tasks that
// workers hold, and, among tasks of equal priority, the first task of a session that has none on any worker.
// So each of these waits for the end of one running task, not of two.

import TaskModel

extension Scheduler {
    mutating func place(now: Instant, into actions: inout [Action]) {
        guard queues.tasksReady > 0, placement.openCount > 0 else { return }
        findAged(now: now)
        var level = ReadyQueues.levels - 1
        while level >= 0, queues.tasksReady > 0, placement.openCount > 0 {
            place(level: level, now: now, into: &actions)
            level -= 1
        }
        scratch.aged.removeAll(keepingCapacity: true)
        scratch.heldUp.removeAll(keepingCapacity: true)
    }

    /// Orders the queues of a level that has some.
    mutating func collectCandidates(level: Int) {
        let first = queues.turns[level]
        scratch.candidates.removeAll()
        var queue = first
        repeat {
            if let entry = queues.entry(queue) { scratch.candidates.push(entry) }
            queue = queues.queues[queue].next
        } while queue != first
    }

    private mutating func place(level: Int, now: Instant, into actions: inout [Action]) {
        if queues.turns[level] == .none { return }
        collectCandidates(level: level)
        while let candidate = scratch.candidates.first {
            placeAged(now: now, into: &actions)
            guard let entry = queues.entry(candidate.queue) else {
                _ = scratch.candidates.popFirst()
                continue
            }
            if candidate < entry {
                scratch.candidates.replaceFirst(entry)
            } else if placeOne(queues.frontLane(entry.queue), now: now, into: &actions) {
                queues.agedTurn = min(queues.agedTurn + 1, Limits.agedPlacementEvery)
            } else {
                _ = scratch.candidates.popFirst()
            }
        }
    }

    /// Places the first task of a lane. Returns false if no worker has room for it.
    mutating func placeOne(_ lane: LaneRow, now: Instant, into actions: inout [Action]) -> Bool {
        let task = tasks.front(queues.lanes[lane])
        if isSuspended(task) {
            waitForClient(task)
            return true
        }
        let hasGates = !gates.closed.isEmpty
        if hasGates, waitIfGateIsClosed(task) { return true }
        let row = tasks[task]
        let isConversion = row.flags.contains(.conversion)
        var weight = isConversion ? Estimates.weightOfUnknown : estimates.weight(row.function)
        if backends.isInUse { weight = self.weight(of: row, in: backends.named(by: row.requirement)) }
        let isHost = shared.isHost(task)
        if isHost { weight = Estimates.weightOfLong }
        let isLong = weight >= Estimates.weightOfLong
        // If there are other engines, a task may be long in one backend only; see `take`.
        let limit = loadLimit(row, isLong: isHost || isLong && !backends.isInUse)
        let worker =
            failing.isEmpty
            ? worker(for: row, limit, isLong: isLong) : workingWorker(for: row, limit, isLong: isLong)
        guard worker != .none else {
            takeBacklogBack(for: task, into: &actions)
            return false
        }
        if stored.missing > 0, waitIfValueIsMissing(task) { return true }
        if !loadFailures.isEmpty, waitIfTried(task, on: worker, now: now) { return true }
        if hasGates { gates.admitted.remove(tasks.handle(task)) }
        var charge = isConversion ? Estimates.ofUnknown : estimates.expected(row.function)
        if backends.isInUse, !isHost {
            charge = expected(row, on: worker) ?? charge
            weight = self.weight(of: row, in: workers[worker].backend)
        }
        if let lighter = weightInBacklog(task, on: worker, now: now) {
            (weight, workers[worker].backlog) = (min(weight, lighter), lane)
        }
        queues.take(task, charge: charge, now: now, &tasks)
        hold(task, by: worker, weight: weight, charged: charge, now: now, into: &actions)
        return true
    }

    private func loadLimit(_ task: TaskRecord, isLong: Bool) -> LoadLimit {
        // If a worker is lost, its prefetched tasks count as possibly started. Therefore a task that must
        // not start twice is not prefetched. A task that is suspected of having killed its worker is not
        // prefetched either, so that it is certain whether it was running if another worker dies.
        if isLong || !task.flags.contains(.idempotent) || task.losses.isSuspect || isKeptForParent(task) {
            return .freeSlot
        }
        let own = ReadyQueues.level(task.priority)
        if sessions[task.session].held > 0, workers.heldOfLevel[own] > 0 { return .ahead }
        for held in workers.heldOfLevel[(own + 1)...] where held > 0 { return .ahead }
        return .full
    }

    /// The worker for the next task. If the task needs a free slot and there is none, nothing more is
    /// prefetched in this turn on workers that could run it. Otherwise it might never get a free slot.
    private mutating func worker(for task: TaskRecord, _ limit: LoadLimit, isLong: Bool) -> WorkerRow {
        let worker = choose(task, limit)
        if worker == .none {
            if isLong || limit == .freeSlot, !isKeptForParent(task) { noteHeldUp(task.requirement) }
            return .none
        }
        guard workers[worker].held.count >= workers[worker].slots else { return worker }
        for other in scratch.heldUp where placement.requirements(of: worker).contains(other) {
            return choose(task, .freeSlot)
        }
        return worker
    }

    /// Leaves out the workers that are paused for tasks of this kind; see `FailingWorkers.swift`.
    @inline(never) private mutating func workingWorker(for task: TaskRecord, _ limit: LoadLimit, isLong: Bool)
        -> WorkerRow
    {
        let paused = workersPaused(for: task.requirement).filter { placement.members[Int($0)].pauses.isEmpty }
        for worker in paused { placement.setPauses(.failing, of: worker) }
        defer { for worker in paused { placement.setPauses([], of: worker) } }
        return worker(for: task, limit, isLong: isLong)
    }

    private mutating func noteHeldUp(_ requirement: RequirementID) {
        let isNew =
            scratch.heldUp.count < Limits.heldUpRequirementsMax && !scratch.heldUp.contains(requirement)
        if isNew, !backends.isWaiting, placement.isServed(requirement) {
            scratch.heldUp.append(requirement)
        }
    }

    private mutating func hold(
        _ task: TaskRow, by worker: WorkerRow, weight: UInt32, charged: Interval, now: Instant,
        into actions: inout [Action]
    ) {
        beginAttempt(task, into: &actions)
        let session = tasks[task].session
        let waitsThere = workers[worker].held.count >= workers[worker].slots
        if waitsThere, sessions[session].held == 0 { tasks[task].flags.insert(.alone) }
        if backends.isInUse { notePlacement(of: task, on: worker, waits: waitsThere) }
        sessions[session].remember(worker: worker)
        let holding = Holding(
            worker: worker, weight: weight, charged: charged.wireMicroseconds, since: now)
        occupy(task, holding)
        noteChain(task)
        counters.assigned += 1
        let handle = tasks.handle(task)
        let attempt = tasks[task].attempt
        if tasks[task].flags.contains(.idempotent) {
            tasks.enter(.assigned(holding), task)
            assign(task, to: worker, into: &actions)
        } else {
            tasks.enter(.recording(holding), task)
            // Tasks that are prefetched meanwhile reach the worker first, and take the free slot.
            if sessions[session].held == 1 { tasks[task].flags.insert(.alone) }
            record(.dispatched(handle), attempt: attempt, into: &actions)
            if log.keepsFacts { log.write(.dispatched(taskID(task), attempt: attempt)) }
        }
    }

    /// Starts a new attempt. For idempotent tasks, most attempts are not recorded, so the store only knows
    /// their approximate number; see `skipAttemptNumbers`.
    mutating func beginAttempt(_ task: TaskRow, into actions: inout [Action]) {
        if let last = takeover.endAdoption(of: tasks.handle(task)) { tasks[task].attempt = last }
        tasks[task].attempt += 1
        let attempt = tasks[task].attempt
        guard attempt % Limits.attemptsPerEpoch == 0 else { return }
        let flags = tasks[task].flags
        guard flags.contains(.idempotent), !flags.contains(.conversion) else { return }
        let entry = Action.Entry.dispatched(tasks.handle(task))
        keep(.dispatched(taskID(task), attempt: attempt), entry, into: &actions)
    }

    /// Adds the attempt to those that its worker holds.
    mutating func occupy(_ task: TaskRow, _ holding: Holding) {
        let worker = holding.worker
        if shared.isHost(task) { noteHeld(host: task) }
        sessions[tasks[task].session].held += 1
        workers.heldOfLevel[ReadyQueues.level(tasks[task].priority)] += 1
        tasks.append(task, to: &workers[worker].held)
        workers[worker].load += holding.weight
        workers[worker].expected += UInt64(holding.charged)
        if backends.isInUse { backends[workers[worker].backend].held &+= 1 }
        takeRoom(of: task, on: worker)
        placement.noteHeld(by: worker, tasks[task].requirement)
        refresh(worker)
    }

    /// The dispatch has been recorded, so the attempt can be sent, if the task still waits for that.
    mutating func dispatchRecorded(
        _ handle: TaskHandle, _ attempt: UInt32, now: Instant, into actions: inout [Action]
    ) {
        guard isLive(handle), tasks[handle.row].attempt == attempt,
            case .recording(var holding) = tasks[handle.row].phase
        else { return }
        if workers[holding.worker].isDraining, !tasks[handle.row].isGuest {
            // The attempt could cross the worker's goodbye.
            unhold(handle.row)
            return requeue(handle.row, now: now)
        }
        holding.since = now
        tasks.enter(.assigned(holding), handle.row)
        assign(handle.row, to: holding.worker, into: &actions)
    }

    /// Has the current attempt sent, with the values that it needs.
    mutating func assign(_ task: TaskRow, to worker: WorkerRow, into actions: inout [Action]) {
        supplyValues(to: task, on: worker, into: &actions)
        let row = tasks[task]
        let isCounted =
            row.phase.holding != nil && !row.isGuest
            && (!demands.isPlain(row.requirement) || placement.members[Int(worker)].isTight)
        actions.append(
            .assign(
                tasks.handle(task), attempt: row.attempt, to: workers.handle(worker), rank: rank(of: row),
                isCounted: isCounted))
    }

    /// The order of the attempts that wait for the executors of a worker: a larger rank goes first. The rank
    /// grows with the priority. Within a priority, it is larger for the first task of a session that had
    /// none on any worker, and for tasks that another task waits for: that one keeps a process meanwhile.
    private func rank(of task: TaskRecord) -> Int8 {
        let isNested = sessions[task.session].isNested
        return task.priority * 3 + (task.flags.contains(.alone) ? 1 : 0) + (isNested ? 1 : 0)
    }
}
