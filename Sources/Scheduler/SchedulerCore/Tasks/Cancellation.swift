// Unless a cancellation also applies to running tasks, a task ends as cancelled only if its function has
// never been called. Otherwise its client is told that it has started. So every request gets an answer.
//
// An attempt counts as a call unless it is known not to be one: its worker has returned it, or could not load
// it. A task that goes on after a call is marked, here and in the store.

import TaskModel

extension AttemptReport {
    /// False if the function has certainly not been called.
    var mayHaveCalled: Bool { !isLoadError && reason != .initializerFailed && !lacksExecutor && !lacksMemory }
}

extension Scheduler {
    /// For a task that a worker has, this does not cover the present attempt until its start is reported.
    package func mayHaveBegun(_ task: TaskHandle) -> Bool { tasks.isCurrent(task) && mayHaveBegun(task.row) }

    func mayHaveBegun(_ task: TaskRow) -> Bool {
        let row = tasks[task]
        if row.mayHaveRun || row.flags.contains(.started) || row.phase.name == .inside { return true }
        // A worker that is not back yet may have run it.
        return takeover.awaitsWorkers && row.flags.contains(.idempotent)
            && row.sequence <= sessions[row.session].restoredUpTo
    }

    mutating func cancel(
        _ handle: TaskHandle, _ scope: CancelScope, now: Instant, into actions: inout [Action]
    ) {
        guard isLive(handle) else {
            counters.stale += 1
            return
        }
        let task = handle.row
        if tasks[task].phase.ending != nil || tasks[task].flags.contains(.cancelled) { return }
        if scope != .evenIfRunning, pause(of: task) == .forWorker, !tasks[task].mayHaveRun {
            // Only its worker knows whether it is running.
            tasks[task].flags.insert(.cancelledUnlessStarted)
            return
        }
        if pause(of: task) == .forDirectAnswer {
            tasks[task].flags.insert(scope == .evenIfRunning ? .cancelled : .cancelledUnlessStarted)
            return
        }
        let isLate = scope != .evenIfRunning && mayHaveBegun(task)
        if isLate, scope == .unlessBegun || !isWithoutAttempt(task) {
            return actions.append(.notifyStarted(handle))
        }
        switch tasks[task].phase {
        case .vacant, .ended, .settled, .waiting, .inside: break
        case .delayed: timers.void += 1
        case .ready: queues.remove(task, &tasks)
        case .recording: unhold(task)
        case .assigned(let holding), .following(let holding):
            return askToCancel(handle, holding.worker, scope, into: &actions)
        }
        conclude(task, isLate ? .lost : .cancelled, .clientRequest, now: now, into: &actions)
        announce(now: now, into: &actions)
    }

    /// Whether the task has not ended, and nobody can start it until it is placed.
    func isWithoutAttempt(_ task: TaskRow) -> Bool {
        switch tasks[task].phase {
        case .waiting: ![.forWorker, .forOriginal, .forDirectAnswer].contains(pause(of: task))
        case .delayed, .ready: true
        case .vacant, .following, .recording, .assigned, .inside, .ended, .settled: false
        }
    }

    /// Asks the worker that holds the task, because only the worker knows whether it is running.
    private mutating func askToCancel(
        _ handle: TaskHandle, _ worker: WorkerRow, _ scope: CancelScope, into actions: inout [Action]
    ) {
        let flags = tasks[handle.row].flags
        let attempt = tasks[handle.row].attempt
        if scope == .evenIfRunning {
            tasks[handle.row].flags.insert(.cancelled)
            keep(.cancelled(taskID(handle.row)), .cancelled(handle), into: &actions)
            // The task is already being stopped because of its deadline.
            if flags.contains(.expired) { return }
            actions.append(.stop(handle, attempt: attempt, on: workers.handle(worker)))
        } else if !flags.contains(.cancelledUnlessStarted) {
            tasks[handle.row].flags.insert(.cancelledUnlessStarted)
            if !flags.contains(.retracting) { retract(handle.row, from: worker, into: &actions) }
        }
    }

    /// The function may have been called, and the task may go on.
    @inline(never) mutating func noteRun(of task: TaskRow, isLost: Bool = false, into actions: inout [Action])
    {
        let row = tasks[task]
        guard isOpen(task), !row.isInternal, row.phase.ending == nil else { return }
        tasks[task].mayHaveRun = true
        // Other tasks have their dispatch in the store.
        if !row.mayHaveRun, row.flags.contains(.idempotent) {
            keep(.mayHaveRun(sessions[row.session].id, first: row.sequence, count: 1), .mark, into: &actions)
        }
        refuseCancellation(of: task, inDoubt: isLost, into: &actions)
    }

    mutating func refuseCancellation(of task: TaskRow, inDoubt: Bool, into actions: inout [Action]) {
        if inDoubt, sessions[tasks[task].session].ignoresDoubts { return }
        guard tasks[task].flags.remove(.cancelledUnlessStarted) != nil else { return }
        actions.append(.notifyStarted(tasks.handle(task)))
    }

    /// Nobody can tell which idempotent tasks of this session the previous scheduler has started.
    mutating func doubtRestored(of session: SessionRow, into actions: inout [Action]) {
        let count = sessions[session].restoredUpTo
        guard sessions[session].isOpen, sessions[session].unfinished > 0, count > 0 else { return }
        sessions[session].restoredUpTo = 0
        keep(.mayHaveRun(sessions[session].id, first: 1, count: count), .mark, into: &actions)
        markAsRun(session, first: 1, count: count, into: &actions)
    }

    mutating func markAsRun(_ session: SessionRow, first: UInt64, count: UInt64, into actions: inout [Action])
    {
        for task in tasks(of: sessions.handle(session), first: first, count: count)
        where tasks[task.row].flags.contains(.idempotent) && tasks[task.row].phase.ending == nil {
            tasks[task.row].mayHaveRun = true
            refuseCancellation(of: task.row, inDoubt: true, into: &actions)
        }
    }
}
