/// The encoding of a payload. The raw values are used on the wire.
package enum Codec: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    /// Python's pickle, protocol 5. Only executors and Python clients decode it.
    case pickle = 1
    /// MessagePack with extensions such as n-dimensional arrays, which both Swift and Python can read.
    case neutral = 2
    /// Plain bytes without an encoding.
    case raw = 3
}

/// The kind of executor that can run a function.
package enum ExecutorKind: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    case python = 1
    case swift = 2
    /// Starts programs, and needs no language of its own.
    case command = 3
}

/// How a task ended.
package enum OutcomeStatus: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    case value = 0
    /// The function raised or threw.
    case exception = 1
    case cancelled = 2
    /// The task may have run, or could not be run. There will be no further attempt.
    case lost = 3
    case timedOut = 4
    /// The task was never accepted, because of a limit, an unknown option or an impossible request.
    case refused = 5
}

/// The reason for an outcome. `none` is used for an ordinary value or exception.
package enum OutcomeReason: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    case none = 0
    /// The executor died while it ran this task, more often than is allowed. The task is considered poison
    /// and is not run again.
    case executorCrashed = 1
    case memoryLimit = 2
    case workerLost = 3
    /// The task may have started, and was submitted with `idempotent=False`.
    case notIdempotent = 4
    /// A task that this one depends on ended without a value.
    case dependencyFailed = 5
    case initializerFailed = 6
    /// The result or exception could not be pickled, or has no neutral form.
    case notSerializable = 7
    case limitExceeded = 8
    case unknownOption = 9
    /// No worker of this cluster can ever run the task.
    case unservable = 10
    case executionTimeout = 11
    case clientRequest = 12
    /// The function could not be loaded, because a module is missing or its definition cannot be unpickled.
    case functionNotLoadable = 13
    case malformed = 14
    case sessionClosed = 15
    /// The arguments could not be unpickled.
    case argumentsNotLoadable = 16
    /// The task had not ended when its deadline passed. The deadline counts from the acceptance of the
    /// task.
    case deadlineExceeded = 17
    /// A large value was lost with the stores that held it, and could not be computed again.
    case valueLost = 18
}

/// The role of the sender on a connection. The raw values are those of the hello frame.
package enum Role: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    case client = 1
    case worker = 2
    case driver = 3
    case `operator` = 4
    case scheduler = 5
}

/// How an executor runs a task.
package enum ExecutionMode: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    case process = 0
    case asyncio = 2
    /// Keeps its executor for guests that run in threads; see docs/internals/shared-executors.md.
    case threadHost = 3
    /// The same for guests that run in one event loop.
    case asyncioHost = 4
    /// Calls a constructor, and keeps its executor for the calls of that object.
    case actorHost = 5
    /// Runs in the executor of a host.
    case guest = 6

    package var isHost: Bool { self == .threadHost || self == .asyncioHost || self == .actorHost }
}

/// One named part of an outcome. A plain task has a `value`; a printing one has output as well.
package enum OutcomePart: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    /// The value; the exception if the status says that there was one.
    case value = 0
    case standardOutput = 1
    case standardError = 2
    case log = 3
    /// The traceback as UTF-8 text, for clients that cannot unpickle the exception.
    case traceback = 4
    /// The exception as a MessagePack map {class, message, bases}, for clients that cannot read pickles.
    case exceptionSummary = 5
}

/// Which tasks a cancellation ends, from the fewest to all.
package enum CancelScope: Comparable, Sendable, BitwiseCopyable {
    /// A task whose function may have been called goes on.
    case unlessBegun
    /// Such a task goes on if a worker has it. If it waits for another attempt, it ends as lost.
    case unlessRunning
    case evenIfRunning

    /// From the flags of the record `cancel`.
    package init(flags: UInt8) {
        self = flags & 1 != 0 ? .evenIfRunning : flags & 2 != 0 ? .unlessBegun : .unlessRunning
    }

    package var flags: UInt8 { self == .evenIfRunning ? 1 : self == .unlessBegun ? 2 : 0 }
}
