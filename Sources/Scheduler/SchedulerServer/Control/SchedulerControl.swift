import Services
import SessionTransport
package import TaskModel

/// The requests that operators can make to a running scheduler, from any thread or Swift task. Each request
/// goes through the loop's bounded mailbox, and is answered in the turn that takes it. Requests wait until
/// the loop runs. After it has ended, they fail with `stopped`.
package struct SchedulerControl: Sendable {
    let mailbox: Mailbox<ControlRequest>

    /// The state of the cluster in numbers.
    package func status() async throws(ControlError) -> ClusterStatus { try await sample().status }

    /// Workers first, then clients, each in the order of their rows.
    package func nodes() async throws(ControlError) -> [NodeStatus] {
        try await ask { desk in .success(desk.inspector.nodes()) }
    }

    /// One page of tasks: first the unfinished ones, then those that have ended, newest first.
    /// - Parameter limit: the maximum number of tasks, which is itself limited by `Limits.controlPageMax`.
    package func tasks(
        _ filter: TaskFilter, limit: Int, after cursor: TaskCursor?
    ) async throws(ControlError) -> TaskPage {
        try await ask { desk in .success(desk.inspector.page(filter, limit: limit, after: cursor)) }
    }

    package func task(_ id: TaskID) async throws(ControlError) -> TaskSummary {
        try await ask { desk in
            desk.inspector.summary(of: id).map(Result.success) ?? .failure(.unknownTask(id))
        }
    }

    /// Explains in words what the task is doing, or what it is waiting for.
    package func explain(_ id: TaskID) async throws(ControlError) -> TaskExplanation {
        try await ask { desk in
            desk.explainer.explanation(of: id).map(Result.success) ?? .failure(.unknownTask(id))
        }
    }

    /// The captured output of the task, as far as it is still kept. Values are not included, because only
    /// the client that owns them unpickles them.
    package func output(of id: TaskID) async throws(ControlError) -> TaskOutput {
        try await ask { desk in
            desk.inspector.output(of: id).map(Result.success) ?? .failure(.unknownTask(id))
        }
    }

    /// Cancels the task, and stops it if it is running. Returns false if it had already ended.
    @discardableResult
    package func cancel(_ id: TaskID) async throws(ControlError) -> Bool {
        try await ask { desk in desk.inspector.cancel(id).map(Result.success) ?? .failure(.unknownTask(id)) }
    }

    /// Tells the worker to return the attempts that have not started, finish the others, and leave.
    package func drain(worker: SessionID) async throws(ControlError) {
        try await ask { desk in desk.inspector.drain(worker) }
    }

    /// Ends the effect of `SchedulerConfiguration.holdsJobs`.
    package func releaseJobs() async throws(ControlError) {
        try await ask { .success($0.hosting.services.stoppable?.holdJobs(false) ?? ()) }
    }

    /// All events from now on. The stream buffers at most `Limits.controlEventsMax` events for a slow
    /// reader. After that, the oldest are dropped, and `number` shows the gap. It ends when the scheduler
    /// stops.
    package func events() async throws(ControlError) -> AsyncStream<ClusterEvent> {
        try await ask { desk in
            desk.telemetry.addWatcher().map(Result.success)
                ?? .failure(.tooManyWatchers(limit: Limits.controlWatchersMax))
        }
    }

    /// Only the leader knows what tasks and workers do, and only it may change them.
    func ask<Answer: Sendable>(
        _ question: @escaping @Sendable (ControlDesk) -> Result<Answer, ControlError>
    ) async throws(ControlError) -> Answer {
        try await askAnyRole { desk in desk.leadership.isLeader ? question(desk) : .failure(.standby)
        }
    }

    func askAnyRole<Answer: Sendable>(
        _ question: @escaping @Sendable (ControlDesk) -> Result<Answer, ControlError>
    ) async throws(ControlError) -> Answer {
        let result: Result<Answer, ControlError> = await withCheckedContinuation { continuation in
            let request = ControlRequest(
                answer: { desk in continuation.resume(returning: question(desk)) },
                abandon: { continuation.resume(returning: .failure(.stopped)) })
            do throws(MailboxError) {
                try mailbox.post(request)
            } catch {
                switch error {
                case .full: continuation.resume(returning: .failure(.busy))
                case .closed: continuation.resume(returning: .failure(.stopped))
                }
            }
        }
        return try result.get()
    }
}
