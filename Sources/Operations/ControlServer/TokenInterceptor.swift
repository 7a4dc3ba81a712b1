internal import GRPCCore
internal import Logging
internal import Synchronization
internal import TaskModel

/// Rejects calls without a valid `authorization: Bearer TOKEN`.
final class TokenInterceptor: ServerInterceptor {
    private let tokens: BearerTokens
    private let logger: Logger
    private let quietUntil = Mutex(ContinuousClock.now)

    init(tokens: BearerTokens, logger: Logger) { (self.tokens, self.logger) = (tokens, logger) }

    func intercept<Input: Sendable, Output: Sendable>(
        request: StreamingServerRequest<Input>, context: ServerContext,
        next:
            @Sendable (
                _ request: StreamingServerRequest<Input>, _ context: ServerContext
            ) async throws -> StreamingServerResponse<Output>
    ) async throws -> StreamingServerResponse<Output> {
        guard try admits(request.metadata) else {
            loggerIfDue()?.warning(
                "Refused a control call without a valid token",
                metadata: ["method": "\(context.descriptor.method)", "peer": "\(context.remotePeer)"])
            throw RPCError(
                code: .unauthenticated,
                message: "this address needs a valid token: give --token-file FILE, or the metadata entry "
                    + "`authorization: Bearer TOKEN`")
        }
        return try await next(request, context)
    }

    /// If the file cannot be read, `intercept` reports that for the same call.
    func isValid(authorization values: [String]) -> Bool { (try? matches(values)) == true }

    func reportEndedCall() {
        loggerIfDue()?.warning("Ended a control call whose token was removed, or whose file cannot be used")
    }

    private func matches(_ values: [String]) throws(BearerTokens.Problem) -> Bool {
        let prefix = "bearer "
        guard values.count == 1, values[0].lowercased().hasPrefix(prefix) else { return false }
        return try tokens.admit(Array(values[0].utf8.dropFirst(prefix.utf8.count)))
    }

    private func loggerIfDue() -> Logger? {
        quietUntil.withLock { time in
            guard time <= .now else { return nil }
            time = .now + Limits.refusalLogInterval
            return logger
        }
    }

    private func admits(_ metadata: Metadata) throws -> Bool {
        do throws(BearerTokens.Problem) {
            return try matches(Array(metadata[stringValues: "authorization"]))
        } catch {
            // Details about files are only logged for the operator, and not sent to the caller.
            loggerIfDue()?.error("The token file cannot be read", metadata: ["problem": "\(error)"])
            throw RPCError(
                code: .unavailable, message: "the server cannot check tokens now; its log says why")
        }
    }
}
