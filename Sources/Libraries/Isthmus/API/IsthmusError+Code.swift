extension IsthmusError {
    /// The kind of a failure. Later releases may have further ones, so a `switch` needs a `default`.
    public struct Code: RawRepresentable, Sendable, Hashable, CustomStringConvertible {
        /// The name of the code, which stays the same in later releases.
        public let rawValue: String

        /// Makes a code from its name.
        public init(rawValue: String) { self.rawValue = rawValue }

        /// The same as `rawValue`.
        public var description: String { rawValue }

        /// A Python function raised an exception.
        public static let python = Code(rawValue: "python")
        /// A Swift function threw an error.
        public static let swift = Code(rawValue: "swift")
        /// The executor died while it ran the task.
        public static let executorCrashed = Code(rawValue: "executorCrashed")
        /// The executor used more memory than its worker allows.
        public static let memoryLimit = Code(rawValue: "memoryLimit")
        /// The task ran for longer than its timeout.
        public static let timedOut = Code(rawValue: "timedOut")
        /// The task did not end before its deadline.
        public static let deadlineExceeded = Code(rawValue: "deadlineExceeded")
        /// The task was cancelled.
        public static let cancelled = Code(rawValue: "cancelled")
        /// The task may have run, and will not be run again.
        public static let lost = Code(rawValue: "lost")
        /// The worker that ran the task was lost.
        public static let workerLost = Code(rawValue: "workerLost")
        /// A large value was lost, and cannot be computed again.
        public static let valueLost = Code(rawValue: "valueLost")
        /// The client's initializer failed in an executor.
        public static let initializerFailed = Code(rawValue: "initializerFailed")
        /// An argument of the task has no value.
        public static let dependencyFailed = Code(rawValue: "dependencyFailed")
        /// The cluster did not accept the task.
        public static let refused = Code(rawValue: "refused")
        /// A limit of this client would be exceeded.
        public static let limit = Code(rawValue: "limit")
        /// An argument cannot be encoded.
        public static let argumentNotEncodable = Code(rawValue: "argumentNotEncodable")
        /// The value cannot be read as the requested type.
        public static let resultNotDecodable = Code(rawValue: "resultNotDecodable")
        /// The function's name or definition is invalid.
        public static let invalidFunction = Code(rawValue: "invalidFunction")
        /// The options are invalid on any cluster.
        public static let invalidOptions = Code(rawValue: "invalidOptions")
        /// There is no connection to a scheduler.
        public static let connection = Code(rawValue: "connection")
        /// The session with the scheduler is lost.
        public static let sessionLost = Code(rawValue: "sessionLost")
        /// The scheduler rejected this client.
        public static let sessionRefused = Code(rawValue: "sessionRefused")
        /// The client was closed.
        public static let closed = Code(rawValue: "closed")
        /// A command has ended with a status other than 0. The case of the error is `swift`.
        public static let commandFailed = Code(rawValue: "commandFailed")
        /// The most calls wait in a pool already, so a server should answer 503. The case is `refused`.
        public static let poolFull = Code(rawValue: "poolFull")
    }

    /// The kind of this failure without its details, for comparisons, logs and metrics.
    public var code: Code {
        switch self {
        case .python: .python
        case .swift: commandFailure == nil ? .swift : .commandFailed
        case .executorCrashed: .executorCrashed
        case .memoryLimit: .memoryLimit
        case .timedOut: .timedOut
        case .deadlineExceeded: .deadlineExceeded
        case .cancelled: .cancelled
        case .lost: .lost
        case .workerLost: .workerLost
        case .valueLost: .valueLost
        case .initializerFailed: .initializerFailed
        case .dependencyFailed: .dependencyFailed
        case .refused(let failure): failure.isOfFullPool ? .poolFull : .refused
        case .limit: .limit
        case .argumentNotEncodable: .argumentNotEncodable
        case .resultNotDecodable: .resultNotDecodable
        case .invalidFunction: .invalidFunction
        case .invalidOptions: .invalidOptions
        case .connection: .connection
        case .sessionLost: .sessionLost
        case .sessionRefused: .sessionRefused
        case .closed: .closed
        }
    }
}
