internal import ControlAPI
internal import GRPCCore
internal import GRPCNIOTransportHTTP2TransportServices
package import Inspection
package import Logging
package import MetricStore
internal import NIOCore
internal import PlainControl
internal import Posix
internal import ServiceLifecycle
package import TaskModel

/// The control API as a service: a gRPC server for a cluster.
package final class ControlService<Cluster: ControlledCluster>: Service {
    private let endpoint: ControlEndpoint
    private let server: GRPCServer<HTTP2ServerTransport.Custom<ControlListener>>
    private let transport: HTTP2ServerTransport.Custom<ControlListener>
    private let logger: Logger
    private let connections = OpenConnections()

    /// Binds a Unix socket immediately, so that an address in use is reported before other services start. A
    /// TCP address is bound by `run`.
    /// - Parameter lease: how long a caller that uses TCP may leave pings unanswered.
    package init(
        endpoint: ControlEndpoint, cluster: Cluster, metrics: MetricsRegistry, logger: Logger,
        lease: Interval = Limits.clientLease, views: [View] = []
    ) throws(ControlEndpointError) {
        self.endpoint = endpoint
        self.logger = logger
        var config = HTTP2ServerTransport.Custom<ControlListener>.Config.defaults
        config.rpc.maxRequestPayloadSize = Limits.brokerRequestBytesMax
        // Unless a limit is announced, the 101st call of a connection ends all of its calls.
        config.http2.maxConcurrentStreams = Limits.controlCallsPerConnectionMax
        config.http2.targetWindowSize = Limits.controlWindowBytes
        config.channelDebuggingCallbacks.onAcceptHTTP2Stream = ControlListener.prepare
        config.connection.keepalive.clientBehavior = .init(
            minPingIntervalWithoutCalls: .nanoseconds(Limits.controlPingIntervalMin.nanoseconds),
            allowWithoutCalls: true)
        var interceptors: [ConditionalInterceptor<any ServerInterceptor>] = [
            .apply(ProtocolHeader(), to: .all)
        ]
        let socket: ControlListener.Socket
        switch endpoint {
        case .unix(let path): socket = .unix(descriptor: try Self.listen(path))
        case .tcp(let host, let port, let certificate, let key, let tokens):
            config.connection.keepalive.time = SilenceDeadline.pingInterval(for: lease)
            config.connection.keepalive.timeout = .nanoseconds(lease.nanoseconds)
            let tls = try ControlTLS.server(certificate: certificate, key: key)
            let check = TokenInterceptor(tokens: tokens, logger: logger)
            socket = .tcp(try Self.address(host, port), tls: tls, lease: lease, tokens: check)
            // Probes have no token. Any other service needs one, also one that is added later.
            interceptors.append(
                .apply(check, to: .allExcluding(services: [Grpc_Health_V1_Health.descriptor], methods: [])))
        }
        let listener = ControlListener(socket: socket, connections: connections)
        transport = HTTP2ServerTransport.Custom(listenerFactory: listener, config: config)
        server = GRPCServer(
            transport: transport,
            services: [
                ControlRequests(cluster: cluster, process: { ProcessFigures(metrics) }, views: views),
                BrokerRequests(cluster: cluster),
                ServicesRequests(cluster: cluster), HealthRequests(cluster: cluster),
            ], interceptorPipeline: interceptors)
    }

    /// Waits until calls are accepted, and returns the address: a path, or `https://HOST:PORT`.
    package func listening() async throws -> String {
        guard let address = await transport.listeningAddress else {
            throw ControlEndpointError("the control API does not listen; check that its address is free")
        }
        switch endpoint {
        case .unix(let path): return path
        case .tcp(let host, let port, _, _, _):
            let bound = address.ipv4?.port ?? address.ipv6?.port ?? port
            return "https://\(host.contains(":") ? "[\(host)]" : host):\(bound)"
        }
    }

    /// Runs until cancellation or a graceful shutdown, which lets running calls finish.
    package func run() async throws {
        defer { removeSocket() }
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { try await self.server.serve() }
            tasks.addTask {
                try await gracefulShutdown()
                self.server.beginGracefulShutdown()
                // A subscriber that has stopped reading would otherwise keep the scheduler from stopping.
                try await Task.sleep(for: .nanoseconds(Limits.controlStopPatience.nanoseconds))
            }
            defer {
                tasks.cancelAll()
                connections.closeAll()
            }
            try await tasks.next()
        }
    }

    private func removeSocket() {
        if case .unix(let path) = endpoint { removeFile(path) }
    }

    private static func listen(_ path: String) throws(ControlEndpointError) -> Int32 {
        do throws(PosixError) {
            return try UnixListener(path: path).release()
        } catch {
            let advice =
                UnixListener.isServed(path: path)
                ? "another scheduler serves this directory; stop it, or give --directory another one"
                : "give --directory a short path of your own"
            throw ControlEndpointError("cannot open the control socket: \(error); \(advice)")
        }
    }

    private static func address(
        _ host: String, _ port: Int
    ) throws(ControlEndpointError) -> NIOCore.SocketAddress {
        guard (0...65_535).contains(port) else {
            throw ControlEndpointError("port \(port) of the control address is not between 0 and 65535")
        }
        // This fails only if the host is not an IP address, which the message says.
        guard let address = try? NIOCore.SocketAddress(ipAddress: host, port: port) else {
            throw ControlEndpointError("the control API cannot listen at \(host): give an IP address")
        }
        return address
    }
}
