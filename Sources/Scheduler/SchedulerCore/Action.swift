// The actions that the core asks its server to perform. Each case has a single effect.
//
// The server must run the actions in the order in which they were appended. That ensures the following:
//   - `record(n)` precedes every `accept`, `deliver` or `assign` that depends on it. These are only appended
//     after the core has absorbed `recorded(upTo:)` with at least n. A server with a memory store absorbs
//     that in the same turn and runs the resulting actions.
//   - The dispatch of a task that is not idempotent is recorded before its `assign` is sent.
//   - The `conclude` of a task precedes its `record(.ended)`, and follows the outcome of its `cause`.
//   - `forget` is the last action for a task. Afterwards, the index of its handle may refer to another task.
//   - A worker's `forgetSession` precedes any later `assign` to it.
//   - The `supply` actions of an `assign` or `runInside` immediately precede it.
//   - The `dropValue` of a task precedes its `forget`, and follows every `assign` that needs the value on
//     that worker. There is no `dropValue` after a `forgetSession`, which includes the values of the
//     session.

package import TaskModel

/// An effect that the server must carry out.
package enum Action: Sendable, BitwiseCopyable {
    /// Write `fact(number)` to the store, with the payload that belongs to the entry. Write the facts in the
    /// order of their numbers, which have no gaps, and several at once if convenient. Then absorb
    /// `recorded(upTo:)`.
    case record(UInt64, Entry)
    /// Tell the client that all tasks up to this sequence number are accepted.
    case accept(SessionHandle, upTo: UInt64)
    /// The next `assign` needs the value of this task. There is one such action per value, in order.
    case supply(TaskHandle, ValueRoute, to: WorkerHandle)
    /// Send the attempt to the worker, with its arguments and the values that were supplied.
    /// - rank: its place among the attempts that wait for the executors of the worker; a larger rank goes
    ///   first. See `Scheduler.rank`.
    /// - isCounted: whether it needs resources that a free slot does not guarantee.
    case assign(TaskHandle, attempt: UInt32, to: WorkerHandle, rank: Int8, isCounted: Bool)
    /// Send the attempt to the client of its own session, with its arguments and the values that were
    /// supplied. This client is in a process of the worker, and runs the attempt inside the task that waits
    /// for it.
    case runInside(TaskHandle, attempt: UInt32, on: WorkerHandle)
    /// Ask the worker to return the attempt if it has not started.
    case retract(TaskHandle, attempt: UInt32, from: WorkerHandle)
    /// Ask the worker to stop the attempt, whether it is running or not. It answers with an outcome, or
    /// returns the attempt.
    case stop(TaskHandle, attempt: UInt32, on: WorkerHandle)
    /// The running attempt waits for other tasks: ask the worker to let it continue outside of its slot, so
    /// that the slot can be used by others.
    case freeSlot(of: TaskHandle, attempt: UInt32, on: WorkerHandle)
    /// Create an outcome for the task, because no worker's outcome describes its end. If there is a `cause`,
    /// which is a dependency that failed, copy the payload and the detail of that task's outcome. The
    /// arguments can be dropped.
    case conclude(TaskHandle, OutcomeStatus, OutcomeReason, cause: TaskHandle?)
    /// Send the task's outcome to its client. Internal tasks have no such action.
    case deliver(TaskHandle)
    /// Tell the client that the task is running, or may have run, so that it cannot be cancelled any more.
    case notifyStarted(TaskHandle)
    /// Drop the arguments and the outcome of the task, which is not needed any more. Its handle becomes
    /// invalid.
    case forget(TaskHandle)
    /// Tell the worker that it can drop the value of this task.
    case dropValue(TaskHandle, on: WorkerHandle)
    /// Give this internal task the function and the arguments of the other one, whose stored value is
    /// missing. Its value replaces that one.
    case recompute(TaskHandle, of: TaskHandle)
    /// Free the stored value of the task. Keep what is needed to compute it again.
    case discardValue(TaskHandle)
    /// Tell the client that the value it waits for is lost.
    case deliverLoss(TaskHandle)
    /// Record that the task was running, or may have been running, on this worker when the worker died, so
    /// it may be the cause. The task is then placed again, or a `conclude` follows.
    case blame(TaskHandle, WorkerHandle)
    /// Tell the worker to stop and drop all tasks of the session without reporting them.
    case forgetSession(WorkerHandle, SessionID)
    /// Tell the worker to return the attempts that have not started, finish the others, and say goodbye.
    case drain(WorkerHandle)

    /// The kind of fact that a record contains, and the task whose payload belongs to it: the submission for
    /// `submitted`, the outcome for `ended`.
    package enum Entry: Sendable, BitwiseCopyable {
        case sessionOpened
        case sessionClosed
        case submitted(TaskHandle)
        case dispatched(TaskHandle)
        case cancelled(TaskHandle)
        case ended(TaskHandle)
        case released
        case restarted
        /// `Fact.mayHaveRun` or `Fact.suspended`.
        case mark
    }
}
