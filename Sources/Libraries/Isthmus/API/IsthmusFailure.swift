/// An `IsthmusError` or a `ServiceError`, so that a server handles both with one `catch`.
///
///     do { return try await next(request, context) } catch let error as any IsthmusFailure {
///         context.logger.error("\(error)")
///         throw HTTPError(.init(code: error.httpStatus))
///     }
///
/// The description has the traceback of a Python exception, so it belongs in the log and not in a response.
public protocol IsthmusFailure: Error {
    /// The status for the request whose call has failed: 503 if the cluster is overloaded or away, 504 after
    /// a timeout or deadline, 404 for an unknown job, and otherwise 500.
    var httpStatus: Int { get }
}

extension IsthmusError: IsthmusFailure {
    /// A task that did not run because another one has failed has the status of that one.
    public var httpStatus: Int {
        switch self {
        case .dependencyFailed(_, let cause): cause.httpStatus
        case .poolFull, .connection, .sessionLost, .closed: 503
        case .timedOut, .deadlineExceeded: 504
        default: 500
        }
    }
}

extension ServiceError: IsthmusFailure {
    /// The status for the request whose call has failed.
    public var httpStatus: Int {
        switch code {
        case .notFound: 404
        case .full, .limit, .unreachable: 503
        case .timedOut: 504
        default: 500
        }
    }
}
