import Wire

/// Why a task has no value, or could not be submitted.
///
/// Every `description` says what happened, where, and what to do about it.
public enum IsthmusError: Error, Sendable, Hashable {
    /// The Python function raised an exception.
    case python(PythonException)
    /// The Swift function threw an error. Reading the value throws a `Codable` error as it was instead.
    case swift(SwiftFailure)
    /// The command ended with a status other than 0.
    case commandFailed(CommandFailed)
    /// The executor process died while it ran the task (a segfault, `os._exit`, a Swift trap), more often
    /// than the cluster tries again. The detail names the signal and quotes the last lines of output.
    case executorCrashed(TaskFailure)
    /// The executor used more memory than its worker allows.
    case memoryLimit(TaskFailure)
    /// The task ran for longer than `TaskOptions.timeout`.
    case timedOut(TaskFailure)
    /// The task did not end within `TaskOptions.deadline`, counted from `submit`, and was stopped or never
    /// started.
    case deadlineExceeded(TaskFailure)
    /// The task was cancelled. If the Swift task that awaits it is cancelled, `CancellationError` is thrown
    /// instead.
    case cancelled(TaskFailure)
    /// The task may have run, and will not be run again.
    case lost(TaskFailure)
    /// Like `lost`: the worker that ran the task was lost.
    case workerLost(TaskFailure)
    /// A large value was lost with the workers that held it, and cannot be computed again. It is the error
    /// of the tasks that need the value, and of awaiting it. The detail names the task that made it.
    /// If computing the value again has failed, a later task or the next `await` of `value` tries again.
    case valueLost(TaskFailure)
    /// The client's initializer raised or threw in an executor, so every task of the client fails there.
    case initializerFailed(TaskFailure)
    /// A task whose value is an argument of this task has no value. `cause` is the error of the task that
    /// failed first, which may be several dependencies away. Awaiting that task throws the same error.
    indirect case dependencyFailed(TaskFailure, cause: IsthmusError)
    /// The cluster did not accept the task: it exceeds a limit, has an unknown option, or no worker can
    /// ever run it.
    case refused(TaskFailure)
    /// The pool did not accept the call, because `maximumWaiting` calls wait. A server should answer 503.
    case poolFull(TaskFailure)
    /// The task was not submitted because it would exceed a limit of this client, which the text names. From
    /// `flush`: the scheduler cannot store its state, and may accept the tasks later.
    case limit(String)
    /// An argument cannot be encoded. `path` names the argument and the part of it.
    case argumentNotEncodable(path: String, problem: String)
    /// The value of the task does not have the requested type, or cannot be decoded in Swift.
    case resultNotDecodable(TaskFailure)
    /// The function's name or definition is invalid.
    case invalidFunction(String)
    /// The options are invalid on any cluster.
    case invalidOptions(String)
    /// There is no connection to a scheduler.
    case connection(String)
    /// The session with the scheduler is lost: the scheduler was unreachable for `reconnectTimeout`, was
    /// stopped, or no longer knows the session. As the error of a task, the text says what is known about
    /// the task. `mayHaveRun` is false if the task has certainly not started.
    case sessionLost(String, mayHaveRun: Bool)
    /// The scheduler rejected this client. `code` is `version`, `unauthorised`, `limit` or similar.
    case sessionRefused(code: String, message: String)
    /// The client was closed.
    case closed

    /// False if the task has certainly not started. Then it is safe to submit it again even if it must not
    /// run twice.
    public var mayHaveRun: Bool {
        switch self {
        case .sessionLost(_, let mayHaveRun): mayHaveRun
        case .python, .swift, .commandFailed, .executorCrashed, .memoryLimit, .timedOut, .deadlineExceeded,
            .cancelled, .lost, .workerLost, .valueLost, .resultNotDecodable, .sessionRefused, .closed:
            true
        case .refused(let failure): failure.attempt > 0
        case .initializerFailed, .dependencyFailed, .limit, .argumentNotEncodable, .invalidFunction,
            .invalidOptions, .connection, .poolFull:
            false
        }
    }

    /// The task that has failed; nil if the error is not about one.
    var taskFailure: TaskFailure? {
        switch self {
        case .python(let exception): exception.task
        case .swift(let failure): failure.task
        case .commandFailed(let failure): failure.task
        case .executorCrashed(let task), .memoryLimit(let task), .timedOut(let task),
            .deadlineExceeded(let task), .cancelled(let task), .lost(let task), .workerLost(let task),
            .valueLost(let task), .initializerFailed(let task), .dependencyFailed(let task, _),
            .refused(let task), .poolFull(let task), .resultNotDecodable(let task):
            task
        case .limit, .argumentNotEncodable, .invalidFunction, .invalidOptions, .connection, .sessionLost,
            .sessionRefused, .closed:
            nil
        }
    }
}

/// Describes an exception that a Python function raised: the object itself cannot leave Python.
public struct PythonException: Sendable, Hashable {
    /// The class with its module, which is omitted for built-in classes: `ValueError`,
    /// `json.decoder.JSONDecodeError`.
    public let type: String
    /// `str()` of the exception.
    public let message: String
    /// The traceback as Python prints it.
    public let traceback: String
    /// The task that raised it.
    public let task: TaskFailure
    /// The base classes, named like `type`, the nearest first: `OSError`, `Exception`, `BaseException`.
    public let bases: [String]
    /// The public fields of the exception, such as `args`, `errno`, `filename` and those of a user's class.
    public let attributes: [String: DynamicValue]
    /// The names of the fields that are too large, or that Swift cannot read.
    public let omittedAttributes: [String]

    /// Whether `except name:` would catch it. The class is named like `type`.
    public func isInstance(of name: String) -> Bool { type == name || bases.contains(name) }

    /// An attribute as a Swift type; nil if it is `None` or is not among `attributes`.
    ///
    /// - Throws: `IsthmusError.resultNotDecodable` if it does not fit the type.
    public func attribute<Value: Decodable>(_ name: String, as type: Value.Type = Value.self) throws -> Value?
    {
        guard let value = attributes[name], value != .null else { return nil }
        do {
            return try NeutralValue(encoding: value).decoded(as: type)
        } catch {
            throw IsthmusError.resultNotDecodable(
                TaskFailure(
                    task: task.task, function: task.function, attempt: task.attempt, worker: task.worker,
                    detail: "the attribute \(name) of \(self.type) does not fit: \(error)", output: ""))
        }
    }
}

/// An error that a registered Swift function threw.
public struct SwiftFailure: Sendable, Hashable {
    /// The type of the error.
    public let type: String
    /// The `errorDescription` of a `LocalizedError`, otherwise `String(describing:)` of the error.
    public let message: String
    /// The task that threw it.
    public let task: TaskFailure
    let carried: CarriedError?
}

/// Which task failed, where, and why.
public struct TaskFailure: Sendable, Hashable {
    /// The task's id, as `isthmus explain` takes it.
    public let task: String
    /// The function that the task called.
    public let function: String
    /// The number of the attempt that ended the task, from 1; 0 if there was none.
    public let attempt: Int
    /// The session id of the worker that ran the task; empty if none did.
    public let worker: String
    /// What happened and what to do.
    public let detail: String
    /// The last lines that the task wrote to standard error.
    public let output: String
    /// Where its Python code was when its timeout passed or its executor crashed; empty otherwise.
    public internal(set) var stack = ""
    /// Whether it is a call that may have begun before its actor ended.
    var mayHaveBegun = false
    /// Whether the task is a request to an interpreter, whose id and function mean nothing to the user.
    var isOfHandle = false
}
