internal import HummingbirdCore
internal import Logging
internal import NIOCore
internal import Synchronization
internal import TaskModel

/// Keeps peers from holding on to the server: it limits the number of connections, drops those that do not
/// read, and closes all when the server is cancelled. Hummingbird would wait for their peers.
final class LimitedChannel<Base: ServerChildChannel>: ServerChildChannel {
    private let base: Base
    private let open = Atomic(0)

    init(_ base: Base) { self.base = base }

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Base.Value> {
        channel.setOption(.socketOption(.so_sndbuf), value: Limits.dashboardSendBufferBytes).flatMapThrowing {
            try channel.pipeline.syncOperations.addHandlers(
                IdleStateHandler(writeTimeout: Limits.dashboardStallTimeout), StallHandler())
        }.flatMap { self.base.setup(channel: channel, logger: logger) }.map { value in
            // A server that is cancelled discards the connections that it has not handled yet, and NIO traps
            // if one is released while it is open.
            channel.closeFuture.whenComplete { _ in withExtendedLifetime(value) {} }
            return value
        }
    }

    func handle(value: Base.Value, logger: Logger) async {
        if open.add(1, ordering: .relaxed).newValue > Limits.dashboardConnectionsMax { drop(value.channel) }
        defer { open.subtract(1, ordering: .relaxed) }
        await withTaskCancellationHandler {
            await base.handle(value: value, logger: logger)
        } onCancel: {
            drop(value.channel)
        }
    }

    private func drop(_ channel: any Channel) {
        channel.pipeline.fireUserInboundEventTriggered(IdleStateHandler.IdleStateEvent.write)
    }
}

/// It stands below TLS, whose orderly close would wait for the peer.
private final class StallHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is IdleStateHandler.IdleStateEvent {
            context.close(promise: nil)
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }
}
