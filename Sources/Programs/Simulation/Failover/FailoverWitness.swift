import SchedulerServer
import TaskModel
import Wire

/// Is told what the schedulers, the store and the workers do. The world of services has the same nodes, and a
/// witness of its own.
protocol FailoverWitness: SchedulerObserver {
    /// What the stored entries amount to.
    var state: StoredState { get }

    func begins(_ epoch: UInt64)
    func stored(_ entry: StoredEntry)
    /// The store still has the commits that it replaces.
    func stored(snapshot: [[UInt8]])
    func sends(_ received: LineRecord, to session: SessionID, epoch: UInt64) throws
    /// A worker has got an attempt with this argument.
    func isRight(_ argument: UInt64?, for attempt: AttemptID, on worker: ReturningWorker) -> Bool
    /// Returns the value of this run; nil if it raises an exception.
    func starts(_ head: Wire.Assignment, inputs: [UInt64]) -> UInt64?
}

extension FailoverAuditor: FailoverWitness {
    func isRight(_ argument: UInt64?, for attempt: AttemptID, on worker: ReturningWorker) -> Bool {
        argument == tasks[attempt.task]?.label
    }
}
