package import ControlAPI
package import GRPCCore
internal import TaskModel

/// The address of a scheduler's control API.
package enum ControlAddress: Hashable, Sendable {
    case unix(path: String)
    /// `authority` is a PEM file with the certificates to trust; nil: those of the system.
    case https(host: String, port: Int, authority: String?, token: String)
}

/// A client of a scheduler's control API. The connection exists for the duration of `withCalls`.
package struct ControlClient: Sendable {
    package typealias Calls = Isthmus_Control_V1_Control.Client<ControlTransport>
    package typealias ServiceCalls = Isthmus_Broker_V1_Services.Client<ControlTransport>

    private let address: ControlAddress

    package init(_ address: ControlAddress) { self.address = address }

    /// The metadata of every call, which contains the token if the address needs one.
    package var metadata: Metadata {
        switch address {
        case .unix: [:]
        case .https(_, _, _, let token): ["authorization": "Bearer \(token)"]
        }
    }

    /// The options of every call except `watchEvents`: with a timeout, and failing immediately if nobody
    /// listens.
    package static var options: CallOptions {
        var options = CallOptions.defaults
        options.timeout = .nanoseconds(Limits.controlCallTimeout.nanoseconds)
        options.waitForReady = false
        return options
    }

    /// The same for calls of services, whose responses may contain many messages.
    package static var serviceOptions: CallOptions {
        var options = options
        options.maxResponseMessageBytes = Limits.brokerResponseBytesMax
        // The transport applies this one to responses.
        options.maxRequestMessageBytes = Limits.brokerResponseBytesMax
        return options
    }

    /// - Throws: `RPCError` with a message that can be shown to the user.
    package func withCalls<Result: Sendable>(
        _ body: @Sendable @escaping (Calls) async throws -> Result
    ) async throws -> Result {
        try await withAllCalls { calls, _ in try await body(calls) }
    }

    /// Like `withCalls`, and also with the calls of the cluster's services.
    package func withAllCalls<Result: Sendable>(
        _ body: @Sendable @escaping (Calls, ServiceCalls) async throws -> Result
    ) async throws -> Result {
        try await withGRPCClient(transport: ControlTransport(address)) { client in
            try await body(Calls(wrapping: client), ServiceCalls(wrapping: client))
        }
    }
}
