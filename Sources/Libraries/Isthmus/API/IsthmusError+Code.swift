extension IsthmusError {
    /// The name of a case of `IsthmusError`.
    public enum Code: String, Sendable {
        case python, swift, commandFailed, executorCrashed, memoryLimit, timedOut, deadlineExceeded, cancelled
        case lost, workerLost, valueLost, initializerFailed, dependencyFailed, refused, poolFull, limit
        case argumentNotEncodable, resultNotDecodable, invalidFunction, invalidOptions
        case connection, sessionLost, sessionRefused, closed
    }

    /// The kind of this failure without its details, for comparisons, logs and metrics.
    public var code: Code {
        switch self {
        case .python: .python
        case .swift: .swift
        case .commandFailed: .commandFailed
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
        case .refused: .refused
        case .poolFull: .poolFull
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
