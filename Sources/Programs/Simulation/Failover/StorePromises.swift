// The promises about what is stored. A task is submitted and ended at most once. Its outcome has a reason,
// and was computed from the stored values of its dependencies. A result is only dropped when nobody is owed
// it. A worker keeps an outcome until it is stored.

import TaskModel
import Wire

extension FailoverAuditor {
    func stored(_ entry: StoredEntry) {
        let content = entry.content
        guard let client = clients[entry.session] else { return storedWithoutSession(entry) }
        world.expect(client.isDurable, "the store has a session without durability")
        func task(at offset: Int, plus: UInt64 = 0) -> FailoverTask? {
            tasks[TaskID(session: entry.session, sequence: content.number(at: offset) + plus)]
        }
        switch entry.kind {
        case .sessionOpened: client.isStored = true
        case .sessionClosed: closed(client)
        case .submitted: submitted(task(at: 8 + Wire.Record.headerBytes))
        case .submittedAndEnded: submitted(task(at: 0))
        case .dispatched: if let task = task(at: 0) { task.isDispatchStored = true }
        case .ended, .endedWithObject:
            let end = FailoverTask.End(content[entry.outcomeStart...])
            guard let task = tasks[end.task] else {
                return world.expect(false, "an unknown task ends", end.task)
            }
            world.expect(task.end == nil, "a task has two outcomes in the store", task.id)
            task.endedIn = world.redis.epoch
            ended(task, end)
        case .released:
            for offset in 0..<content.number(at: 8) {
                if let task = task(at: 0, plus: offset) { released(task) }
            }
        case .fetched: if let task = task(at: 0) { task.retainedAt = task.retainedAt ?? world.now }
        case .submittedByJob: world.count(failover: .submittedByJob)
        case .clientLeft: world.note("the store has that client \(client.session) has left")
        case .clientReturned: world.count(failover: .takenFromBatch)
        case .defined, .cancelled, .watermark, .restarted, .snapshot, .workerJoined, .workerLeft, .service,
            .undispatched, .mayHaveRun, .suspended, .knowsAllWorkers, .droppedResults, .keyAdmitted:
            return
        }
    }

    /// A worker was told that it need not repeat this outcome.
    func forgets(_ end: FailoverTask.End) {
        // A new leader ignores it, because only the previous one knew why it had the attempt stopped.
        guard end.status != .cancelled, end.status != .lost, tasks[end.task] != nil,
            let stored = state[end.task]
        else { return }
        world.expect(stored.end != nil, "a worker is told to forget an outcome that is not stored", end.task)
    }

    private func storedWithoutSession(_ entry: StoredEntry) {
        switch entry.kind {
        case .restarted:
            storedEpoch = entry.content.number(at: 0)
            world.expect(storedEpoch == world.redis.epoch, "a leader records the wrong epoch")
        case .workerJoined, .workerLeft, .knowsAllWorkers, .droppedResults, .keyAdmitted: return
        case _:
            world.expect(
                world.workload(of: entry.session) != nil, "the store has an entry of an unknown session")
        }
    }

    private func submitted(_ task: FailoverTask?) {
        guard let task else { return world.expect(false, "the store has a task that nobody has submitted") }
        world.note("the store has the submission of \(task.id)")
        world.expect(task.submittedIn == nil, "a task is stored twice", task.id)
        task.submittedIn = world.redis.epoch
        if let job = task.client.job { task.hasLivingJob = state[job.id].map { $0.end == nil } ?? false }
    }

    private func released(_ task: FailoverTask) {
        world.note("the store has the release of \(task.id)")
        task.isReleaseStored = true
        let client = task.client
        if client.batch == nil, task.isReleased { return }
        if client.job != nil, task.end != nil { return }
        // An attached task is no part of its client's batch.
        if task.original != nil, task.isReleased || client.saidGoodbye || client.wasLost { return }
        world.count(failover: .retentionEnded)
        world.expect(
            task.retainedAt != nil && task.end != nil, "a result is dropped without retention", task.id)
        let isRead = client.kind == .named && (task.isReleased || client.saidGoodbye)
        world.expect(
            client.batch == nil || task.isFetched || isRead, "a result is dropped before it was fetched",
            task.id)
    }

    private func closed(_ client: DurableClient) {
        world.note("the store has the end of session \(client.session)")
        client.isStored = false
        if client.job != nil {
            let dropped = client.tasks.first { $0.submittedIn != nil && $0.end == nil && $0.mustRun }
            return world.expect(dropped == nil, "an accepted task of a job is dropped", dropped?.id)
        }
        let kept = client.tasks.first { $0.submittedIn != nil && !$0.isReleaseStored }
        if kept != nil, client.mayBeForgotten { return world.count(failover: .batchForgotten) }
        world.expect(
            kept == nil || client.batch == nil && client.saidGoodbye, "a session is dropped with its tasks",
            kept?.id)
    }

    /// The outcome of the task is final.
    func ended(_ task: FailoverTask, _ end: FailoverTask.End) {
        world.note("\(task.id) has ended: \(end.status) \(end.reason) \(end.value ?? 0)")
        task.end = end
        if let original = task.original { return judge(end, attachedTo: original) }
        // Without a store, only the outcomes that were sent are known.
        let isPartial = !task.client.isDurable
        let hasReason: Bool
        switch (end.status, end.reason) {
        case (.value, _):
            let run = end.value.flatMap { runs[$0] }
            hasReason = run?.task === task
            if task.client.job != nil, task.client.hasLeft { world.count(failover: .jobOutlived) }
            world.expect(
                zip(task.inputs, run?.inputs ?? []).allSatisfy { input, value in
                    input.end?.value == value || isPartial && input.end == nil
                }, "an outcome was computed from other values than the recorded ones", task.id)
        case (_, .dependencyFailed):
            hasReason = task.inputs.contains { $0.end == nil ? isPartial : $0.end?.status != .value }
        case (.exception, _): hasReason = task.raises
        case (.cancelled, _):
            world.count(failover: .cancelled)
            hasReason = task.mayBeCancelled || task.client.job != nil && !task.mustRun
            if !task.mayBeStopped, task.client.job == nil { promiseNoStart(of: task) }
        case (.lost, .clientRequest):
            hasReason = task.mayBeCancelled && (world.options.faults != .none || !task.assignments.isEmpty)
        case (.lost, .notIdempotent):
            world.count(failover: .lostNotIdempotent)
            hasReason = !task.isIdempotent && world.options.faults != .none
        case (.lost, .executorCrashed), (.lost, .workerLost):
            hasReason = world.options.faults != .none && (!task.isIdempotent || task.assignments.count > 1)
        case _: hasReason = false
        }
        world.expect(hasReason, "a task ends as \(end.status), \(end.reason), without a reason", task.id)
    }

    /// Somebody is told that the task has not begun and never will.
    func promiseNoStart(of task: FailoverTask) {
        world.expect(task.starts == 0, "a task is cancelled before it began, and has run", task.id)
        if task.isIdempotent, task.submittedIn ?? .max < world.redis.epoch {
            world.count(failover: .restoredCancelled)
        }
        task.mustNotStart = true
    }

    private func judge(_ end: FailoverTask.End, attachedTo original: FailoverTask) {
        let owner = original.client
        if end.status == .cancelled, tasks[end.task]?.mayBeCancelled == true { return }
        if let recorded = original.end, (recorded.status, recorded.value) == (end.status, end.value) {
            return world.count(failover: .attached)
        }
        let mayBeGone =
            original.isReleaseStored || owner.mayBeForgotten || original.submittedIn == nil
            || original.original != nil && (original.isReleased || owner.hasLeft)
        world.expect(
            end.status == .lost && mayBeGone || !owner.isDurable && original.end == nil,
            "an attached task ends otherwise than its original", end.task)
    }
}
