package import SchedulerServer
package import TaskModel

/// What the control API needs from the cluster. `SchedulerControl` is the real implementation; the tests of
/// the API's texts and error codes use another one.
package protocol ControlledCluster: Sendable {
    /// The state of the cluster as numbers.
    func status() async throws(ControlError) -> ClusterStatus
    /// All nodes, workers before clients.
    func nodes() async throws(ControlError) -> [NodeStatus]
    /// A page of tasks, unfinished ones first.
    func tasks(
        _ filter: TaskFilter, limit: Int, after cursor: TaskCursor?
    ) async throws(ControlError) -> TaskPage
    /// The state of a task and the reason for it, as text.
    func explain(_ id: TaskID) async throws(ControlError) -> TaskExplanation
    /// The output of a task, if it is still kept.
    func output(of id: TaskID) async throws(ControlError) -> TaskOutput
    /// Cancels a task. Returns false if it had already ended.
    @discardableResult
    func cancel(_ id: TaskID) async throws(ControlError) -> Bool
    /// Drains a worker: it finishes its running tasks, then leaves.
    func drain(worker: SessionID) async throws(ControlError)
    /// The events of the cluster from now on.
    func events() async throws(ControlError) -> AsyncStream<ClusterEvent>
    /// A new caller of the services, which must be closed.
    func guest() async throws(ControlError) -> ServiceGuest
}

extension SchedulerControl: ControlledCluster {}
