// Handles reports of workers about attempts, and requests of clients about tasks.
//
// A worker can only report on an attempt that it currently holds: task, attempt number and worker must
// match. All other reports are late, because the task was moved after a loss or has been dropped. They are
// ignored.

package import TaskModel

extension Scheduler {
    /// Handles the end of an attempt, as reported by a worker. O(1), plus the number of dependent tasks.
    /// - Returns: what to do with the outcome that came with the report.
    package mutating func finish(
        _ report: AttemptReport, storage: ValueStorage = .outcome, now: Instant, into actions: inout [Action]
    ) -> Verdict {
        guard holds(report.worker, report.task, report.attempt) else {
            dropUncommitted(report, into: &actions)
            if let holding = following(report.worker, report.task, report.attempt) {
                // The attempt that it followed did not end with the value that the worker had assumed.
                if report.mayHaveCalled { noteRun(of: report.task.row, into: &actions) }
                leaveChain(report.task.row, holding, now: now, into: &actions)
                announce(now: now, into: &actions)
                return .dropped
            }
            counters.stale += 1
            return .stale
        }
        let task = report.task.row
        if report.lacksExecutor, noteFailingWorker(of: report, now: now) {
            returned(report.task, report.attempt, report.worker, now: now, into: &actions)
            return .dropped
        }
        if !failing.isEmpty { noteWorkingExecutor(of: report) }
        let isHost = shared.isHost(task)
        if !isHost { learn(task, report) }
        if backends.isInUse, !isHost, !tasks[task].isGuest { judgeBackend(task, report, now: now) }
        var sequel = isHost ? sequelOfHost(task, report) : sequel(task, report)
        if sequel != .commit, isNeverRepeated(task), tasks[task].flags.contains(.idempotent),
            sequel == .retry || sequel == .repeatAfterCrash || sequel == .lose
        {
            sequel = .commit
        }
        if report.mayHaveCalled, sequel != .commit || isHost { noteRun(of: task, into: &actions) }
        if tasks[task].isGuest, report.status != .cancelled { noteServed(guest: task) }
        settleShare(task, report)
        moveFollowerAside(task)
        unhold(task)
        if isHost, goesOn(host: task, after: report, now: now, into: &actions) { return .dropped }
        workers[report.worker.row].finished += 1
        if sequel != .commit { dropUncommitted(report, into: &actions) }
        switch sequel {
        case .commit:
            if report.mayHaveCalled { tasks[task].mayHaveRun = true }
            let end = TaskEnd(
                status: report.status, reason: report.reason, codec: report.codec,
                worker: report.worker.row, ranMicroseconds: report.ranMicroseconds,
                valueBytes: report.valueBytes, isHeld: report.isHeld, storage: storage)
            self.end(task, end, now: now, into: &actions)
        case .cancel:
            conclude(task, .cancelled, .clientRequest, now: now, into: &actions)
        case .expire:
            conclude(task, .timedOut, .deadlineExceeded, now: now, into: &actions)
        case .retry:
            retry(task, after: report, now: now)
        case .repeatAfterCrash:
            tasks[task].crashes += 1
            counters.repeated += 1
            requeue(task, now: now)
        case .lose:
            lose(task, .unblamed, with: report.worker, now: now, into: &actions)
        case .runElsewhere:
            backends.costs.exclude(tasks[task].function, workers[report.worker.row].backend)
            counters.repeated += 1
            requeue(task, now: now)
        }
        announce(now: now, into: &actions)
        return sequel == .commit ? .committed : .dropped
    }

    private enum Sequel {
        case commit
        case cancel
        case expire
        case retry
        case repeatAfterCrash
        case lose
        case runElsewhere
    }

    /// For an actor that does not start again.
    private func sequelOfHost(_ task: TaskRow, _ report: AttemptReport) -> Sequel {
        if tasks[task].flags.contains(.cancelled) { return report.status == .cancelled ? .commit : .cancel }
        return tasks[task].flags.contains(.expired) ? .expire : .commit
    }

    private func sequel(_ task: TaskRow, _ report: AttemptReport) -> Sequel {
        let row = tasks[task]
        if row.flags.contains(.cancelled) { return report.status == .cancelled ? .commit : .cancel }
        if row.flags.contains(.expired) { return .expire }
        if row.flags.contains(.cancelledUnlessStarted), !report.mayHaveCalled { return .cancel }
        if backends.isInUse, isUnfit(task, report) { return .runElsewhere }
        switch report.status {
        case .value, .cancelled, .refused:
            return .commit
        case .exception, .timedOut:
            let isRetried = report.allowsRetry && row.retriesLeft > 0
            return isRetried ? .retry : .commit
        case .lost:
            switch report.reason {
            case .executorCrashed, .memoryLimit:
                if isCallOfEndingActor(task) { return .lose }
                let again = row.flags.contains(.idempotent) && row.crashes < Limits.executorCrashesMax
                if !again, report.allowsRetry, row.retriesLeft > 0 { return .retry }
                return again ? .repeatAfterCrash : .commit
            case .workerLost:
                return .lose
            case .none, .notIdempotent, .dependencyFailed, .initializerFailed, .notSerializable,
                .limitExceeded,
                .unknownOption, .unservable, .executionTimeout, .clientRequest, .functionNotLoadable,
                .malformed, .sessionClosed, .argumentsNotLoadable, .deadlineExceeded, .valueLost:
                return .commit
            }
        }
    }

    mutating func retry(_ task: TaskRow, after report: AttemptReport, now: Instant) {
        tasks[task].retriesLeft -= 1
        counters.retried += 1
        if stored.isInUse { stored.postponed[taskID(task)] = nil }
        if !loadFailures.isEmpty { forgetUnfitWorkers(of: task) }
        if report.isLoadError { return retryLoading(task, after: report.worker, now: now) }
        if !loadFailures.isEmpty { loadFailures[taskID(task)] = nil }
        let row = tasks[task]
        if row.policy == .none {
            requeue(task, now: now)
        } else {
            let policy = policies[row.policy]
            let delay = policy.delay(retry: UInt32(policy.retries - row.retriesLeft), of: taskID(task))
            self.delay(task, until: now + delay)
        }
    }

    /// Charges the session for the real run time. If the executor was lost, the run time is unknown.
    mutating func settleShare(_ task: TaskRow, _ report: AttemptReport) {
        guard report.status != .lost, let holding = tasks[task].phase.holding else { return }
        // Guests take no slot, and the whole life of an actor would be charged at once.
        if tasks[task].isGuest || shared.isActorHost(task) { return }
        queues.shares.correct(
            tasks[task].session, charged: .microseconds(Int64(holding.charged)),
            ran: .microseconds(Int64(report.ranMicroseconds)))
    }

    /// Updates the estimated run time. Only outcomes that the function itself caused are used.
    mutating func learn(_ task: TaskRow, _ report: AttemptReport) {
        if tasks[task].flags.contains(.conversion) { return }
        // Another backend may be much slower.
        if backends.isInUse, backends.placement(of: task).choice.reason == .exploration { return }
        let isOwn = report.status == .value || report.status == .exception && report.reason == .none
        guard isOwn else { return }
        estimates.learn(
            tasks[task].function, ranMicroseconds: report.ranMicroseconds, valueBytes: report.valueBytes)
    }

    mutating func started(
        _ handle: TaskHandle, _ attempt: UInt32, _ worker: WorkerHandle, into actions: inout [Action]
    ) {
        guard holds(worker, handle, attempt) else {
            counters.stale += 1
            return
        }
        // After a reconnect, a worker reports all its running attempts again.
        if tasks[handle.row].flags.contains(.started) { return }
        tasks[handle.row].flags.insert(.started)
        tasks[handle.row].flags.remove(.cancelledUnlessStarted)
        if tasks[handle.row].isGuest {
            tasks[handle.row].flags.remove(.retracting)
            if exchange(&shared[handle.row].isUnconfirmed, with: false) {
                shared.mark(shared[handle.row].group)
            }
            return actions.append(.notifyStarted(handle))
        }
        workers[worker.row].started += 1
        if tasks[handle.row].flags.contains(.retracting) {
            // The attempt started before the worker was asked to return it, so it will not be returned.
            tasks[handle.row].flags.remove(.retracting)
            workers[worker.row].retracting -= 1
        }
        refresh(worker.row)
        if !tasks[handle.row].isInternal { actions.append(.notifyStarted(handle)) }
        if shared.isHost(handle.row) { started(host: handle.row, into: &actions) }
    }

    mutating func returned(
        _ handle: TaskHandle, _ attempt: UInt32, _ worker: WorkerHandle, now: Instant,
        into actions: inout [Action]
    ) {
        if let holding = following(worker, handle, attempt) {
            counters.returned += 1
            leaveChain(handle.row, holding, now: now, into: &actions)
            announce(now: now, into: &actions)
            return
        }
        guard holds(worker, handle, attempt) else {
            counters.stale += 1
            return
        }
        counters.returned += 1
        if let holding = tasks[handle.row].phase.holding {
            let charged = Interval.microseconds(Int64(holding.charged))
            queues.shares.correct(tasks[handle.row].session, charged: charged, ran: .zero)
        }
        if isMoved(handle.row, from: worker.row) { tasks[handle.row].attempt -= 1 }
        unhold(handle.row)
        requeueIfWanted(handle.row, now: now, into: &actions)
        announce(now: now, into: &actions)
    }

    /// Whether a returned attempt goes on under its number, which programs read as a count of runs. Nothing
    /// of it is left: the worker has forgotten it, and the store has no record. An engine may remember it.
    /// At a gate, the number shows that a task has been placed before.
    private func isMoved(_ task: TaskRow, from worker: WorkerRow) -> Bool {
        let row = tasks[task]
        return row.flags.isSuperset(of: [.retracting, .idempotent]) && row.flags.isDisjoint(with: .unwanted)
            && !row.isGuest && workers[worker].backend == Backends.native && gates.closed.isEmpty
    }

    mutating func released(
        _ handle: SessionHandle, first: UInt64, count: UInt64, into actions: inout [Action]
    ) {
        guard sessions.isCurrent(handle), count > 0 else { return }
        guard release(handle.row, first: first, count: count, into: &actions) else { return }
        keep(.released(sessions[handle.row].id, first: first, count: count), .released, into: &actions)
    }

    /// - Returns: false if nothing changed.
    mutating func release(
        _ session: SessionRow, first: UInt64, count: UInt64, into actions: inout [Action]
    ) -> Bool {
        let (sum, overflow) = first.addingReportingOverflow(count - 1)
        let last = min(overflow ? .max : sum, sessions[session].watermark)
        var (sequence, isNew) = (first, false)
        while let candidate = sequences.firstInUse(from: sequence, in: sessions[session].directory),
            candidate <= last
        {
            let task = sequences.row(candidate, in: sessions[session].directory)
            if task != .none, !tasks[task].flags.contains(.released) {
                tasks[task].flags.insert(.released)
                forgetIfUnneeded(task, into: &actions)
                isNew = true
            }
            sequence = candidate + 1
        }
        return isNew
    }

    /// A client that lost its scheduler asks for an outcome again. Outcomes that do not exist yet, or are
    /// still being recorded, will be delivered anyway.
    mutating func outcomeWanted(_ handle: TaskHandle, into actions: inout [Action]) {
        guard isLive(handle), case .settled = tasks[handle.row].phase,
            !tasks[handle.row].flags.contains(.conversion)
        else { return }
        actions.append(.deliver(handle))
    }

    // MARK: Held attempts

    /// Whether the worker holds exactly this attempt, and its dispatch has been sent.
    func holds(_ worker: WorkerHandle, _ task: TaskHandle, _ attempt: UInt32) -> Bool {
        guard isLive(task), workers.isCurrent(worker) else { return false }
        guard case .assigned(let holding) = tasks[task.row].phase else { return false }
        return holding.worker == worker.row && tasks[task.row].attempt == attempt
    }

    /// Removes the attempt from its worker. The caller decides what happens to the task.
    mutating func unhold(_ task: TaskRow) {
        guard let holding = tasks[task].phase.holding else { preconditionFailure("no worker holds it") }
        if tasks[task].isGuest { return unhold(guest: task, from: holding.worker) }
        if shared.isHost(task) { noteUnheld(host: task) }
        let flags = tasks[task].flags
        tasks.unlink(task, from: &workers[holding.worker].held)
        if workers[holding.worker].held.count == 0 {
            (workers[holding.worker].gathers, workers[holding.worker].backlog) = (false, nil)
        }
        workers[holding.worker].load -= holding.weight
        workers[holding.worker].expected -= UInt64(holding.charged)
        if backends.isInUse { backends[workers[holding.worker].backend].held &-= 1 }
        if flags.contains(.started) { workers[holding.worker].started -= 1 }
        if flags.contains(.retracting) { workers[holding.worker].retracting -= 1 }
        if flags.contains(.blocked) { takeSlotBack(of: task, on: holding.worker) }
        tasks[task].flags.subtract(.ofAttempt)
        sessions[tasks[task].session].held -= 1
        workers.heldOfLevel[ReadyQueues.level(tasks[task].priority)] -= 1
        releaseRoom(of: task, on: holding.worker)
        refresh(holding.worker)
    }

    mutating func retract(_ task: TaskRow, from worker: WorkerRow, into actions: inout [Action]) {
        tasks[task].flags.insert(.retracting)
        if tasks[task].phase.holding != nil, !tasks[task].isGuest { workers[worker].retracting += 1 }
        counters.retracted += 1
        refresh(worker)
        actions.append(
            .retract(tasks.handle(task), attempt: tasks[task].attempt, from: workers.handle(worker)))
    }

    /// The load of a worker, for placement.
    func load(_ worker: WorkerRow) -> WorkerLoad {
        let row = workers[worker]
        return WorkerLoad(slots: row.slots, held: row.held.count, weight: row.load, excess: row.excess)
    }

    mutating func refresh(_ worker: WorkerRow) {
        if !workers[worker].isDraining { placement.update(worker, load(worker)) }
    }
}
