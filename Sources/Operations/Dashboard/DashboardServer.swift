internal import HummingbirdCore
internal import HummingbirdTLS
package import Inspection
package import Logging
internal import NIOCore
internal import NIOPosix
internal import NIOSSL
internal import PortGuard
internal import ServiceLifecycle
internal import TaskModel

/// Serves the page, the views, the metrics and the probes over HTTP.
package struct DashboardServer: Service {
    private let settings: DashboardSettings
    private let channel: any ServerChildChannel
    private let logger: Logger
    private let bound = AsyncStream<Int>.makeStream()

    package init(
        _ settings: DashboardSettings, views: [View], probes: Probes, logger: Logger
    ) throws(DashboardError) {
        var quiet = logger
        // At its lower levels, Hummingbird may quote a request, and so a token.
        quiet.logLevel = .critical
        (self.settings, self.logger) = (settings, quiet)
        let routes = Routes(settings: settings, views: views, probes: probes)
        let admission = Admission()
        let size = Limits.dashboardRequestBytesMax
        let http = HTTP1Channel(
            responder: { (request, writer: consuming ResponseWriter, channel) in
                let token = routes.validToken(of: request.head)
                let stays = try await admission.keeps(channel, hasToken: token != nil)
                try await routes.respond(to: request.head, token: token ?? "", isLast: !stays, writer)
                if !stays { try await admission.dismiss(channel) }
            },
            configuration: .init(
                additionalChannelHandlers: [FirstRequestHandler()], idleTimeout: Limits.dashboardIdleTimeout,
                httpDecoderConfiguration: .init(maxHeaderFieldSize: size, maxHeaderListSize: size)))
        guard let (certificate, key) = settings.tls else {
            channel = LimitedChannel(http, admission)
            return
        }
        do {
            var tls = TLSConfiguration.makeServerConfiguration(
                certificateChain: try NIOSSLCertificate.fromPEMFile(certificate).map { .certificate($0) },
                privateKey: .privateKey(try NIOSSLPrivateKey(file: key, format: .pem)))
            tls.minimumTLSVersion = .tlsv12
            channel = LimitedChannel(try TLSChannel(http, tlsConfiguration: tls), admission)
        } catch {
            throw DashboardError(
                description: "the dashboard cannot use the certificate \(certificate) with the key \(key): "
                    + "\(error); give two PEM files that belong together")
        }
    }

    /// Waits until requests are accepted, and returns the URL of the page. It may be called once.
    package func listening() async throws -> String {
        for await port in bound.stream { return settings.url(port: port) }
        throw CancellationError()
    }

    package func run() async throws {
        defer { bound.continuation.finish() }
        for port in settings.ports {
            let server = channel.server(
                configuration: ServerConfiguration(
                    address: .hostname(settings.host, port: port), backlog: Limits.guardedPortBacklog),
                onServerRunning: { bound.continuation.yield($0.localAddress?.port ?? port) },
                // With one thread, connections are not accepted faster than their guards count them.
                eventLoopGroup: MultiThreadedEventLoopGroup.singleton.next(), logger: logger)
            do {
                // Streams of events never end, so there is nothing to wait for.
                return try await cancelWhenGracefulShutdown { try await server.run() }
            } catch is CancellationError {
                return
            } catch {
                if port != settings.ports.last { continue }
                throw DashboardError(
                    description: "the dashboard cannot listen on port \(port) of \(settings.host): \(error); "
                        + "give --dashboard-listen another address")
            }
        }
    }
}
