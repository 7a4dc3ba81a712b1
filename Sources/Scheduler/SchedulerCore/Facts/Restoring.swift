// Lets a new scheduler continue where the facts of the previous one end.
//
//     replay of each fact, with its payload ──▶ leadTaken ──▶ workers and clients reconnect
//
// `replay` only fills the tables. It queues no tasks, so a standby can do it while another scheduler leads.
// `resume` then decides what happens to the tasks that have not ended:
//   - Those that a worker may still have wait for it; see `Adoption.swift`.
//   - If no worker has them, idempotent tasks are queued again. Their attempts get higher numbers.
//   - Other tasks that may have started end as lost.
//   - Tasks that were to be stopped on a worker end as cancelled.
//   - Stored values are missing until a store says that it has them; see `Recomputation.swift`.
//   - Outcomes are kept until the client releases them, and delivered when the client asks for them.
// Run times of functions are not kept, nor how often a task failed, was returned or was lost, so a task has
// all its retries again.

import TaskModel

/// A record as the store returns it.
package struct StoredFact: Sendable {
    package var fact: Fact
    /// The dependencies of a submission.
    package var dependencies: [UInt64]
    /// How the value of an ended task is kept.
    package var storage: ValueStorage
    /// For a dispatch: no worker has the attempt, so only its number is used up.
    package var isUndone = false

    package init(_ fact: Fact, dependencies: [UInt64] = [], storage: ValueStorage = .outcome) {
        self.fact = fact
        self.dependencies = dependencies
        self.storage = storage
    }
}

extension Scheduler {
    /// Handles `Event.leadTaken`.
    @inline(never) mutating func resume(awaitsWorkers: Bool, now: Instant, into actions: inout [Action]) {
        precondition(log.keepsFacts, "only a scheduler that keeps facts can resume")
        keep(.restarted, .restarted, into: &actions)
        for session in sessions.rows.indices where sessions.rows[session].isOpen {
            sessions[SessionRow(session)].accepted = sessions.rows[session].watermark
            sessions[SessionRow(session)].restoredUpTo = sessions.rows[session].watermark
            // No worker knows of the tasks that have run inside others.
            if sessions.rows[session].isNested { doubtRestored(of: SessionRow(session), into: &actions) }
        }
        takeover.begin(awaitsWorkers: awaitsWorkers)
        skipAttemptNumbers()
        let waiting = waitingTasks().filter { pause(of: $0) == nil }
        unserved.restored = Set(waiting.map { tasks[$0].requirement })
        for row in tasks.rows.indices where stored.isInUse && stored.rows[TaskRow(row)] != nil {
            // Its value may have to be computed again, and converted.
            let requirement = tasks.rows[row].requirement
            unserved.restored.formUnion([requirement, demands.base(requirement)])
        }
        unserved.restoredUntil = now + settings.restoredGrace
        for task in waiting { countMissing(task, now: now) }
        for task in waiting where tasks[task].phase.name == .waiting {
            goOn(task, now: now, into: &actions)
            announce(now: now, into: &actions)
        }
    }

    /// In the order of their submission within each session. Rows are reused, so they have another order.
    func waitingTasks() -> [TaskRow] {
        var waiting: [TaskRow] = []
        for session in sessions.rows.indices where sessions.rows[session].isOpen {
            let first = waiting.count
            var task = sessions.rows[session].firstTask
            while task != .none {
                if tasks[task].phase.name == .waiting { waiting.append(task) }
                task = tasks[task].nextOfSession
            }
            waiting[first...].reverse()
        }
        return waiting
    }

    // MARK: Facts

    /// Replays the next fact of a store, on a new scheduler that no client or worker has joined yet. The
    /// refinement of its requirement must have been defined.
    ///
    /// Of the resulting actions, only `forget` concerns the new server. The others were for the peers of the
    /// previous one.
    package mutating func replay(_ stored: StoredFact, into actions: inout [Action]) {
        reuseRows()
        switch stored.fact {
        case .sessionOpened(let id, let incarnation, let tasksMax):
            _ = openSession(id, tasksMax: tasksMax, incarnation: incarnation)
        case .sessionClosed(let id):
            guard let session = sessions.find(id) else { return }
            startClosing(session)
            while !sessions.closing.isEmpty { dropClosed(into: &actions) }
        case .submitted(let submission):
            replay(submission, dependencies: stored.dependencies)
        case .dispatched(let id, let attempt):
            guard let task = unended(id) else { return }
            tasks[task].attempt = attempt
            // For other tasks, the fact only says which numbers are used up.
            if !tasks[task].flags.contains(.idempotent) { tasks[task].flags.insert(.started) }
            if stored.isUndone { tasks[task].flags.remove(.started) }
        case .cancelled(let id):
            guard let task = unended(id) else { return }
            tasks[task].flags.insert(.cancelled)
        case .ended(let end):
            replay(end, stored.storage, &actions)
        case .released(let id, let first, let count):
            guard let session = sessions.find(id) else { return }
            _ = release(session, first: first, count: count, into: &actions)
        case .mayHaveRun(let id, let first, let count):
            if let session = sessions.find(id) {
                markAsRun(session, first: first, count: count, into: &actions)
            }
        case .suspended(let id, let last):
            if let session = sessions.find(id) { sessions[session].suspendedUpTo = last }
        case .restarted:
            skipAttemptNumbers()
        }
    }

    private func unended(_ id: TaskID) -> TaskRow? {
        guard let task = task(id)?.row, tasks[task].phase.ending == nil else { return nil }
        return task
    }

    /// Sequence numbers that are missing belong to refused submissions.
    private mutating func replay(_ submission: Fact.Submission, dependencies: [UInt64]) {
        guard let session = sessions.find(submission.task.session) else { return }
        let (sequence, options) = (submission.task.sequence, submission.options)
        let task = makeTask(
            session, submission.function, submission.requirement, options, now: submission.at)
        tasks[task].sequence = sequence
        if options.isNested { sessions[session].isNested = true }
        if options.sharing != .none { share(task, options.sharing) }
        sequences.insert(task, at: sequence, in: &sessions[session].directory)
        sessions[session].watermark = sequence
        sessions[session].unfinished += 1
        if options.deadlineMilliseconds > 0 {
            setDeadline(task, at: submission.at + .milliseconds(Int64(options.deadlineMilliseconds)))
        }
        for dependency in dependencies.reversed() {
            let producer = sequences.row(dependency, in: sessions[session].directory)
            precondition(producer != .none, "a dependency is kept until what depends on it has ended")
            edges.add(from: producer, to: task, in: &tasks)
        }
    }

    private mutating func replay(_ end: Fact.End, _ storage: ValueStorage, _ actions: inout [Action]) {
        guard let task = unended(end.task) else { return }
        addStoredValue(of: task, storage)
        if stored.isInUse, stored.rows[task] != nil {
            markAbsent(task, into: &actions)
            reviewValues([task], into: &actions)
        }
        let ending = Ending(
            at: end.at, status: end.status, reason: end.reason, codec: end.codec,
            value: holdValue(of: task, TaskEnd(end)), cause: .none, causeGeneration: 0)
        tasks[task].attempt = end.attempt
        if end.attempt > 0 { tasks[task].mayHaveRun = true }
        tasks[task].flags.subtract(.ofAttempt)
        tasks.enter(.ended(ending), task)
        tasks.enter(.settled(ending), task)
        voidDeadline(task)
        sessions[tasks[task].session].unfinished -= 1
        dropEdges(task, into: &actions)
        forgetIfUnneeded(task, into: &actions)
    }

    // MARK: Continuing after a restart

    /// Attempts without a record had numbers below the next multiple of `Limits.attemptsPerEpoch`.
    private mutating func skipAttemptNumbers() {
        for row in tasks.rows.indices where tasks.rows[row].phase.name == .waiting {
            let task = TaskRow(row)
            if isNeverRepeated(task) { continue }
            tasks[task].attempt =
                (tasks[task].attempt / Limits.attemptsPerEpoch + 1) * Limits.attemptsPerEpoch
        }
    }

    private mutating func countMissing(_ task: TaskRow, now: Instant) {
        var missing: UInt32 = 0
        var edge = tasks[task].producers
        while edge != .none {
            if case .present = supply(of: edges[edge].producer, to: task, now: now) {} else { missing += 1 }
            edge = edges[edge].nextOfConsumer
        }
        tasks.update(.waiting(missing: missing), task)
    }

    private mutating func goOn(_ task: TaskRow, now: Instant, into actions: inout [Action]) {
        let flags = tasks[task].flags
        tasks[task].flags.subtract(.ofAttempt)
        var hasValues = false
        if case .waiting(missing: 0) = tasks[task].phase { hasValues = true }
        let mayHaveLeft = flags.contains(.idempotent) ? hasValues : flags.contains(.started)
        if flags.contains(.cancelled) {
            conclude(task, .cancelled, .clientRequest, now: now, into: &actions)
        } else if mayHaveLeft, hasValues, takeover.awaitsWorkers {
            pause(task, .forWorker)
        } else if mayHaveLeft {
            startAgain(task, now: now, into: &actions)
        } else if let cause = failedDependency(of: task) {
            fail(task, because: cause, now: now, into: &actions)
        } else if hasValues {
            resume(restored: task, now: now, into: &actions)
        }
    }

    private func failedDependency(of task: TaskRow) -> TaskRow? {
        var edge = tasks[task].producers
        while edge != .none {
            let producer = edges[edge].producer
            if let ending = tasks[producer].phase.ending, ending.status != .value { return producer }
            edge = edges[edge].nextOfConsumer
        }
        return nil
    }
}

extension TaskEnd {
    init(_ end: Fact.End) {
        self.init(status: end.status, reason: end.reason, codec: end.codec, valueBytes: end.valueBytes)
    }
}
