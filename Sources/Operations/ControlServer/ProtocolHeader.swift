// The control API is public, and keeps working for any client. But `isthmus` also reads views and calls verbs
// of services, which the protocol number covers. So each response names that number, and `isthmus` checks it.

internal import ControlAPI
internal import GRPCCore
internal import Wire

/// Adds the protocol number to the metadata of each response.
struct ProtocolHeader: ServerInterceptor {
    static let key = "isthmus-protocol"

    func intercept<Input: Sendable, Output: Sendable>(
        request: StreamingServerRequest<Input>, context: ServerContext,
        next:
            @Sendable (
                _ request: StreamingServerRequest<Input>, _ context: ServerContext
            ) async throws -> StreamingServerResponse<Output>
    ) async throws -> StreamingServerResponse<Output> {
        var response = try await next(request, context)
        response.metadata.addString("\(ProtocolVersion.current)", forKey: Self.key)
        return response
    }
}

extension ControlClient {
    /// Why the scheduler cannot serve this command; nil if it has the same protocol number. Ask before any
    /// call that changes something.
    package func protocolMismatch(_ calls: Calls) async throws -> String? {
        try await calls.status(.init(), metadata: metadata, options: Self.options) { response in
            let release = try response.message.version
            // Protocol 1 has no such header.
            let number =
                response.metadata[stringValues: ProtocolHeader.key].compactMap { UInt64($0) }.first ?? 1
            guard number != ProtocolVersion.current else { return nil }
            return ProtocolVersion.mismatch(
                "the scheduler", speaks: number, release: release, own: "this command")
        }
    }
}
