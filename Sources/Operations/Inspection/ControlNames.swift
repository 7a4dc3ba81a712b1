package import TaskModel

extension OutcomeStatus {
    /// The name in the API and in listings.
    package var text: String {
        switch self {
        case .value: "value"
        case .exception: "exception"
        case .cancelled: "cancelled"
        case .lost: "lost"
        case .timedOut: "timed out"
        case .refused: "refused"
        }
    }
}

extension OutcomeReason {
    /// The name in the API and in listings; empty if the status says enough.
    package var text: String {
        switch self {
        case .none: ""
        case .executorCrashed: "executor crashed"
        case .memoryLimit: "memory limit"
        case .workerLost: "worker lost"
        case .notIdempotent: "not idempotent"
        case .dependencyFailed: "dependency failed"
        case .initializerFailed: "initializer failed"
        case .notSerializable: "not serializable"
        case .limitExceeded: "limit exceeded"
        case .unknownOption: "unknown option"
        case .unservable: "unservable"
        case .executionTimeout: "execution timeout"
        case .clientRequest: "client request"
        case .functionNotLoadable: "function not loadable"
        case .malformed: "malformed"
        case .sessionClosed: "session closed"
        case .argumentsNotLoadable: "arguments not loadable"
        case .deadlineExceeded: "deadline exceeded"
        case .valueLost: "value lost"
        }
    }
}

extension ExecutorKind {
    /// The name in the API.
    package var text: String { "\(self)" }
}
