import TaskModel
import Wire

/// How a task ended, as seen by this client.
enum TaskEnd: Sendable {
    case outcome(ReceivedOutcome)
    /// There is no outcome and there will be none, because the session is over.
    indirect case failed(IsthmusError)
    /// The awaiting Swift task was cancelled. The cluster was asked to stop the task, but it may end in any
    /// way.
    case interrupted

    /// The task has a value, but the value was not sent with the outcome.
    var lacksValue: Bool { if case .outcome(let outcome) = self { outcome.isLeft } else { false } }
}

/// One submitted task. Its handles and the session share this object.
final class TaskEntry: Sendable {
    typealias Observer = @Sendable (TaskEntry, TaskEnd) -> Void

    fileprivate struct State {
        var end: TaskEnd?
        /// What callers that await the value get. It is the same as `end`, but stays nil until the value
        /// arrives.
        var value: TaskEnd?
        /// Whether the task ended with a value, and `value` says that it was lost afterwards.
        var isValueLost = false
        var waiters: [Waiter<TaskEnd>] = []
        var valueWaiters: [Waiter<TaskEnd>] = []
        var observers: [Observer] = []
    }

    let id: TaskID
    private let call: CheckedCall
    private let state = ClientMutex(State())

    init(id: TaskID, _ call: CheckedCall) { (self.id, self.call) = (id, call) }

    var function: TaskFunction { _read { yield call.function } }
    /// For errors. All calls of an actor have one function, which finds the method.
    var shownFunction: String {
        if case .call? = options.role, let name = options.name { name } else { function.description }
    }
    var options: TaskOptions { _read { yield call.options } }
    /// Whether it ends as a task of a batch does, instead of calling a function.
    var isAttached: Bool { call.isAttached }

    var end: TaskEnd? { state.withLock { $0.end } }

    /// The end with its value, or why there is none; nil until that is known.
    var value: TaskEnd? { state.withLock { $0.value } }

    /// Whether a caller is waiting for the value.
    var isValueAwaited: Bool {
        state.withLock { state in state.valueWaiters.contains { !$0.isGiven } }
    }

    /// Whether a caller is waiting for the value or for the end.
    var isAwaited: Bool {
        state.withLock { state in (state.waiters + state.valueWaiters).contains { !$0.isGiven } }
    }

    /// Records that the task has ended. Its value may arrive later.
    func finish(_ end: TaskEnd) {
        var observers: [Observer] = []
        let waiters = state.withLock { state -> [Waiter<TaskEnd>] in
            guard state.end == nil else { return [] }
            state.end = end
            swap(&observers, &state.observers)
            if state.waiters.isEmpty { return end.lacksValue ? [] : state.take(end) }
            defer { state.waiters = [] }
            return state.waiters + (end.lacksValue ? [] : state.take(end))
        }
        for observer in observers { observer(self, end) }
        for waiter in waiters { waiter.give(end) }
    }

    /// Calls `observer` at once if the task has ended, and otherwise on the thread that ends it.
    func whenEnded(_ observer: @escaping Observer) {
        let end = state.withLock { state in
            if state.end == nil { state.observers.append(observer) }
            return state.end
        }
        if let end { observer(self, end) }
    }

    /// Records the value of a task that ended without it, or the reason why the value cannot be had.
    func finishValue(_ value: TaskEnd) {
        let waiters = state.withLock { state -> [Waiter<TaskEnd>] in
            guard state.value == nil else { return [] }
            if case .outcome(let outcome) = value {
                state.end = value
                state.isValueLost = outcome.head.reason == .valueLost
            }
            return state.take(value)
        }
        for waiter in waiters { waiter.give(value) }
    }

    var isValueLost: Bool { state.withLock { $0.isValueLost } }

    /// Lets callers wait for a lost value again. Returns false if the value is not lost.
    func forgetLoss() -> Bool {
        state.withLock { state in
            guard state.isValueLost else { return false }
            state.isValueLost = false
            state.value = nil
            return true
        }
    }

    func wait(_ waiter: Waiter<TaskEnd>) {
        let end = state.withLock { state -> TaskEnd? in
            state.waiters.removeAll { $0.isGiven }
            if state.end == nil { state.waiters.append(waiter) }
            return state.end
        }
        if let end { waiter.give(end) }
    }

    func waitForValue(_ waiter: Waiter<TaskEnd>) {
        let value = state.withLock { state -> TaskEnd? in
            if state.value == nil {
                // Remove waiters whose Swift task was cancelled.
                state.valueWaiters.removeAll { $0.isGiven }
                state.valueWaiters.append(waiter)
            }
            return state.value
        }
        if let value { waiter.give(value) }
    }
}

extension TaskEntry.State {
    /// Stores the value, and returns the waiters that must be given it.
    fileprivate mutating func take(_ value: TaskEnd) -> [Waiter<TaskEnd>] {
        self.value = value
        defer { valueWaiters = [] }
        return valueWaiters
    }
}

/// A reference to a task's outcome. When the last handle of a task is gone, the outcome is released.
final class TaskHandle: Sendable {
    let entry: TaskEntry
    let session: ClientSession
    /// Keeps the session alive while the task may still be awaited.
    let lease: SessionLease
    /// Nil unless it stands for a call of a pool, whose entry is that of no task.
    let ticket: PoolTicket?
    /// Nil unless it stands for a task that is submitted later. Its entry is that of no task either.
    let deferred: DeferredTask?

    init(
        entry: TaskEntry, session: ClientSession, lease: SessionLease, ticket: PoolTicket? = nil,
        deferred: DeferredTask? = nil
    ) {
        self.ticket = ticket
        self.deferred = deferred
        self.entry = entry
        self.session = session
        self.lease = lease
    }

    deinit {
        guard ticket == nil, deferred == nil else { return }
        outsideLocks { [session, id = entry.id] in session.abandon(id) }
    }

    /// The id of its task; nil while a call of a pool or a deferred task has none.
    var task: TaskID? {
        if let deferred { return deferred.task?.entry.id }
        return if let ticket { ticket.task } else { entry.id }
    }

    /// The handle that stands for this one as an argument.
    nonisolated(nonsending) func dependency() async throws -> TaskHandle {
        if let deferred { return try await deferred.dependency() }
        guard let ticket else { return self }
        return try await ticket.dependency(of: self)
    }

    func cancel(running: Bool) {
        if let deferred { return deferred.cancel(running: running) }
        guard let ticket else { return session.cancel(entry.id, running: running) }
        ticket.pool.cancel(ticket.call, running: running)
    }

    /// Stops the task because its reader has left.
    func stopReading() {
        guard let ticket else { return session.stopReading(entry.id) }
        ticket.pool.cancel(ticket.call, running: true, givesUp: Task.isCancelled)
    }

    /// Suspends until the task has ended.
    func end() async -> TaskEnd {
        _ = await directValue()
        if let end = entry.end { return end }
        let waiter = Waiter<TaskEnd>()
        return await withTaskCancellationHandler {
            entry.wait(waiter)
            return await session.lendingSlot { await waiter.value }
        } onCancel: {
            interrupt(waiter)
        }
    }

    /// Suspends until the task has ended and its value has arrived. Requests the value if it is large.
    nonisolated(nonsending) func value() async -> TaskEnd {
        if let value = await directValue() { return value }
        if ticket == nil, deferred == nil { return await valueFromScheduler() }
        let end = await end()
        guard end.lacksValue else { return end }
        let task = deferred?.task ?? ticket?.pool.state.withLock { _ in ticket?.call.lastTask }
        return await task?.valueFromScheduler() ?? end
    }

    /// The end of a direct call whose answer comes within a moment; otherwise nil.
    nonisolated(nonsending) func directValue() async -> TaskEnd? {
        if let ticket {
            guard let task = await ticket.taskToRead(), await session.awaitDirectAnswer(to: task) != nil
            else {
                return nil
            }
            return entry.value
        }
        guard case .call = entry.options.role else { return nil }
        return await session.awaitDirectAnswer(to: entry.id).map { .outcome($0) }
    }

    private func valueFromScheduler() async -> TaskEnd {
        if entry.end == nil { await session.readLoneOutcome(of: entry) }
        if entry.isValueLost { session.expectAgain(entry) }
        if let value = entry.value { return value }
        let waiter = Waiter<TaskEnd>()
        return await withTaskCancellationHandler {
            entry.waitForValue(waiter)
            // Only after the waiter is registered: if an outcome arrives without its value in between, the
            // session sees the waiter and requests the value.
            session.want(entry.id)
            return await session.lendingSlot { await waiter.value }
        } onCancel: {
            interrupt(waiter)
        }
    }

    /// The awaiting Swift task was cancelled, so the task is cancelled too, unless another one waits. A task
    /// of a batch goes on, because it is meant to outlive those who wait for it.
    private func interrupt(_ waiter: Waiter<TaskEnd>) {
        // Before the cancel request is sent, so that the cluster's answer cannot arrive first.
        waiter.give(.interrupted)
        if entry.isAttached || session.isDetached || entry.isAwaited { return }
        if let deferred { return deferred.cancel(running: true) }
        guard let ticket else { return session.giveUp(entry.id) }
        ticket.pool.cancel(ticket.call, running: true, givesUp: true)
    }
}
