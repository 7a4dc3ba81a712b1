internal import GRPCNIOTransportHTTP2TransportServices
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
internal import PortGuard
internal import TaskModel

/// Accepts the connections of the control API, and puts TLS and the guards before gRPC's handlers.
///
/// gRPC's own listener for Linux depends on X.509 and a second copy of BoringSSL, which take minutes to
/// compile. On Linux, the module for Apple's Transport Services contains only the core of the transport.
struct ControlListener: HTTP2ServerTransport.ListenerFactory {
    typealias Configurator = HTTP2ServerTransport.ConnectionConfigurator

    enum Socket {
        case unix(descriptor: Int32)
        case tcp(NIOCore.SocketAddress, tls: NIOSSLContext, lease: Interval, tokens: TokenInterceptor)
    }

    let socket: Socket
    let connections: OpenConnections

    var eventLoopGroup: any EventLoopGroup { MultiThreadedEventLoopGroup.singleton }

    /// Adds the guards to an accepted stream.
    @Sendable static func prepare(stream: any Channel) -> EventLoopFuture<Void> {
        stream.eventLoop.makeCompletedFuture {
            try stream.pipeline.syncOperations.addHandlers(
                HeadersFirst(), TimeoutFilter(), RequestSizeGuard(), position: .first)
            if let window = try stream.parent?.pipeline.syncOperations.handler(type: ConnectionWindow.self) {
                try stream.pipeline.syncOperations.addHandler(
                    ConnectionWindow.Meter(of: window), position: .first)
            }
            // A connection to the Unix socket has none.
            let calls = try? stream.parent?.pipeline.syncOperations.handler(type: ConnectionCalls.self)
            try calls?.opened(stream)
        }
    }

    func makeListeningChannel(
        listenerConfigurator: HTTP2ServerTransport.ListenerConfigurator, connectionConfigurator: Configurator
    ) async throws -> NIOAsyncChannel<Configurator.ConnectionChannel, Never> {
        let bootstrap = ServerBootstrap(group: eventLoopGroup)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.backlog, value: Int32(Limits.guardedPortBacklog))
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPacing())
                }.flatMap { listenerConfigurator.configure(channel: channel) }
            }
        switch socket {
        case .unix(let descriptor):
            return try await bootstrap.bind(descriptor) { channel in
                connections.add(channel)
                return channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(ConnectionWindow(), BandwidthPings())
                }.flatMap { connectionConfigurator.configure(channel: channel, tls: .none) }
            }
        case .tcp(let address, let tls, let lease, let tokens):
            let strangers = StrangerTable()
            return try await bootstrap.bind(to: address) { channel in
                connections.add(channel)
                return channel.eventLoop.makeCompletedFuture {
                    let calls = ConnectionCalls(strangers: strangers, tokens: tokens)
                    try channel.pipeline.syncOperations.addHandlers(
                        calls.strangerGuard, calls, SilenceDeadline(lease: lease),
                        NIOSSLServerHandler(context: tls), calls.strangerGuard.feeder, ConnectionWindow(),
                        BandwidthPings())
                }.flatMap {
                    connectionConfigurator.configure(channel: channel, tls: .configured(requireALPN: false))
                }
            }
        }
    }
}
