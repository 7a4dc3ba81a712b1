internal import GRPCNIOTransportHTTP2TransportServices
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
internal import TaskModel

/// Accepts the connections of the control API, and puts TLS and the deadlines before gRPC's handlers.
///
/// gRPC's own listener for Linux depends on X.509 and a second copy of BoringSSL, which take minutes to
/// compile. On Linux, the module for Apple's Transport Services contains only the core of the transport.
struct ControlListener: HTTP2ServerTransport.ListenerFactory {
    typealias Configurator = HTTP2ServerTransport.ConnectionConfigurator

    enum Socket {
        case unix(descriptor: Int32)
        case tcp(NIOCore.SocketAddress, tls: NIOSSLContext, lease: Interval)
    }

    let socket: Socket
    let connections: OpenConnections

    var eventLoopGroup: any EventLoopGroup { MultiThreadedEventLoopGroup.singleton }

    func makeListeningChannel(
        listenerConfigurator: HTTP2ServerTransport.ListenerConfigurator, connectionConfigurator: Configurator
    ) async throws -> NIOAsyncChannel<Configurator.ConnectionChannel, Never> {
        let bootstrap = ServerBootstrap(group: eventLoopGroup)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { listenerConfigurator.configure(channel: $0) }
        switch socket {
        case .unix(let descriptor):
            return try await bootstrap.bind(descriptor) { channel in
                connections.add(channel)
                return connectionConfigurator.configure(channel: channel, tls: .none)
            }
        case .tcp(let address, let tls, let lease):
            return try await bootstrap.bind(to: address) { channel in
                connections.add(channel)
                return channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        SilenceDeadline(lease: lease), NIOSSLServerHandler(context: tls), HandshakeDeadline())
                }.flatMap {
                    connectionConfigurator.configure(channel: channel, tls: .configured(requireALPN: false))
                }
            }
        }
    }
}
