internal import HummingbirdCore
internal import Logging
internal import NIOCore
internal import TaskModel

/// Keeps peers from holding on to the server: it gives each connection a guard, drops those that do not
/// read, and closes all when the server is cancelled. Hummingbird would wait for their peers.
final class LimitedChannel<Base: ServerChildChannel>: ServerChildChannel {
    private let base: Base
    private let admission: Admission

    init(_ base: Base, _ admission: Admission) { (self.base, self.admission) = (base, admission) }

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Base.Value> {
        channel.setOption(.socketOption(.so_sndbuf), value: Limits.dashboardSendBufferBytes).flatMapThrowing {
            try channel.pipeline.syncOperations.addHandlers(
                IdleStateHandler(writeTimeout: Limits.dashboardStallTimeout), StallHandler())
        }.flatMap { self.base.setup(channel: channel, logger: logger) }.flatMapThrowing { value in
            // A server that is cancelled discards the connections that it has not handled yet, and NIO traps
            // if one is released while it is open.
            channel.closeFuture.whenComplete { _ in withExtendedLifetime(value) {} }
            try self.admission.addGuard(to: channel)
            return value
        }
    }

    func handle(value: Base.Value, logger: Logger) async {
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
