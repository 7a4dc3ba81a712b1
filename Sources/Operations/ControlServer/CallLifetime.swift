internal import GRPCCore
internal import ServiceLifecycle

extension ServerContext {
    /// Runs `body`, and cancels it when the caller has gone, its deadline has passed or the server stops.
    /// gRPC reports these things, but does not cancel the task of a call.
    func whileWanted<Result: Sendable>(
        _ body: @Sendable @escaping () async throws -> Result
    ) async throws -> Result {
        try await withGracefulShutdownHandler {
            try await withThrowingTaskGroup(of: Result?.self) { tasks in
                tasks.addTask { try await body() }
                tasks.addTask {
                    try await cancellation.cancelled
                    return nil
                }
                defer { tasks.cancelAll() }
                if case let result?? = try await tasks.next() { return result }
                // A caller that has cancelled the call hears neither of these.
                throw Task.isShuttingDownGracefully
                    ? RPCError(code: .unavailable, message: "the scheduler stops; call again, or ask another")
                    : RPCError(code: .deadlineExceeded, message: "the deadline of the call has passed")
            }
        } onGracefulShutdown: {
            cancellation.cancel()
        }
    }
}
