// Takes calls out of a pool before their tasks have ended: when their callers leave, when their deadlines
// pass, and when their actors do not start them.

import PoolCore
import TaskModel
import Wire

extension PoolDispatcher {
    /// The loop calls this while the pool has calls.
    func tend() {
        update { state, effects, now in
            state.tendsAt = .distantFuture
            if now >= state.firstDeadline { expire(&state, &effects, now) }
            for replica in state.queue.replicas { if case .unknown = replica.health { probe(replica) } }
            state.queue.noteMembers()
            let tasks = state.queue.tasks
            state.queue.core.look(now: now) { flight in
                tasks[flight.id].map { !$0.isFixed && !session.hasStarted($0.handle.entry.id) } ?? false
            }
            guard state.queue.isIdle else { return }
            state.queue.groups = []
            session.stopTending(self)
        }
    }

    private func expire(_ state: inout State, _ effects: inout Effects, _ now: Instant) {
        state.firstDeadline = .distantFuture
        for call in state.queue.openCalls where !call.isOver {
            // The scheduler counts from the moment at which it has got the task.
            let isSentAtOnce = call.task.map { $0.flight.sentAt - call.since < Limits.poolStartTime } ?? false
            let isLeftToScheduler = isSentAtOnce && call.kind.call.options.deadline != nil
            if now < call.deadline || isLeftToScheduler {
                state.firstDeadline = min(
                    state.firstDeadline, max(call.deadline, now + Limits.directReportDelay))
                continue
            }
            abandon(call, call.expiry(with: state.queue.problems), &state, &effects)
        }
    }

    /// Answers a call, and stops its task if no other call needs that.
    private func abandon(_ call: PooledCall, _ end: TaskEnd, _ state: inout State, _ effects: inout Effects) {
        let task = call.task
        finish(call, end, &state, &effects)
        if let task, task.calls.allSatisfy(\.isOver) {
            session.cancel(task.handle.entry.id, running: true)
        }
    }

    // MARK: Requests of callers

    /// - Parameter givesUp: whether to give up the tasks among its arguments too.
    func cancel(_ call: PooledCall, running: Bool, givesUp: Bool = false) {
        update { state, effects, _ in cancel(call, running: running, givesUp: givesUp, &state, &effects) }
    }

    func cancelAll(running: Bool) {
        update { state, effects, _ in
            // The session cancels the tasks.
            for call in state.queue.openCalls {
                if call.task == nil { cancel(call, running: running, givesUp: false, &state, &effects) }
                call.isCancelled = true
                call.isStopped = call.isStopped || running
            }
        }
    }

    private func cancel(
        _ call: PooledCall, running: Bool, givesUp: Bool, _ state: inout State, _ effects: inout Effects
    ) {
        if case .fetching = call.place { return }
        let words =
            call.task == nil ? "was cancelled while it waited in its pool" : "was cancelled on request"
        guard let task = call.task else {
            if givesUp { session.giveUp(dependencies: call.request?.dependencies ?? []) }
            return finish(call, call.end(.cancelled, .clientRequest, words), &state, &effects)
        }
        call.isCancelled = true
        call.isStopped = call.isStopped || running
        if task.calls.count > 1 {
            if running { abandon(call, call.end(.cancelled, .clientRequest, words), &state, &effects) }
        } else if givesUp {
            session.giveUp(task.handle.entry.id)
        } else {
            session.cancel(task.handle.entry.id, running: running)
        }
    }

    /// The session is over, and its actors with it.
    func fail(_ error: IsthmusError) {
        update { state, effects, _ in
            for call in state.queue.waiting { finish(call, .failed(error.notRun), &state, &effects) }
            for replica in state.queue.replicas { replica.health = .ended(error) }
            effects.change = state.change.take()
        }
    }
}

extension PoolTicket {
    /// The task that has the call now, or has ended it. In a pool without `serving`, that stays the same.
    var task: TaskID? {
        pool.update { state, effects, now in
            let fixed = pool.serving == nil ? pool.fix(call, &state, &effects, now) : nil
            return (fixed ?? call.task?.handle ?? call.lastTask)?.entry.id
        } ?? call.entry.end?.outcome.map(\.head.attempt.task).flatMap { $0 == call.entry.id ? nil : $0 }
    }

    /// A task that ends as the call does, to be the argument of another one.
    func dependency(of handle: TaskHandle) async throws -> TaskHandle {
        if pool.serving == nil, let task = pool.update({ pool.fix(call, &$0, &$1, $2) }) { return task }
        await pool.session.lendingSlot { await call.entry.ended() }
        try Task.checkCancellation()
        if let task = pool.state.withLock({ _ in call.lastTask }) { return task }
        guard let outcome = call.entry.end?.outcome else {
            if case .failed(let error)? = call.entry.end { throw error }
            throw CancellationError()
        }
        // A part of a batch is the value of no task yet.
        let value = try NeutralEncoding(payload: try outcome.neutralValue(of: call.entry))
        let identity = try CheckedCall(.python("isthmus_bridge.tasks.calls:put"), TaskOptions())
        return try pool.session.post(overdrawing: identity, value, isValue: true, lease: handle.lease)
    }
}
