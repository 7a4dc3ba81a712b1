package import GRPCCore
package import Inspection
package import SchedulerServer

extension ControlError: RPCErrorConvertible {
    package var rpcErrorCode: RPCError.Code {
        switch self {
        case .unknownTask, .unknownNode: .notFound
        case .notAWorker, .standby, .failed: .failedPrecondition
        case .busy, .tooManyWatchers: .resourceExhausted
        case .stopped: .unavailable
        }
    }

    package var rpcErrorMessage: String { description }
}

extension ViewFailure: RPCErrorConvertible {
    package var rpcErrorCode: RPCError.Code {
        switch code {
        case .invalid: .invalidArgument
        case .notFound: .notFound
        case .unavailable: .failedPrecondition
        }
    }

    package var rpcErrorMessage: String { message }
}

extension RPCError {
    /// An error about an invalid request. It names the field, its value and the expected value.
    static func wrong(_ field: String, _ value: String, expected: String) -> RPCError {
        // The value is shortened, because error messages are sent in a header.
        let shown = value.count > 80 ? value.prefix(80) + "…" : value[...]
        return RPCError(code: .invalidArgument, message: "`\(field)` is \"\(shown)\"; expected \(expected)")
    }
}
