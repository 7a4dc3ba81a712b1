// Tasks that run inside the task that waits for them.
//
// A task that waits for others keeps its process, so its worker needs another process to use its slot. Many
// waiting tasks would take much memory, and starting processes takes longer than most tasks. Therefore, once
// as many tasks of a worker have released their slots as it has slots, it is *crowded*. Any further task that
// waits there keeps its slot, and runs what it waits for itself: first what the awaited task depends on, then
// the awaited task. So nested tasks are run depth first, and nothing else can delay the waiting task.
//
// The client inside the waiting task reports what it waits for, and repeats this from time to time until the
// wait is over. It runs one inner task at a time, and reports the outcome itself. An inner task is on no
// worker. It belongs to the session of the client that runs it, which ends with the process.

package import TaskModel

extension Scheduler {
    /// The task waits for `awaited`.
    /// - canRunInside: whether its client can run this task or its dependencies itself.
    mutating func blocked(
        _ caller: TaskHandle, _ attempt: UInt32, on awaited: TaskHandle, canRunInside: Bool, now: Instant,
        into actions: inout [Action]
    ) {
        let (handle, attempt) = waiter(caller, attempt)
        guard note(handle, attempt, awaits: awaited), let worker = tasks[handle.row].phase.holding?.worker
        else { return blocked(handle, attempt, into: &actions) }
        started(handle, attempt, workers.handle(worker), into: &actions)
        if shared.isInUse {
            breakCycle(of: handle.row, in: caller.row, awaiting: awaited.row, now: now, into: &actions)
        }
        guard isLive(awaited) else { return }
        let stuck = neverStarting(for: awaited.row, now: now)
        if stuck != .none {
            queues.remove(stuck, &tasks)
            conclude(stuck, .refused, .unservable, now: now, into: &actions)
            announce(now: now, into: &actions)
            return
        }
        // If an inner task has ended the process, it gets a process of its own next time.
        guard canRunInside, tasks[handle.row].crashes == 0, isCrowded(worker),
            !shared.isInUse || shared[handle.row].kind == .none
        else {
            return blocked(handle, attempt, into: &actions)
        }
        // This also helps a task that has released its slot: all other slots may be kept by tasks that
        // wait for it.
        switch step(towards: awaited.row, on: worker) {
        case .run(let task): run(task, inside: handle, on: worker, now: now, into: &actions)
        case .retract(let task, let holder): retract(task, from: holder, into: &actions)
        case .wait: break
        case .lendSlot: blocked(handle, attempt, into: &actions)
        }
    }

    /// Notes which task a running one waits for. Returns false if either of them is not what it was.
    private mutating func note(
        _ handle: TaskHandle, _ attempt: UInt32, awaits awaited: TaskHandle
    ) -> Bool {
        guard isLive(handle), isLive(awaited), tasks[handle.row].attempt == attempt,
            case .assigned(var holding) = tasks[handle.row].phase
        else { return false }
        holding.awaits = awaited.row
        tasks.update(.assigned(holding), handle.row)
        return true
    }

    /// Handles the end of an inner task, as reported by the client that ran it. The status `lost` means that
    /// it was not started.
    package mutating func finishInside(
        _ report: AttemptReport, now: Instant, into actions: inout [Action]
    ) -> Verdict {
        guard isLive(report.task), tasks[report.task.row].attempt == report.attempt,
            case .inside = tasks[report.task.row].phase
        else {
            counters.stale += 1
            return .stale
        }
        let task = report.task.row
        if report.status == .lost {
            // The wait was over before the client began with it, or the client is gone.
            noteRun(of: task, into: &actions)
            requeue(task, now: now)
            return .dropped
        }
        if report.allowsRetry, tasks[task].retriesLeft > 0 {
            noteRun(of: task, into: &actions)
            retry(task, after: report, now: now)
            return .dropped
        }
        let end = TaskEnd(
            status: report.status, reason: report.reason, codec: report.codec,
            ranMicroseconds: report.ranMicroseconds, valueBytes: report.valueBytes)
        self.end(task, end, now: now, into: &actions)
        announce(now: now, into: &actions)
        return .committed
    }

    // MARK: What to run

    /// What a waiting task can do to come closer to the end of its wait.
    private enum Step {
        case run(TaskRow)
        /// Ask for the task back from this worker, where it waits for a slot.
        case retract(TaskRow, WorkerRow)
        /// The task that is needed next is running, or its arguments are on their way.
        case wait
        /// The task that is needed next must run in a process of its own, or was not found.
        case lendSlot
    }

    private func step(towards awaited: TaskRow, on worker: WorkerRow) -> Step {
        var task = awaited
        for _ in 0..<Limits.innerTaskSearchMax {
            let row = tasks[task]
            // Its host may need a slot.
            if shared.isInUse, shared[task].kind != .none, row.phase.ending == nil { return .lendSlot }
            switch row.phase {
            case .ready:
                return !isSuspended(task) && canRunInside(row, on: worker) && missingValues(of: task).isEmpty
                    ? .run(task) : .lendSlot
            case .waiting, .following:
                let isUploading = stored.uploading.contains(task)
                task = nextMissing(row)
                if task == .none { return isUploading ? .wait : .lendSlot }
            case .assigned(let holding):
                // It has released its slot, because a task that it waits for needs one. There may be no free
                // slot, because the waiting task took its own back when it ran something inside.
                if row.flags.contains(.blocked) { return .lendSlot }
                let isWaiting = row.flags.isDisjoint(with: [.started, .retracting])
                let isFull = workers[holding.worker].held.count > workers[holding.worker].slots
                return isWaiting && isFull ? .retract(task, holding.worker) : .wait
            // A value that is missing needs a slot to be computed again.
            case .ended, .settled: return stored.rows[task]?.state ?? .present == .present ? .wait : .lendSlot
            case .recording, .inside: return .wait
            case .delayed, .vacant: return .lendSlot
            }
        }
        return .lendSlot
    }

    /// The dependency to continue with: a ready one, or else one that has not started, or else any that has
    /// no value.
    func nextMissing(_ row: TaskRecord) -> TaskRow {
        var (edge, left) = (row.producers, Limits.innerTaskSearchMax)
        var (waiting, other) = (TaskRow.none, TaskRow.none)
        while edge != .none, left > 0 {
            let producer = edges[edge].producer
            switch tasks[producer].phase {
            case .ready: return producer
            case .waiting: if waiting == .none { waiting = producer }
            case .ended, .settled: break
            case .vacant, .following, .delayed, .recording, .assigned, .inside: other = producer
            }
            left -= 1
            edge = edges[edge].nextOfConsumer
        }
        return waiting == .none ? other : waiting
    }

    private func canRunInside(_ row: TaskRecord, on worker: WorkerRow) -> Bool {
        row.flags.contains(.idempotent)
            && row.flags.isDisjoint(with: [.conversion, .needsNeutral, .hasDeadline])
            && row.crashes == 0 && !row.losses.isSuspect && demands.isPlain(row.requirement)
            && placement.canRun(row.requirement, ofGroup: placement.members[Int(worker)].group)
    }

    private mutating func run(
        _ task: TaskRow, inside parent: TaskHandle, on worker: WorkerRow, now: Instant,
        into actions: inout [Action]
    ) {
        queues.remove(task, &tasks)
        beginAttempt(task, into: &actions)
        tasks.enter(.inside(parent, since: now), task)
        if backends.isInUse { noteInner(task, on: worker) }
        let (handle, worker) = (tasks.handle(task), workers.handle(worker))
        var values: [TaskHandle] = []
        swap(&values, &scratch.supplied)
        dependencies(of: handle, into: &values)
        for value in values { actions.append(.supply(value, .withTask, to: worker)) }
        swap(&values, &scratch.supplied)
        actions.append(.runInside(handle, attempt: tasks[task].attempt, on: worker))
        actions.append(.notifyStarted(handle))
    }

    // MARK: Crowded workers

    /// Whether as many tasks of the worker have released their slots as may do so without need.
    func isCrowded(_ worker: WorkerRow) -> Bool {
        let row = workers[worker]
        return row.lent >= max(row.slots - row.lent, Limits.lentSlotsMin)
    }

    /// Whether the task should stay here until a slot is free, so that the task that waits for it can run it
    /// itself.
    func isKeptForParent(_ task: TaskRecord) -> Bool {
        workers.crowded > 0 && sessions[task.session].isNested
    }
}
