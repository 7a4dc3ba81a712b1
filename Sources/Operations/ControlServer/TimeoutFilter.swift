internal import NIOCore
internal import NIOHPACK
internal import NIOHTTP2

/// Removes a negative `grpc-timeout`, on which gRPC traps before any token is checked. gRPC itself ignores
/// the other malformed values.
final class TimeoutFilter: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame.FramePayload
    typealias InboundOut = HTTP2Frame.FramePayload

    private static let name = "grpc-timeout"

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .headers(var frame) = unwrapInboundIn(data),
            frame.headers[Self.name].contains(where: { $0.utf8.contains(UInt8(ascii: "-")) })
        else { return context.fireChannelRead(data) }
        frame.headers.remove(name: Self.name)
        context.fireChannelRead(wrapInboundOut(.headers(frame)))
    }
}
