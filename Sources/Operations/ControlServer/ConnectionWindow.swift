internal import NIOCore
internal import NIOHTTP2
internal import TaskModel

/// Keeps the window of a connection so wide that NIO need not renew it.
///
/// While NIO's renewal waits behind a full socket, it adds another for each frame that arrives. Their sum
/// overflows the window, which closes the connection. Memory is bounded by the windows of the calls, as NIO
/// too renews this one whether or not the bytes were read.
final class ConnectionWindow: ChannelInboundHandler {
    typealias InboundIn = Any

    private var owed = Limits.controlConnectionWindowBytes

    /// Counts the bytes of one call.
    final class Meter: ChannelInboundHandler {
        typealias InboundIn = HTTP2Frame.FramePayload

        private let window: ConnectionWindow

        init(of window: ConnectionWindow) { self.window = window }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            if case .data(let frame) = unwrapInboundIn(data), let connection = context.channel.parent {
                window.renew(frame.data.readableBytes, on: connection)
            }
            context.fireChannelRead(data)
        }
    }

    private func renew(_ bytes: Int, on connection: any Channel) {
        owed += bytes
        guard owed >= Limits.controlWindowBytes else { return }
        let frame = HTTP2Frame(streamID: .rootStream, payload: .windowUpdate(windowSizeIncrement: owed))
        owed = 0
        connection.pipeline.syncOperations.writeAndFlush(NIOAny(frame), promise: nil)
    }
}
