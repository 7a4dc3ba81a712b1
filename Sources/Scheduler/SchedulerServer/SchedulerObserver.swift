package import SchedulerCore
package import SessionTransport
package import TaskModel
package import Wire

/// Is told what happens in the turns of a scheduler. The simulator uses it to check guarantees; production
/// has no observer. It must not use the loop, which is in the middle of a turn.
package protocol SchedulerObserver: AnyObject {
    /// A session was accepted. Records for its peer are written to the link.
    func accepted(_ session: SessionID, _ link: OutgoingLink)
    /// The transport has ended the session of a peer.
    func lost(_ session: SessionID, _ departure: Departure)
    /// The scheduler gives up the session. That of a client which may still return is kept for a while.
    func closes(_ session: SessionID, _ departure: Departure)
    /// A session ends because its peer has sent something that cannot be read.
    func expels(_ session: SessionID, _ reason: String)
    /// This record is processed next.
    func takes(_ record: Record, of frame: ReceivedFrame, from session: SessionID)
    func submitted(_ task: TaskID, _ admission: Admission)
    /// A submission did not become a task, for a reason that the core does not know.
    func refused(_ task: TaskID)
    /// The core has judged the outcome that a worker reported.
    func finished(_ attempt: AttemptID, _ status: OutcomeStatus, _ verdict: Verdict)
    /// A worker has returned with this attempt of an earlier scheduler, and it goes on.
    func adopted(_ attempt: AttemptID, by worker: SessionID)
    /// The content of the last `Action.record`, if the store is durable.
    func records(_ fact: Fact)
    func absorbs(_ event: Event)
    /// - Parameter task: the task that the action concerns, if there is one.
    func performs(_ action: Action, on task: TaskID?)
}
