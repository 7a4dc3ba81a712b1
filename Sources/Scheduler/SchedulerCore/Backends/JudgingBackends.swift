// What the scheduler learns about backends from the attempts that it places and that end.

import TaskModel

extension Scheduler {
    /// A worker of an engine has joined.
    mutating func join(_ worker: WorkerRow, _ backend: UInt8, _ bases: [RequirementID]) {
        backends.know(backend, namedBy: bases)
        backends[backend].startGrace = nil
        workers[worker].backend = backend
        if backends[backend].workers == 0 { backends[backend].circuit.startSlowly() }
        backends[backend].workers += 1
    }

    /// The task was placed on this worker by the last `choose`.
    /// - Parameter waits: whether the worker had no free slot.
    @inline(never) mutating func notePlacement(of task: TaskRow, on worker: WorkerRow, waits: Bool) {
        backends.next.isDirect = !waits
        notePlacement(of: task, backends.next)
        backends[workers[worker].backend].movedAt = now
    }

    /// The task follows another one to its worker, because its value is there.
    @inline(never) mutating func noteFollower(_ task: TaskRow) {
        notePlacement(of: task, placement(of: task, beside: Backends.native))
    }

    /// The task runs inside the one that waits for it, which this worker has.
    @inline(never) mutating func noteInner(_ task: TaskRow, on worker: WorkerRow) {
        backends.keep(placement(of: task, beside: workers[worker].backend), of: task)
    }

    /// The placement of a task that goes where another one is.
    private func placement(of task: TaskRow, beside backend: UInt8) -> BackendPlacement {
        let requirement = tasks[task].requirement
        let profile = backends.profile(requirement)
        let isRequested = profile.isNative || backends.named(by: requirement) != Backends.native
        let isOnly = placement.backends(serving: requirement).isSingle
        let reason: BackendReason =
            profile.requestedBase != .none
            ? .fallback : isRequested ? .requested : isOnly ? .onlyPossible : .cheapest
        let expected = estimates.expected(tasks[task].function).wireMicroseconds
        return BackendPlacement(choice: BackendChoice(backend, reason), estimate: expected)
    }

    private mutating func notePlacement(of task: TaskRow, _ placement: BackendPlacement) {
        backends.keep(placement, of: task)
        backends[placement.choice.backend].circuit.sent()
        if !tasks[task].flags.contains(.conversion) {
            backends.costs.placed(tasks[task].function, placement, now: now)
        }
    }

    /// An attempt has ended; its worker still holds it.
    @inline(never) mutating func judgeBackend(_ task: TaskRow, _ report: AttemptReport, now: Instant) {
        let backend = workers[report.worker.row].backend
        let function = tasks[task].function
        backends[backend].movedAt = now
        switch (report.status, report.reason) {
        case (.lost, .workerLost), (.lost, .executorCrashed):
            backends[backend].failures += 1
            if backend != Backends.native { backends[backend].circuit.failed(function, now: now) }
        case (.lost, _), (.refused, _):
            break
        case (.value, _), (.exception, _), (.cancelled, _), (.timedOut, _):
            if backend != Backends.native { backends[backend].circuit.succeeded() }
        }
        let isOwn = report.status == .value || report.status == .exception && report.reason == .none
        guard isOwn, !tasks[task].flags.contains(.conversion) else { return }
        backends.costs.learn(
            function, backend, ranMicroseconds: report.ranMicroseconds,
            overhead: backends[backend].overhead.microseconds)
        if let holding = tasks[task].phase.holding, backends.placement(of: task).isDirect {
            let turnaround = (now - holding.since).wireMicroseconds
            let overhead = turnaround - min(turnaround, report.ranMicroseconds)
            let isLarge = report.hasLargeArguments || report.valueBytes >= Limits.transferBytesMin
            learn(overhead: overhead, function, backend, isLarge: isLarge || hasLargeValues(tasks[task]))
        }
    }

    /// The time for large payloads is charged to their function, not to all tasks of the backend.
    private mutating func learn(overhead: UInt32, _ function: FunctionKey, _ backend: UInt8, isLarge: Bool) {
        let transfer = isLarge ? overhead - min(overhead, backends[backend].overhead.microseconds) : 0
        backends.costs.learn(function, backend, transferMicroseconds: transfer)
        if !isLarge { backends[backend].overhead.learn(overhead) }
    }

    /// Whether the attempt failed only because it was placed in this backend by choice: the function or its
    /// arguments cannot be loaded there, or the engine refuses them.
    @inline(never) func isUnfit(_ task: TaskRow, _ report: AttemptReport) -> Bool {
        let backend = workers[report.worker.row].backend
        switch (report.status, report.reason) {
        case (.exception, .functionNotLoadable):
            break
        case (.exception, .argumentsNotLoadable), (.lost, .unservable), (.refused, _):
            if backend == Backends.native { return false }
        case _: return false
        }
        return hasAlternative(task, to: backend)
    }

    /// Whether the task did not request this backend, and another one may be able to run it.
    func hasAlternative(_ task: TaskRow, to backend: UInt8) -> Bool {
        if backends.placement(of: task).choice.reason == .requested { return false }
        var others = placement.backends(serving: tasks[task].requirement)
        others.remove(backend)
        while let other = others.popFirst() {
            if !backends.costs.isUnfit(tasks[task].function, other) { return true }
        }
        return false
    }

    /// An engine has lost a worker.
    mutating func noteLoss(of worker: WorkerRow, now: Instant) {
        let backend = workers[worker].backend
        guard backend != Backends.native else { return }
        backends[backend].circuit.failed(.none, now: now)
        backends[backend].failures += 1
    }

    /// Whether a task that waits on a busy worker should be moved to this group, which may belong to another
    /// backend.
    func isWorthMoving(_ row: TaskRecord, from victim: WorkerRow, to thief: GroupRow) -> Bool {
        let (here, there) = (workers[victim].backend, placement.groups[thief].backend)
        if here == there { return true }
        let isEligible = there == Backends.native || backends[there].isEligible
        guard isEligible, !backends.costs.isUnfit(row.function, there),
            backends.costs.run(row.function, there).results > 0
        else { return false }
        let waiting = workers[victim].expected / UInt64(workers[victim].slots)
        // An engine has to look for an attempt that it should return, which holds up its other attempts.
        // Therefore it only returns those that would end elsewhere before it starts them.
        let needed = here == Backends.native ? time(row.function, here) : 0
        return isStuck(victim) || time(row.function, there) < waiting + needed
    }

    /// Whether the oldest attempt of the worker takes much longer than was expected when it was sent.
    private func isStuck(_ worker: WorkerRow) -> Bool {
        if workers[worker].backend == Backends.native { return isOverdue(worker) }
        let oldest = workers[worker].held.head
        guard oldest != .none, let holding = tasks[oldest].phase.holding else { return false }
        let expected = max(holding.charged, backends.placement(of: oldest).estimate)
        return (now - holding.since).nanoseconds > 2_000 * Int64(expected)
    }
}
