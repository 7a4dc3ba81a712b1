internal import NIOCore
internal import NIOHTTP2

/// Flushes the headers of a response as soon as they are written, so that its message cannot overtake them.
///
/// gRPC holds back a single response until its status is known or the socket is full. If that happens while
/// the connection reads, NIO queues the headers until the read ends, but sends the message as soon as there
/// is room. It then takes its own order for an error, and closes the connection with all of its calls.
final class HeadersFirst: ChannelOutboundHandler {
    typealias OutboundIn = HTTP2Frame.FramePayload

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        context.write(data, promise: promise)
        if case .headers(let frame) = unwrapOutboundIn(data), !frame.endStream { context.flush() }
    }
}
