internal import GRPCCore
internal import NIOCore
internal import NIOHPACK
internal import NIOHTTP2
internal import TaskModel

/// Refuses a request that is too large as soon as its length has arrived. gRPC's transport has only one
/// limit for all services, and resets the stream without saying why.
final class RequestSizeGuard: ChannelDuplexHandler {
    typealias InboundIn = HTTP2Frame.FramePayload
    typealias OutboundIn = HTTP2Frame.FramePayload
    typealias OutboundOut = HTTP2Frame.FramePayload

    /// A gRPC message begins with a flag and its length, a big-endian u32.
    private static let prefixBytes = 5

    private var isForBroker = false
    private var prefix: [UInt8] = []
    /// What is left of the present message.
    private var remaining = 0
    private var hasResponded = false
    private var hasEnded = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .headers(let frame):
            if let path = frame.headers.first(name: ":path") {
                isForBroker = path.hasPrefix("/isthmus.broker.")
            }
        case .data(let frame):
            if case .byteBuffer(let bytes) = frame.data, let length = excessiveLength(in: bytes) {
                return refuse(length, context)
            }
        default: break
        }
        context.fireChannelRead(data)
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .headers(let frame) = unwrapOutboundIn(data) {
            (hasResponded, hasEnded) = (true, frame.endStream)
        }
        context.write(data, promise: promise)
    }

    private var limit: Int { isForBroker ? Limits.brokerRequestBytesMax : Limits.controlRequestBytesMax }

    private func excessiveLength(in bytes: ByteBuffer) -> Int? {
        var bytes = bytes
        while true {
            let skipped = min(remaining, bytes.readableBytes)
            bytes.moveReaderIndex(forwardBy: skipped)
            remaining -= skipped
            guard let byte = bytes.readInteger(as: UInt8.self) else { return nil }
            prefix.append(byte)
            guard prefix.count == Self.prefixBytes else { continue }
            remaining = prefix.dropFirst().reduce(0) { $0 << 8 | Int($1) }
            prefix.removeAll(keepingCapacity: true)
            if remaining > limit { return remaining }
        }
    }

    private func refuse(_ length: Int, _ context: ChannelHandlerContext) {
        if !hasEnded {
            var headers: HPACKHeaders =
                hasResponded ? [:] : [":status": "200", "content-type": "application/grpc"]
            var message = "the request is too large: it has \(length) bytes, and the limit is \(limit)"
            if isForBroker {
                message += "; the values of one call may have 8 MiB, so send fewer or smaller ones"
                headers.add(name: RPCError.serviceCodeKey, value: "tooLarge")
            }
            headers.add(name: "grpc-status", value: "\(RPCError.Code.resourceExhausted.rawValue)")
            headers.add(name: "grpc-message", value: message)
            context.writeAndFlush(
                wrapOutboundOut(.headers(.init(headers: headers, endStream: true))), promise: nil)
            hasEnded = true
        }
        // HTTP/2's way of telling the caller that the response is complete, and the rest is not needed.
        context.writeAndFlush(wrapOutboundOut(.rstStream(.noError)), promise: nil)
    }
}
