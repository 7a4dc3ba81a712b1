internal import NIOCore

/// Accepts further connections only when the threads of the last ones have had a turn. Otherwise a flood
/// would use up the descriptors while a thread is busy, before any guard has counted its connections.
final class AcceptPacing: ChannelDuplexHandler {
    typealias InboundIn = any Channel
    typealias OutboundIn = Any

    private var waiting = 0
    private var wantsRead = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        waiting += 1
        context.fireChannelRead(data)
        let turn = unwrapInboundIn(data).eventLoop.submit {}
        turn.hop(to: context.eventLoop).assumeIsolated().whenComplete { [self] _ in
            waiting -= 1
            if wantsRead { read(context: context) }
        }
    }

    func read(context: ChannelHandlerContext) {
        wantsRead = waiting > 0
        if !wantsRead { context.read() }
    }
}
