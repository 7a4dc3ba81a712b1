internal import NIOCore
internal import NIOSSL
internal import PortGuard
internal import Synchronization
internal import TaskModel

/// Decides by its first request whether a connection may stay. Without a valid token it gets one answer, so
/// no browser or probe sends a request just as the time of its connection runs out.
final class Admission: Sendable {
    private let strangers = StrangerTable()
    private let admitted = Atomic(0)

    /// Adds a guard to a pipeline that is otherwise complete.
    func addGuard(to channel: any Channel) throws {
        let pipeline = channel.pipeline.syncOperations
        let handler = StrangerGuard(table: strangers, bytesMax: Limits.dashboardRequestBytesMax) { _ in }
        try pipeline.addHandler(handler, position: .first)
        // It is missing if the port has no TLS.
        let tls: (any ChannelHandler)? = try? pipeline.handler(type: NIOSSLServerHandler.self)
        try pipeline.addHandler(handler.feeder, position: .after(tls ?? handler))
    }

    /// Whether the connection stays open after this request. Throws if it is closed.
    func keeps(_ channel: any Channel, hasToken: Bool) async throws -> Bool {
        try await channel.eventLoop.submit {
            let handler = try channel.strangerGuard
            guard hasToken, !handler.isAdmitted else { return handler.isAdmitted }
            let count = self.admitted.add(1, ordering: .relaxed).newValue
            channel.closeFuture.whenComplete { _ in self.admitted.subtract(1, ordering: .relaxed) }
            guard count <= Limits.dashboardConnectionsMax else {
                handler.drop()
                throw ChannelError.ioOnClosedChannel
            }
            handler.admit()
            return handler.isAdmitted
        }.get()
    }

    /// Ends a connection that has got its one answer.
    func dismiss(_ channel: any Channel) async throws {
        try await channel.eventLoop.submit {
            channel.close(mode: .output, promise: nil)
            try channel.strangerGuard.dismiss()
        }.get()
    }
}

/// Stands behind the parser, and holds back what follows the head of the first request.
final class FirstRequestHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = Any

    private var hasPaused = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // The guard is missing only if the connection has ended.
        if !hasPaused { try? context.channel.strangerGuard.pause() }
        hasPaused = true
        context.fireChannelRead(data)
    }
}

extension Channel {
    fileprivate var strangerGuard: StrangerGuard {
        get throws { try pipeline.syncOperations.handler(type: StrangerGuard.self) }
    }
}
