import TaskModel
import Wire

/// A task with an argument that the scheduler does not know yet, such as the answer of a pool with `serving`.
/// The client submits it when these arguments have come, so that `submit` need not wait for them.
final class DeferredTask: Sendable {
    private enum Stage {
        case waiting(Task<Void, Never>?)
        case submitted(TaskHandle)
        case over
    }

    /// What its callers wait for. It ends as the submitted task does.
    let entry: TaskEntry
    private let stage = ClientMutex(Stage.waiting(nil))
    /// Resolved when it has been submitted, or has ended without that.
    private let settled = Promise<Void>()

    private init(_ call: CheckedCall) { entry = TaskEntry(id: .placeholder(), call) }

    /// Nil until it has been submitted.
    var task: TaskHandle? { stage.withLock { if case .submitted(let task) = $0 { task } else { nil } } }

    /// Suspends only if there is no credit for the task.
    nonisolated(nonsending) static func start(
        _ call: CheckedCall, _ arguments: EncodedCall, lease: SessionLease
    ) async throws -> TaskHandle {
        let session = lease.session
        let (envelope, bytes) = try await session.admit(poolCall: call, arguments.encoding, [])
        let deferred = DeferredTask(call)
        session.remember(deferred)
        let waiting = Task.detached {
            do {
                let dependencies = try await arguments.tasks()
                try deferred.submit {
                    try session.post(
                        overdrawing: call, arguments.encoding, after: envelope, dependencies, lease: lease)
                }
            } catch {
                deferred.end(.failed(.unsent(call, after: error)))
            }
            session.forget(deferred)
            session.poolCallEnded(bytes: bytes)
        }
        deferred.stage.withLock { if case .waiting = $0 { $0 = .waiting(waiting) } }
        if let deadline = call.options.deadline { deferred.expire(after: deadline, arguments) }
        return TaskHandle(entry: deferred.entry, session: session, lease: lease, deferred: deferred)
    }

    private func submit(_ post: () throws -> TaskHandle) throws {
        let task = try stage.withLock { stage -> TaskHandle? in
            guard case .waiting = stage else { return nil }
            let task = try post()
            stage = .submitted(task)
            return task
        }
        task?.entry.whenEnded { [entry] _, end in entry.finish(end) }
        settled.resolve(.success(()))
    }

    /// Does nothing once the task has been submitted.
    private func end(_ end: TaskEnd) {
        let before = stage.withLock { stage in
            let before = stage
            if case .waiting = before { stage = .over }
            return before
        }
        guard case .waiting(let waiting) = before else { return }
        waiting?.cancel()
        entry.finish(end)
        settled.resolve(.success(()))
    }

    func cancel(running: Bool) {
        end(ownEnd(.cancelled, .clientRequest, "it was waiting for the answer of a pool"))
        task?.cancel(running: running)
    }

    /// The scheduler counts a deadline only from the moment at which it has got the task.
    private func expire(after deadline: Duration, _ arguments: EncodedCall) {
        let pools = arguments.dependencies.compactMap {
            if case .task(let handle) = $0 { handle.ticket?.pool } else { nil }
        }
        let timer = Task.detached { [self] in
            guard (try? await Task.sleep(for: deadline)) != nil else { return }
            let problems = Set(pools.flatMap { pool in pool.state.withLock { $0.queue.problems } }).sorted()
            let words = (["it had to wait for the answer of a pool"] + problems).joined(separator: "; ")
            let expired = ownEnd(.timedOut, .deadlineExceeded, words)
            end(expired)
            entry.finish(expired)
            task?.cancel(running: true)
        }
        entry.whenEnded { _, _ in timer.cancel() }
    }

    /// An end that the client has decided.
    private func ownEnd(_ status: OutcomeStatus, _ reason: OutcomeReason, _ detail: String) -> TaskEnd {
        let attempt = AttemptID(task: task?.entry.id ?? entry.id, number: 0)
        let head = OutcomeHead(
            attempt: attempt, status: status, reason: reason, parts: 0, worker: SessionID(0))
        return .outcome(ReceivedOutcome(head: head, backend: "", detail: detail, parts: [], isLeft: false))
    }

    /// The submitted task, to be the argument of another one. Throws why there is none.
    func dependency() async throws -> TaskHandle {
        if let task { return task }
        await settled.wait()
        if let task { return task }
        if case .failed(let error)? = entry.end { throw error }
        throw entry.end?.outcome?.error(of: entry) ?? CancellationError()
    }
}

extension EncodedCall {
    /// Whether `tasks()` would wait for a pool, or throw the error of a pool's call. The copy of a Python
    /// object has to be made at once, so a call that contains one is never deferred.
    var waitsForPool: Bool {
        var waits = false
        for dependency in dependencies {
            guard case .task(let handle) = dependency else { return false }
            if let deferred = handle.deferred, deferred.task == nil { waits = true }
            if handle.ticket?.pool.serving != nil, handle.entry.end?.outcome?.head.status != .value {
                waits = true
            }
        }
        return waits
    }
}

extension IsthmusError {
    /// The error of a call whose arguments have failed before it was sent.
    static func unsent(_ call: CheckedCall, after error: any Error) -> IsthmusError {
        guard var cause = error as? IsthmusError else { return .closed }
        guard cause.taskFailure != nil else { return cause }
        if case .dependencyFailed(_, let first) = cause { cause = first }
        let failure = TaskFailure(
            task: "", function: call.options.name ?? call.function.description, attempt: 0, worker: "",
            detail: "\(cause)", output: "")
        return .dependencyFailed(failure, cause: cause)
    }
}
