// What becomes of the calls of a pool, and of its actor, when a task has ended.

import PoolCore
import TaskModel
import Wire

extension PoolDispatcher {
    func ended(flight: Int, _ entry: TaskEntry, _ end: TaskEnd) {
        // The actor gets its next task before the value is split.
        let answered = update { state, effects, now -> PoolTask? in
            guard let task = state.queue.tasks.removeValue(forKey: flight) else { return nil }
            let (replica, first) = (task.replica, task.calls[0])
            replica.load -= 1
            if first.isStream { replica.longTasks -= 1 }
            if task.isRecalled, end.outcome?.head.status == .cancelled { probe(replica) }
            examine(replica, after: end, of: entry, &state, &effects, now)
            if let outcome = end.outcome, outcome.hasRun {
                state.queue.ended(task, ran: outcome.ran, isLocal: session.isLocal, now: now)
            } else {
                state.queue.core.drop(task.flight)
            }
            guard let outcome = end.outcome, outcome.head.status == .value else {
                failed(task, end, &state, &effects, now)
                return nil
            }
            let calls = task.calls.filter { !$0.isOver }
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
        let kind = task.calls[0].kind
        var ends = task.calls.map { _ in end }
        var isUnreadable = false
        if kind.batchSize != nil, let outcome = end.outcome, outcome.head.status == .value {
            do throws(IsthmusError) {
                let callers = zip(task.flight.calls, task.calls).map { ($0.rows, $1.hasLists) }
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
        update { [ends, isUnreadable] state, effects, now in
            // One result without a neutral form spoils the whole list.
            if isUnreadable, tryAgain(task, after: .raised, &state, &effects, now) { return }
            for (call, end) in zip(task.calls, ends) { finish(call, end, &state, &effects) }
        }
    }

    private func failed(
        _ task: PoolTask, _ end: TaskEnd, _ state: inout State, _ effects: inout Effects, _ now: Instant
    ) {
        let setback = end.outcome.flatMap { $0.setback(of: task) }
        let hasDied = setback == .lost || setback == .crashed
        // The scheduler does not say why an actor has not begun a call in time.
        let hasExpired =
            end.outcome?.head.reason == .deadlineExceeded && end.outcome?.head.attempt.number == 0
        let problems = hasExpired ? state.queue.problems : []
        func fail(_ call: PooledCall) {
            guard !call.isOver else { return }
            call.lastTask = task.handle
            if !problems.isEmpty { return finish(call, call.expiry(with: problems), &state, &effects) }
            // The crash that has ended the actor says more than its end.
            let loss = setback == .unserved ? call.loss : nil
            finish(call, loss.map { .outcome($0) } ?? end, &state, &effects)
        }
        // A request to cancel a call unless it has begun is void once it has.
        for call in task.calls where call.isCancelled {
            call.isCancelled = call.isStopped || setback == .recalled || setback == .unserved
            if call.isCancelled { fail(call) }
        }
        if let setback, !task.isFixed {
            for call in task.calls where hasDied && !call.isOver { call.loss = end.outcome }
            if tryAgain(task, after: setback, &state, &effects, now) { return }
        }
        task.calls.forEach(fail)
    }

    /// Gives the unanswered calls of a task another one. Returns false if they have to fail.
    private func tryAgain(
        _ task: PoolTask, after setback: Setback, _ state: inout State, _ effects: inout Effects,
        _ now: Instant
    ) -> Bool {
        state.queue.noteMembers()
        guard state.queue.core.repeats(task.flight, after: setback) else { return false }
        for call in task.calls where !call.isOver { state.queue.keep(call, as: .queued) }
        let wanted = Set(task.calls.filter(\.isQueued).map(\.id))
        for flight in state.queue.core.again(task.flight, after: setback, now: now, isWanted: wanted.contains)
        {
            send(flight, &state, &effects)
        }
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

    /// Whether the method has returned or raised.
    fileprivate var hasRun: Bool {
        head.status == .value || head.status == .exception && head.reason != .dependencyFailed
    }

    /// Nil if another task would not help.
    fileprivate func setback(of task: PoolTask) -> Setback? {
        if task.isRecalled, head.status == .cancelled { return .recalled }
        if firstCause == task.replica.actor.id { return code == .actorEndedDuringCall ? .lost : .unserved }
        if hasRun { return head.reason == .initializerFailed ? nil : .raised }
        guard head.status == .lost else { return nil }
        let hasCrashed = head.reason == .executorCrashed && code != .executorKilledFromOutside
        return hasCrashed || head.reason == .memoryLimit ? .crashed : .lost
    }

    /// The same task as one whose value cannot be read.
    fileprivate func failing(_ detail: String) -> ReceivedOutcome {
        var head = head
        (head.status, head.reason) = (.exception, .notSerializable)
        let output = parts.filter { $0.kind != .value }
        return ReceivedOutcome(head: head, backend: backend, detail: detail, parts: output, isLeft: false)
    }
}
