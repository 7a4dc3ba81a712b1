// The actions that the core asks its server to perform.

package import TaskModel

/// What the server has to do, in the order of the list. An attempt ends with exactly one of
/// `reportReturned`, `conclude` and `forget`. Its index is not reused before all actions of the turn have
/// been performed.
package enum Action: Hashable, Sendable, BitwiseCopyable {
    /// Start a process for this executor.
    case start(ExecutorIndex)
    /// Write the attempt to the executor's socket, preceded by everything that it needs. `devices` are the
    /// GPUs that it may use.
    case send(AttemptHandle, to: Seat, devices: UInt64)
    /// Ask the executor to end by itself. It is idle, and not needed or not suited to the next attempt.
    /// Absorb `executorDied` when it has ended.
    case retire(ExecutorIndex)
    /// Ask the executor to return the attempt if it has not started.
    case retract(AttemptHandle, from: ExecutorIndex)
    /// Ask the executor to raise an exception inside the running attempt. The process and what else it runs
    /// go on.
    case stop(AttemptHandle, in: ExecutorIndex, timedOut: Bool)
    /// Find out what the executor is doing, and absorb `probed`. The attempt is the next one that it has to
    /// run.
    case probe(AttemptHandle, ExecutorIndex)
    /// Kill the executor with its process group and everything that it runs. Absorb `executorDied` when it
    /// has ended.
    case kill(ExecutorIndex, KillCause)
    /// Return the attempt to the scheduler, because it has not started here. Release it.
    case reportReturned(AttemptHandle)
    /// Tell the scheduler that the attempt has been running for a while.
    case reportStarted(AttemptHandle)
    /// Send an outcome that the worker itself produces, and release the attempt. If an executor's death or
    /// failed start is the cause, it is named.
    case conclude(AttemptHandle, OutcomeStatus, OutcomeReason, ExecutorIndex?)
    /// Send the outcome of a stopped call of an actor, which still runs in this executor. Keep the attempt.
    case answerEarly(AttemptHandle, timedOut: Bool, ExecutorIndex)
    /// Release the attempt without telling anyone.
    case forget(AttemptHandle)
    /// A drain has finished and no attempts are left: send a goodbye.
    case leave
}

/// Why the worker ends an executor. It determines the outcome of the executor's first attempts.
package enum KillCause: UInt8, Sendable, BitwiseCopyable {
    /// An attempt did not stop within its grace period, or the running attempts are not needed any more.
    case stop
    case memory
    case broken
    /// It did not become ready in time.
    case start
    /// It was in the initializer of a session for too long.
    case initializer
    /// It did not begin with its next attempt.
    case hung
    /// It was idle, and is not needed or does not suit the next attempt. It is asked to end, not killed.
    case retired
}

/// What to do with an outcome that an executor sent. The attempt is released in all cases except `stale`.
package enum Verdict: Hashable, Sendable, BitwiseCopyable {
    /// Pass it on unchanged.
    case forward
    /// Pass it on with another status, because the attempt ended after it was stopped.
    case forwardAs(OutcomeStatus, OutcomeReason)
    /// Discard it, because nobody needs it any more.
    case discard
    /// Ignore it, because the executor does not hold this attempt.
    case stale
}
