internal import NIOCore
internal import NIOHTTP2

/// Answers the first ping after each response before NIO can count it.
///
/// The gRPC libraries of Go and Java measure their link with a ping whenever data arrives, which gRPC allows.
/// NIO closes a connection after 200 pings in 30 seconds, and gRPC's transport has no setting for that.
/// All other bytes pass unchanged, so pings without responses are still limited.
final class BandwidthPings: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private static let prefaceBytes = 24
    /// The length, type, flags and stream of a ping.
    private static let header: [UInt8] = [0, 0, 8, 6, 0, 0, 0, 0, 0]
    private static let pingBytes = header.count + 8

    /// What is left of the present frame.
    private var remaining = prefaceBytes
    /// The beginning of a header or of a ping.
    private var incomplete: [UInt8] = []
    private var hasWritten = false

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        // The answer to a ping must not earn the next one.
        if unwrapOutboundIn(data).readableBytes != Self.pingBytes { hasWritten = true }
        context.write(data, promise: promise)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        if !incomplete.isEmpty { bytes = ByteBuffer(bytes: incomplete + bytes.readableBytesView) }
        while let header = bytes.viewBytes(at: bytes.readerIndex + remaining, length: Self.header.count) {
            guard hasWritten, header.elementsEqual(Self.header) else {
                remaining += header.count + header.prefix(3).reduce(0) { $0 << 8 | Int($1) }
                continue
            }
            guard let payload = bytes.getInteger(at: header.endIndex, as: UInt64.self) else { break }
            pass(&bytes, context)
            bytes.moveReaderIndex(forwardBy: Self.pingBytes)
            hasWritten = false
            let answer = HTTP2Frame(
                streamID: .rootStream, payload: .ping(.init(withInteger: payload), ack: true))
            context.pipeline.syncOperations.writeAndFlush(NIOAny(answer), promise: nil)
        }
        pass(&bytes, context)
        incomplete = Array(bytes.readableBytesView)
    }

    private func pass(_ bytes: inout ByteBuffer, _ context: ChannelHandlerContext) {
        let count = min(remaining, bytes.readableBytes)
        guard count > 0, let slice = bytes.readSlice(length: count) else { return }
        remaining -= count
        context.fireChannelRead(wrapInboundOut(slice))
    }
}
