// Brings back stored values that are missing, when they are needed and not before.
//
// A task whose turn has come and that lacks a value goes back to waiting. An internal task, the
// *recomputation*, then runs the function of that value again. It is placed like any other task, so if it
// lacks a value too, the same happens for that one. The original task keeps its outcome all the while.
//
//     present ──▶ absent ──▶ recomputing ──▶ present
//                    ▲            │
//                    └────────────┘  it failed: those who wait fail too, and a later task may try again
//
// For a new leader, all values are absent. Workers that return bring them back, so nothing is computed while
// any of them is awaited.

import TaskModel

/// What has happened to a stored value, or to an attempt that needs a store.
package enum ValueEvent: Sendable, BitwiseCopyable {
    /// The store of a worker has a copy of the task's value now, or no longer.
    case copied(TaskHandle, to: WorkerHandle)
    case evicted(TaskHandle, from: WorkerHandle)
    /// No store has the value any more.
    case lost(TaskHandle)
    /// A store has a value that was absent.
    case found(TaskHandle)
    /// The client waits for the value. The answer is `deliver` or `deliverLoss`.
    case wanted(TaskHandle)
    /// The worker returned the attempt, because its store has no room for its values or its result.
    case roomLacked(TaskHandle, attempt: UInt32, at: WorkerHandle)
    /// The values or the result of the attempt are larger than the store of its worker. The requirement is
    /// that of `demand(of:needing:tooSmall:)`.
    case outgrew(TaskHandle, attempt: UInt32, at: WorkerHandle, RequirementID)
}

extension Scheduler {
    mutating func absorb(_ event: ValueEvent, now: Instant, into actions: inout [Action]) {
        switch event {
        case .copied(let task, let worker):
            guard let value = presentValue(of: task), workers.isCurrent(worker),
                !heldValues.isHeld(value, by: worker.row),
                heldValues[value].holders < Limits.holdersPerValueMax
            else { return }
            heldValues.hold(value, byMaker: worker.row)
        case .evicted(let task, let worker):
            guard let value = presentValue(of: task), workers.isCurrent(worker) else { return }
            heldValues.remove(value, from: worker.row)
        case .lost(let task):
            guard presentValue(of: task) != nil else { return }
            markAbsent(task.row, into: &actions)
            reviewValues([task.row], into: &actions)
        case .found(let task):
            guard lacksValue(task) else { return }
            stored.rows[task.row]?.state = .present
            stored.missing -= 1
            endWaits(for: task.row, now: now, into: &actions)
            reviewValues([task.row], into: &actions)
            forgetIfUnneeded(task.row, into: &actions)
        case .wanted(let task):
            guard isLive(task), let value = stored.rows[task.row] else { return }
            if value.state == .present { return actions.append(.deliver(task)) }
            stored.rows[task.row]?.isWanted = true
            stored.needed.append(task)
        case .roomLacked(let task, let attempt, let worker):
            postpone(task, attempt, worker, now: now, into: &actions)
            discardSpareValues(into: &actions)
        case .outgrew(let task, let attempt, let worker, let requirement):
            outgrow(task, attempt, worker, requirement, now: now, into: &actions)
        }
    }

    /// Whether the task has a stored value that is absent, and not being computed again.
    package func lacksValue(_ task: TaskHandle) -> Bool {
        isLive(task) && stored.rows[task.row]?.state == .absent
    }

    private func presentValue(of task: TaskHandle) -> ValueRow? {
        guard isLive(task), stored.rows[task.row]?.state == .present else { return nil }
        return tasks[task.row].phase.ending?.value
    }

    mutating func markAbsent(_ task: TaskRow, into actions: inout [Action]) {
        stored.rows[task]?.state = .absent
        stored.missing += 1
        dropCopies(of: task, into: &actions)
    }

    /// The task tries again later, and meanwhile leaves its slot to tasks that may free room.
    private mutating func postpone(
        _ task: TaskHandle, _ attempt: UInt32, _ worker: WorkerHandle, now: Instant,
        into actions: inout [Action]
    ) {
        let isCurrent = holds(worker, task, attempt)
        returned(task, attempt, worker, now: now, into: &actions)
        guard isCurrent, isLive(task), case .ready = tasks[task.row].phase else { return }
        stored.isInUse = true
        stored.postponed[taskID(task.row)] = worker
        queues.remove(task.row, &tasks)
        delay(task.row, until: now + Limits.storeRetryDelay)
    }

    // MARK: Waiting

    /// The values that a task needs and that no store has.
    func missingValues(of task: TaskRow) -> [TaskHandle] {
        guard stored.missing > 0, tasks[task].producers != .none || tasks[task].source != .none else {
            return []
        }
        var needed: [TaskHandle] = []
        dependencies(of: tasks.handle(task), into: &needed)
        return needed.filter { stored.rows[$0.row]?.state ?? .present != .present }
    }

    /// Takes a ready task out of its queue if it lacks a value. Returns whether it did.
    mutating func waitIfValueIsMissing(_ task: TaskRow) -> Bool {
        let missing = missingValues(of: task)
        // It looks again when this one is back. The last to be recomputed is probably the last to arrive.
        guard let awaited = missing.first(where: { stored.rows[$0.row]?.inputs == nil }) ?? missing.last
        else {
            return false
        }
        queues.remove(task, &tasks)
        tasks.enter(.waiting(missing: 1), task)
        stored.awaited[task] = awaited.row
        stored.rows[awaited.row]?.waiters.append(tasks.handle(task))
        stored.needed += stored.rows[awaited.row]?.inputs == nil ? [awaited] : missing
        return true
    }

    /// Starts the recomputations that are needed, and places them.
    mutating func recomputeNeeded(now: Instant, into actions: inout [Action]) {
        if !unserved.entries.isEmpty, relaxUnserved(now: now) { place(now: now, into: &actions) }
        while !stored.needed.isEmpty, !takeover.awaitsWorkers {
            while let task = stored.needed.popLast() {
                guard isLive(task), let value = stored.rows[task.row], value.state == .absent else {
                    continue
                }
                if let inputs = value.inputs {
                    recompute(task.row, from: inputs, now: now, into: &actions)
                } else {
                    endWaits(for: task.row, now: now, into: &actions)
                    announce(now: now, into: &actions)
                }
            }
            place(now: now, into: &actions)
        }
    }

    private mutating func recompute(
        _ original: TaskRow, from inputs: [TaskRow], now: Instant, into actions: inout [Action]
    ) {
        let row = tasks[original]
        let options = TaskOptions(
            retries: row.retriesLeft, needsNeutral: row.flags.contains(.needsNeutral), priority: row.priority)
        let task = makeTask(row.session, row.function, relaxedIfUnserved(row.requirement), options, now: now)
        makeInternal(task)
        stored.originals[task] = original
        stored.rows[original]?.state = .recomputing
        counters.recomputed += 1
        actions.append(.recompute(tasks.handle(task), of: tasks.handle(original)))
        if options.needsNeutral {
            // The conversions of its inputs are gone if another scheduler ran the original.
            return connect(task, inputs.map { tasks[$0].sequence }, now: now, into: &actions)
        }
        if row.source != .none { edges.add(from: row.source, to: task, in: &tasks) }
        for input in inputs.reversed() { edges.add(from: input, to: task, in: &tasks) }
        requeue(task, now: now)
    }

    /// Lets a later task try again, if the conversion of a value has failed because that was lost.
    mutating func dropLostConversion(of task: TaskRow, into actions: inout [Action]) {
        guard var ending = tasks[task].phase.ending, ending.conversion != .none,
            tasks[ending.conversion].phase.ending?.reason == .valueLost
        else { return }
        drop(ending.conversion, into: &actions)
        ending.conversion = .none
        tasks.update(tasks[task].phase.name == .settled ? .settled(ending) : .ended(ending), task)
    }

    /// A recomputation has ended, and is not needed any more.
    mutating func announceRecomputation(
        _ task: TaskRow, of original: TaskRow, _ ending: Ending, now: Instant, into actions: inout [Action]
    ) {
        stored.rows[original]?.state = ending.status == .value ? .present : .absent
        if ending.status == .value { stored.missing -= 1 }
        drop(task, into: &actions)
        let owner = tasks.handle(tasks[original].source == .none ? original : tasks[original].source)
        endWaits(for: original, now: now, into: &actions)
        reviewValues([original], into: &actions)
        if isLive(owner) { forgetIfUnneeded(owner.row, into: &actions) }
    }

    /// Those who wait for a value go on if it is present, and fail otherwise.
    private mutating func endWaits(for task: TaskRow, now: Instant, into actions: inout [Action]) {
        guard let value = stored.rows[task] else { return }
        let isPresent = value.state == .present
        stored.rows[task]?.waiters = []
        stored.rows[task]?.isWanted = false
        if value.isWanted {
            actions.append(isPresent ? .deliver(tasks.handle(task)) : .deliverLoss(tasks.handle(task)))
        }
        for waiter in value.waiters.reversed() where isLive(waiter) && stored.awaited[waiter.row] == task {
            stored.awaited[waiter.row] = nil
            guard case .waiting = tasks[waiter.row].phase else { continue }
            if isPresent {
                requeue(waiter.row, now: now)
            } else {
                conclude(waiter.row, .lost, .valueLost, cause: task, now: now, into: &actions)
            }
        }
    }

    /// The task that computes the value of this one again now. O(number of recomputations).
    package func recomputation(of task: TaskHandle) -> TaskHandle? {
        guard isLive(task) else { return nil }
        return stored.originals.first { $0.value == task.row }.map { tasks.handle($0.key) }
    }

    /// The task whose value a recomputation computes; nil for other tasks.
    package func original(of task: TaskHandle) -> TaskHandle? {
        guard isLive(task) else { return nil }
        return stored.originals[task.row].map { tasks.handle($0) }
    }
}
