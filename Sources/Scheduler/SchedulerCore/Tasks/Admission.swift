// The parameters of a submission, and its result.

/// The options of a task that the scheduler must know.
package struct TaskOptions: Hashable, Sendable, BitwiseCopyable {
    /// How many more attempts there may be after the function has raised an exception.
    package var retries: UInt16
    /// Whether the task may be started more than once.
    package var idempotent: Bool
    /// Whether its executor cannot read pickles, so that pickled values of dependencies must be converted
    /// first.
    package var needsNeutral: Bool
    /// Whether a task submitted it.
    package var isNested: Bool
    /// Larger values run earlier; within `Priority.range`.
    package var priority: Int8
    /// The delay before the first retry, which doubles with each further one. 0 for no delay.
    package var backoffMilliseconds: UInt32
    /// The longest delay before a retry. 0 for `Limits.backoffMax`.
    package var backoffMaxMilliseconds: UInt32
    /// The time from the submission to the end, including everything in between. 0 for no deadline.
    package var deadlineMilliseconds: UInt32
    /// Whether an earlier scheduler got the submission too, and may have started the task without storing it.
    package var isRepeated = false
    /// Whether it is a call without dependencies that its client has sent to the executor.
    package var isDirect = false
    package var sharing = Sharing.none

    package init(
        retries: UInt16 = 0, idempotent: Bool = true, needsNeutral: Bool = false, isNested: Bool = false,
        priority: Int8 = 0, backoffMilliseconds: UInt32 = 0, backoffMaxMilliseconds: UInt32 = 0,
        deadlineMilliseconds: UInt32 = 0
    ) {
        self.retries = retries
        self.idempotent = idempotent
        self.needsNeutral = needsNeutral
        self.isNested = isNested
        self.priority = priority
        self.backoffMilliseconds = backoffMilliseconds
        self.backoffMaxMilliseconds = backoffMaxMilliseconds
        self.deadlineMilliseconds = deadlineMilliseconds
    }
}

/// Priorities are few and strict: a task is not placed while one with a higher priority can be.
package enum Priority {
    package static let range: ClosedRange<Int8> = -10...10
}

/// The result of a submission.
package enum Admission: Equatable, Sendable, BitwiseCopyable {
    /// The task was admitted. Keep its payload until a `conclude`, a committed outcome, or a `forget`.
    case admitted(TaskHandle)
    /// This sequence number was submitted before. Drop the duplicate, which is harmless.
    case duplicate
    /// The task was refused, and its sequence number is used up. Tell the client with an outcome `refused`.
    case refused(Refusal)
    /// The client violated the numbering rules. Nothing has changed; close its session.
    case malformed(Misnumbering)

    /// Why a submission was refused.
    package enum Refusal: Equatable, Sendable, BitwiseCopyable {
        /// The session has reached its limit of unfinished tasks.
        case sessionTasks(limit: UInt32)
        /// The scheduler has reached `Limits.tasksMax`.
        case tasks
        /// No worker can run the task, and no expected worker could.
        case unservable
        /// The task has more than `Limits.dependenciesPerTaskMax` dependencies.
        case dependencies
        /// The task with this sequence number was never accepted, or its client has released it.
        case unknownDependency(UInt64)
    }

    /// How a sequence number violated the rules.
    package enum Misnumbering: Equatable, Sendable, BitwiseCopyable {
        /// Sequence numbers must have no gaps. This one was expected.
        case gap(expected: UInt64)
        /// Sequence numbers start at 1. The top bit is reserved for internal tasks.
        case reserved
    }
}
