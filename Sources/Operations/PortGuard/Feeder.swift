internal import NIOCore

/// Passes decrypted input on in the steps that its guard allows. One TLS record may hold a thousand requests,
/// and a parser would start them all before the first is judged.
final class Feeder: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    var owner: StrangerGuard?
    private(set) var passed = 0
    private var context: ChannelHandlerContext?
    private var waiting = ByteBuffer()
    private var isFeeding = false
    private var isEndWaiting = false

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if owner?.isAdmitted == true, waiting.readableBytes == 0 { return context.fireChannelRead(data) }
        waiting.writeImmutableBuffer(unwrapInboundIn(data))
        feed()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if waiting.readableBytes > 0, event as? ChannelEvent == .inputClosed {
            isEndWaiting = true
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func feed() {
        guard !isFeeding, let context, let owner else { return }
        isFeeding = true
        defer { isFeeding = false }
        while waiting.readableBytes > 0 {
            let count = owner.allowance(of: waiting.readableBytes)
            // A slice would keep the whole buffer alive.
            guard count > 0, let step = waiting.readBytes(length: count) else { return }
            passed += count
            context.fireChannelRead(wrapInboundOut(ByteBuffer(bytes: step)))
            context.fireChannelReadComplete()
        }
        waiting = ByteBuffer()
        if isEndWaiting {
            isEndWaiting = false
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
    }
}
