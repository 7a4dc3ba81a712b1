package import GRPCCore
package import GRPCNIOTransportHTTP2TransportServices
internal import NIOSSL
internal import Synchronization

/// The transport of `ControlClient`. A call connects if no connection is open, so a command that repeats its
/// calls goes on after a proxy has closed one. `ControlListener` says why gRPC's own transport is not used.
package final class ControlTransport: ClientTransport {
    package typealias Bytes = GRPCNIOTransportBytes

    private let address: ControlAddress
    private let tls: NIOSSLContext?
    private let latest = Mutex<ControlConnection?>(nil)
    private let opened = AsyncStream.makeStream(of: ControlConnection.self)

    init(_ address: ControlAddress) throws {
        self.address = address
        switch address {
        case .unix: tls = nil
        case .https(_, _, let authority, _): tls = try ControlTLS.client(authority: authority)
        }
    }

    package var retryThrottle: RetryThrottle? { nil }

    package func config(forMethod descriptor: MethodDescriptor) -> MethodConfig? { nil }

    /// Serves the connections that calls open, and closes them at the end.
    package func connect() async throws {
        await withDiscardingTaskGroup { tasks in
            for await connection in opened.stream { tasks.addTask { await connection.run() } }
            tasks.cancelAll()
        }
    }

    /// `ControlClient` shuts down only after its last call, so there is no call to wait for.
    package func beginGracefulShutdown() { opened.continuation.finish() }

    package func withStream<Result: Sendable>(
        descriptor: MethodDescriptor, options: CallOptions,
        _ body: (RPCStream<Inbound, Outbound>, ClientContext) async throws -> Result
    ) async throws -> Result {
        let connection = try await connection()
        do {
            return try await connection.transport.withStream(descriptor: descriptor, options: options, body)
        } catch let error as RPCError where error.code == .unavailable {
            throw connection.failure.map(Self.unavailable) ?? error
        }
    }

    private func connection() async throws -> ControlConnection {
        if let connection = latest.withLock({ $0 }), connection.isOpen { return connection }
        let connection: ControlConnection
        do {
            connection = try await ControlConnection(to: address, tls: tls)
        } catch {
            throw Self.unavailable(error)
        }
        if case .terminated = opened.continuation.yield(connection) {
            // The client was cancelled meanwhile. Only `run` releases all that a connection holds.
            connection.close()
            await connection.run()
            throw CancellationError()
        }
        latest.withLock { $0 = connection }
        return connection
    }

    private static func unavailable(_ cause: any Error) -> RPCError {
        RPCError(code: .unavailable, message: "the connection failed", cause: cause)
    }
}
