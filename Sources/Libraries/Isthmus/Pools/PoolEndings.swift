// What becomes of the calls of a pool, and of its actor, when a task has ended.

import TaskModel
import Wire

extension PoolDispatcher {
    func ended(_ entry: TaskEntry, _ end: TaskEnd) {
        // The actor gets its next task before the value is split.
        let answered = update { state, effects, now -> PoolTask? in
            guard let task = state.queue.tasks.removeValue(forKey: ObjectIdentifier(entry)) else {
                return nil
            }
            let (replica, first) = (task.replica, task.calls[0].call)
            replica.load -= 1
            if first.isStream { replica.longTasks -= 1 }
            if task.isRecalled, end.outcome?.head.status == .cancelled { probe(replica) }
            examine(replica, after: end, of: entry, &state, &effects, now)
            let calls = task.calls.map(\.call).filter { !$0.isOver }
            guard let outcome = end.outcome, outcome.head.status == .value else {
                failed(task, calls, end, &state, &effects, now)
                return nil
            }
            replica.learn(from: task, first.kind, ran: outcome.ran, now: now)
            if first.kind.batchSize != nil {
                state.queue.expected.answered(callers: calls.count, ran: outcome.ran, now: now)
                state.queue.batchEnded(task, ran: outcome.ran, now: now)
            }
            if first.kind.batchSize != nil || first.isOfMap && outcome.isLeft {
                for call in calls { call.place = .fetching }
                return calls.isEmpty ? nil : task
            }
            if !first.isOfMap { first.lastTask = task.handle }
            finish(first, end, &state, &effects)
            return nil
        }
        guard let answered else { return }
        guard end.lacksValue else { return deliver(end, of: answered) }
        Task.detached { self.deliver(await answered.handle.value(), of: answered) }
    }

    /// Gives each call its part of the value.
    private func deliver(_ end: TaskEnd, of task: PoolTask) {
        let kind = task.calls[0].call.kind
        var ends = task.calls.map { _ in end }
        var isUnreadable = false
        if kind.batchSize != nil, let outcome = end.outcome, outcome.head.status == .value {
            do throws(IsthmusError) {
                let callers = task.calls.map { ($0.rows, $0.call.hasLists) }
                ends = try outcome.shares(of: task.handle.entry, kind.method, among: callers).map {
                    .outcome($0)
                }
            } catch {
                // A second failure is the one that was just caught, which the callers get.
                isUnreadable = (try? outcome.neutralValue(of: task.handle.entry)) == nil
                ends = task.calls.map { _ in
                    .outcome(outcome.failing(error.taskFailure?.detail ?? "\(error)"))
                }
            }
        }
        update { [ends, isUnreadable] state, effects, _ in
            // One result without a neutral form spoils the whole list.
            if isUnreadable, split(task, &state) { return }
            for (part, end) in zip(task.calls, ends) { finish(part.call, end, &state, &effects) }
        }
    }

    private func failed(
        _ task: PoolTask, _ calls: [PooledCall], _ end: TaskEnd, _ state: inout State,
        _ effects: inout Effects,
        _ now: Instant
    ) {
        func fail(_ call: PooledCall) {
            call.lastTask = task.handle
            finish(
                call, call.loss.map { task.replica.end == nil ? end : .outcome($0) } ?? end, &state, &effects)
        }
        guard let outcome = end.outcome else { return calls.forEach(fail) }
        let (status, reason) = (outcome.head.status, outcome.head.reason)
        let hasActorEnded = outcome.firstCause == task.replica.actor.id
        let isUnwanted = task.calls.allSatisfy { $0.call.isCancelled || $0.call.isOver }
        let wasNotRun = task.isRecalled && status == .cancelled || hasActorEnded && !outcome.mayHaveBegun
        if wasNotRun, !task.isFixed, !isUnwanted, state.queue.hasLivingMember {
            calls.filter(\.isCancelled).forEach(fail)
            return state.queue.prepend(calls.filter { !$0.isCancelled })
        }
        if status == .exception, reason != .dependencyFailed, reason != .initializerFailed,
            split(task, &state)
        {
            return
        }
        let repeats =
            task.calls[0].call.kind.call.options.isIdempotent && !task.handle.entry.options.isIdempotent
        guard repeats, status == .lost || hasActorEnded && outcome.mayHaveBegun else {
            return calls.forEach(fail)
        }
        for call in calls.reversed() {
            let isSuspect = outcome.mayBeCauseOfLoss || call.loss != nil
            if call.isCancelled || call.losses >= Limits.executorCrashesMax {
                fail(call)
                continue
            }
            // Neighbours in a batch are not to blame for what only one of them may have done.
            (call.loss, call.losses) = (outcome, call.losses + (task.calls.count > 1 && isSuspect ? 0 : 1))
            if isSuspect {
                call.place = .fetching
                send([call], to: task.replica, isSuspect: true, &state, &effects, now)
            } else {
                state.queue.prepend([call])
            }
        }
    }

    /// Lets the calls of a failed batch run again in smaller ones. Returns false if they have to fail.
    private func split(_ task: PoolTask, _ state: inout State) -> Bool {
        guard task.calls.count > 1, serving?.splitsFailedBatches == true else { return false }
        let calls = task.calls.map(\.call).filter { !$0.isOver }
        for call in calls { call.companyMax = (task.calls.count + 1) / 2 }
        state.queue.prepend(calls)
        return true
    }
}

extension TaskEnd {
    var outcome: ReceivedOutcome? { if case .outcome(let outcome) = self { outcome } else { nil } }
}

extension ReceivedOutcome {
    fileprivate var ran: Interval { .microseconds(Int64(head.ranMicroseconds)) }

    /// The id of the task that failed first, if this one has failed because of another.
    var firstCause: String? {
        guard head.reason == .dependencyFailed,
            let part = parts.first(where: { $0.kind == .exceptionSummary })
        else { return nil }
        // Without a readable summary, the call fails with its outcome, and is not sent to another actor.
        return (try? NeutralValue(viewing: part.bytes))?["task"]?.string
    }

    /// For a call of an actor that has ended.
    fileprivate var mayHaveBegun: Bool { code == .actorEndedDuringCall }

    /// False if the worker was lost, or somebody else has killed the executor.
    fileprivate var mayBeCauseOfLoss: Bool {
        head.reason == .memoryLimit || head.reason == .executorCrashed && code != .executorKilledFromOutside
    }

    /// The same task as one whose value cannot be read.
    fileprivate func failing(_ detail: String) -> ReceivedOutcome {
        var head = head
        (head.status, head.reason) = (.exception, .notSerializable)
        let output = parts.filter { $0.kind != .value }
        return ReceivedOutcome(head: head, backend: backend, detail: detail, parts: output, isLeft: false)
    }
}
