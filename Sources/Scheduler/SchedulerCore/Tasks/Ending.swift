// Outcomes, and their effects on dependent tasks.
//
// `end` commits an outcome. It is the only place where the phase becomes `ended`, and is called once per
// task, so there can be no second outcome. Consumers are notified later by `announce`, which uses a list
// instead of recursion, because a failure may propagate through a chain of a hundred thousand tasks. A task
// is forgotten when its outcome has been recorded and delivered, its client has released it, and no unended
// task depends on it. A conversion is forgotten together with the task whose value it converted.

import TaskModel

/// How a task ended.
struct TaskEnd: BitwiseCopyable {
    var status: OutcomeStatus
    var reason: OutcomeReason
    var codec = Codec.pickle
    /// The row of the last worker and that of the dependency that failed, if any.
    var worker = WorkerRow.none
    var cause = TaskRow.none
    var ranMicroseconds: UInt32 = 0
    var valueBytes: UInt32 = 0
    /// Whether the worker keeps the value.
    var isHeld = false
    var storage = ValueStorage.outcome
}

extension Scheduler {
    /// Commits the outcome of a task, which must not be in a queue or on a worker.
    mutating func end(_ task: TaskRow, _ end: TaskEnd, now: Instant, into actions: inout [Action]) {
        if end.status == .value { addStoredValue(of: task, end.storage) }
        let ending = Ending(
            at: now, status: end.status, reason: end.reason, codec: end.codec,
            value: holdValue(of: task, end), cause: end.cause,
            causeGeneration: end.cause == .none ? 0 : tasks[end.cause].generation)
        tasks.enter(.ended(ending), task)
        voidDeadline(task)
        if shared.isInUse, shared[task].kind != .none {
            shared[groupOf: task].endedCalls += 1
            shared.mark(shared[task].group)
        }
        if !loadFailures.isEmpty { loadFailures[taskID(task)] = nil }
        remember(task, end, now: now)
        if tasks[task].isInternal {
            // Its value can be computed again, so nothing is recorded, and no client waits for it.
            tasks.enter(.settled(ending), task)
        } else {
            sessions[tasks[task].session].unfinished -= 1
            record(.ended(tasks.handle(task)), into: &actions)
            if log.keepsFacts {
                log.write(
                    .ended(
                        Fact.End(
                            task: taskID(task), at: now, attempt: tasks[task].attempt, status: end.status,
                            reason: end.reason, codec: end.codec, valueBytes: end.valueBytes)))
            }
        }
        dropEdges(task, into: &actions)
        scratch.unannounced.append(task)
    }

    /// Ends a task without an outcome from a worker.
    mutating func conclude(
        _ task: TaskRow, _ status: OutcomeStatus, _ reason: OutcomeReason, cause: TaskRow = .none,
        now: Instant,
        into actions: inout [Action]
    ) {
        if shared.isPoolHost(task) { return dismiss(task, reason, now: now, into: &actions) }
        let handle = tasks.handle(task)
        actions.append(.conclude(handle, status, reason, cause: cause == .none ? nil : tasks.handle(cause)))
        end(task, TaskEnd(status: status, reason: reason, cause: cause), now: now, into: &actions)
    }

    /// Ends a task because a dependency has no value.
    mutating func fail(_ task: TaskRow, because cause: TaskRow, now: Instant, into actions: inout [Action]) {
        guard let ending = tasks[cause].phase.ending else { preconditionFailure("a cause has ended") }
        let status: OutcomeStatus = ending.status == .cancelled ? .cancelled : .exception
        conclude(task, status, .dependencyFailed, cause: cause, now: now, into: &actions)
    }

    /// Notifies the consumers of all tasks that have ended since the last call, and continues through the
    /// graph.
    mutating func announce(now: Instant, into actions: inout [Action]) {
        while let task = scratch.unannounced.popLast() {
            // A conversion goes with the last consumer of its source, which may have ended since.
            if case .vacant = tasks[task].phase { continue }
            guard let ending = tasks[task].phase.ending else {
                preconditionFailure("only ends are announced")
            }
            let source = tasks[task].source
            if source != .none {
                announceConversion(task, of: source, ending, now: now, into: &actions)
                forgetIfUnneeded(source, into: &actions)
            } else if tasks[task].isInternal, let original = stored.originals[task] {
                announceRecomputation(task, of: original, ending, now: now, into: &actions)
            } else if ending.status == .value {
                announceValue(task, ending, now: now)
            } else {
                announceFailure(task, now: now, into: &actions)
            }
        }
    }

    private mutating func announceValue(_ task: TaskRow, _ ending: Ending, now: Instant) {
        var edge = tasks[task].consumers
        while edge != .none {
            let consumer = edges[edge].consumer
            edge = edges[edge].nextOfProducer
            if ending.codec == .pickle, tasks[consumer].flags.contains(.needsNeutral) {
                _ = conversion(of: task, for: consumer, now: now)
            } else {
                supplied(consumer, now: now)
            }
        }
    }

    private mutating func announceFailure(_ task: TaskRow, now: Instant, into actions: inout [Action]) {
        var edge = tasks[task].consumers
        while edge != .none {
            let consumer = edges[edge].consumer
            edge = edges.nextConsumer(after: edge)
            if case .following(let holding) = tasks[consumer].phase {
                // It fails when its worker has reported it. It may be running, if its worker accepted the
                // value of an attempt of `task` that came too late for the scheduler.
                let (handle, attempt) = (tasks.handle(consumer), tasks[consumer].attempt)
                actions.append(.stop(handle, attempt: attempt, on: workers.handle(holding.worker)))
                continue
            }
            fail(consumer, because: task, now: now, into: &actions)
        }
    }

    /// A conversion has ended. This only affects consumers that need the neutral form.
    private mutating func announceConversion(
        _ task: TaskRow, of source: TaskRow, _ ending: Ending, now: Instant, into actions: inout [Action]
    ) {
        var edge = tasks[source].consumers
        while edge != .none {
            let consumer = edges[edge].consumer
            let needsIt = tasks[consumer].flags.contains(.needsNeutral)
            if ending.status == .value {
                edge = edges[edge].nextOfProducer
                if needsIt { supplied(consumer, now: now) }
            } else {
                edge = edges.nextConsumer(after: edge)
                if needsIt { fail(consumer, because: task, now: now, into: &actions) }
            }
        }
    }

    mutating func supplied(_ consumer: TaskRow, now: Instant) {
        switch tasks[consumer].phase {
        case .waiting(let missing):
            tasks.update(.waiting(missing: missing - 1), consumer)
            if missing == 1 { becomeReady(consumer, now: now) }
        case .following(let holding):
            catchUp(consumer, holding)
        case .vacant, .delayed, .ready, .recording, .assigned, .inside, .ended, .settled:
            preconditionFailure("a consumer waits until it has all values")
        }
    }

    // MARK: Trying again

    /// Puts the task back at the front of its session's queue.
    mutating func requeue(_ task: TaskRow, now: Instant) {
        tasks.enter(.ready(since: now), task)
        if tasks[task].isGuest { return enqueue(guest: task, again: true) }
        queues.addAgain(task, now: now, &tasks)
        noteIfUnserved(tasks[task].requirement)
    }

    mutating func requeueIfWanted(_ task: TaskRow, now: Instant, into actions: inout [Action]) {
        if shared.isInUse, shared[task].isRefused {
            conclude(task, .refused, .unservable, now: now, into: &actions)
        } else if tasks[task].flags.isDisjoint(with: .unwanted) {
            requeue(task, now: now)
        } else {
            concludeUnwanted(task, now: now, into: &actions)
        }
    }

    /// A cancellation takes precedence over a deadline, whichever came first, because somebody has asked for
    /// it.
    mutating func concludeUnwanted(_ task: TaskRow, now: Instant, into actions: inout [Action]) {
        if tasks[task].flags.isDisjoint(with: .anyCancel) {
            conclude(task, .timedOut, .deadlineExceeded, now: now, into: &actions)
        } else {
            conclude(task, .cancelled, .clientRequest, now: now, into: &actions)
        }
    }

    /// Handles a task whose attempt was lost. The attempt was sent to a worker that will not report on it,
    /// and may have run.
    mutating func lose(
        _ task: TaskRow, _ loss: Loss, with worker: WorkerHandle, now: Instant, into actions: inout [Action]
    ) {
        noteRun(of: task, isLost: true, into: &actions)
        if shared.isHost(task) { return lose(host: task, now: now, into: &actions) }
        let row = tasks[task]
        if !row.flags.isDisjoint(with: .unwanted) {
            return concludeUnwanted(task, now: now, into: &actions)
        }
        if isCallOfEndingActor(task) { return requeue(task, now: now) }
        if !row.flags.contains(.idempotent) {
            conclude(task, .lost, .notIdempotent, now: now, into: &actions)
            return
        }
        if loss == .blamed {
            blames.add(tasks.handle(task), worker)
            actions.append(.blame(tasks.handle(task), worker))
        }
        if !isNeverRepeated(task), tasks[task].losses.count(loss) {
            counters.repeated += 1
            requeue(task, now: now)
        } else {
            conclude(task, .lost, .workerLost, now: now, into: &actions)
        }
    }

    // MARK: Forgetting tasks

    mutating func dropEdges(_ task: TaskRow, into actions: inout [Action]) {
        var producer = edges.removeFirst(of: task, in: &tasks)
        while producer != .none {
            forgetIfUnneeded(producer, into: &actions)
            producer = edges.removeFirst(of: task, in: &tasks)
        }
    }

    /// Whether the client and all consumers of a task are done with it.
    func isUnused(_ task: TaskRow) -> Bool {
        guard case .settled = tasks[task].phase else { return false }
        return tasks[task].consumers == .none && tasks[task].flags.contains(.released)
            && !tasks[task].flags.contains(.conversion)
    }

    mutating func forgetIfUnneeded(_ task: TaskRow, into actions: inout [Action]) {
        guard isUnused(task), let ending = tasks[task].phase.ending else { return }
        if stored.isInUse, isKeptForLineage(task) { return reviewValues([task], into: &actions) }
        if ending.conversion != .none {
            guard case .settled = tasks[ending.conversion].phase else { return }
            drop(ending.conversion, into: &actions)
        }
        drop(task, into: &actions)
    }

    /// Removes the task and frees its row.
    mutating func drop(_ task: TaskRow, into actions: inout [Action]) {
        if isOpen(task) { dropValue(of: task, into: &actions) } else { dropValueOfClosed(task) }
        actions.append(.forget(tasks.handle(task)))
        // The host of a pool goes without an end.
        if !loadFailures.isEmpty, shared.isPoolHost(task) { loadFailures[taskID(task)] = nil }
        if shared.isInUse { shared.leave(task) }
        if !pauses.isEmpty { pauses[tasks.handle(task)] = nil }
        _ = takeover.endAdoption(of: tasks.handle(task))
        let row = tasks[task]
        voidDeadline(task)
        policies.release(row.policy)
        tasks.unlink(task, fromSession: &sessions[row.session].firstTask)
        if !row.isInternal {
            sequences.remove(row.sequence, in: &sessions[row.session].directory)
        }
        tasks.vacate(task)
        if stored.isInUse { dropLineage(of: task, isOpen: sessions[row.session].isOpen, into: &actions) }
    }

    private mutating func remember(_ task: TaskRow, _ end: TaskEnd, now: Instant) {
        switch end.status {
        case .value: counters.succeeded += 1
        case .exception: counters.exceptions += 1
        case .cancelled: counters.cancelled += 1
        case .lost: counters.lost += 1
        case .timedOut: counters.timedOut += 1
        case .refused: counters.refused += 1
        }
        let row = tasks[task]
        history.append(
            EndedTask(
                id: taskID(task), function: row.function, status: end.status, reason: end.reason,
                attempt: row.attempt, worker: end.worker == .none ? SessionID(0) : workers[end.worker].id,
                submitted: row.submitted, ended: now, ranMicroseconds: end.ranMicroseconds))
    }
}
