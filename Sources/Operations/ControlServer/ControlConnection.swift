internal import GRPCCore
internal import GRPCNIOTransportHTTP2TransportServices
internal import NIOCore
internal import NIOHPACK
internal import NIOHTTP2
internal import NIOPosix
internal import NIOSSL
internal import Posix
internal import Synchronization

/// One connection of a client to the control API.
struct ControlConnection: Sendable {
    private typealias Configured = HTTP2ClientTransport.WrappedChannel.ConfiguredChannel

    let transport: HTTP2ClientTransport.WrappedChannel
    private let observer: ChannelObserver

    init(to address: ControlAddress, tls: NIOSSLContext?) async throws {
        var config = HTTP2ClientTransport.WrappedChannel.Config.defaults
        switch address {
        case .unix: config.http2.authority = "localhost"
        case .https(let host, let port, _, _):
            config.http2.authority = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
            config.channelDebuggingCallbacks.onCreateHTTP2Stream = {
                $0.pipeline.addHandler(HTTPSScheme(), position: .first)
            }
        }
        let observer = ChannelObserver()
        self.observer = observer
        transport = try await .wrapping(config: config) { configure in
            let configured = try await Self.connect(to: address) { channel in
                channel.eventLoop.makeCompletedFuture {
                    let pipeline = channel.pipeline.syncOperations
                    if let tls, case .https(let host, _, _, _) = address {
                        // An IP address is not sent as the server name in the TLS handshake, and is checked
                        // against the addresses in the certificate (IP SAN).
                        let name = addressFamily(of: host) == nil ? host : nil
                        try pipeline.addHandler(NIOSSLClientHandler(context: tls, serverHostname: name))
                    }
                    try pipeline.addHandler(observer)
                }.flatMap { configure(channel) }
            }
            observer.channel.withLock { $0 = configured.channel }
            return configured
        }
    }

    var isOpen: Bool { observer.channel.withLock { $0?.isActive == true } }
    /// What has ended the connection, such as a certificate that is not trusted. gRPC does not pass it on.
    var failure: (any Error)? { observer.failure.withLock { $0 } }

    /// Serves calls until the connection ends or the task is cancelled. The calls report any error.
    func run() async { try? await transport.connect() }

    func close() { observer.channel.withLock { $0 }?.close(promise: nil) }

    private static func connect(
        to address: ControlAddress,
        _ initialize: @escaping @Sendable (any Channel) -> EventLoopFuture<Configured>
    ) async throws -> Configured {
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        switch address {
        case .unix(let path):
            return try await bootstrap.connect(unixDomainSocketPath: path, channelInitializer: initialize)
        case .https(let host, let port, _, _):
            return try await bootstrap.connect(host: host, port: port, channelInitializer: initialize)
        }
    }
}

/// Keeps the channel and its first error.
private final class ChannelObserver: ChannelInboundHandler, Sendable {
    typealias InboundIn = Any

    let channel = Mutex<(any Channel)?>(nil)
    let failure = Mutex<(any Error)?>(nil)

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        failure.withLock { $0 = $0 ?? error }
        context.fireErrorCaught(error)
    }
}

/// Corrects the scheme of a request, which a proxy may check. gRPC says `http` on every wrapped channel.
private final class HTTPSScheme: ChannelOutboundHandler, Sendable {
    typealias OutboundIn = HTTP2Frame.FramePayload
    typealias OutboundOut = HTTP2Frame.FramePayload

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .headers(var frame) = unwrapOutboundIn(data) else {
            return context.write(data, promise: promise)
        }
        // `replaceOrAdd` would move the field behind the regular ones, where HTTP/2 forbids it.
        var headers = HPACKHeaders()
        for (name, value, indexing) in frame.headers {
            headers.add(name: name, value: name == ":scheme" ? "https" : value, indexing: indexing)
        }
        frame.headers = headers
        context.write(wrapOutboundOut(.headers(frame)), promise: promise)
    }
}
