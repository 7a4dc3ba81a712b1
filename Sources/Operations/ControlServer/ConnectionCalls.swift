internal import NIOCore
internal import NIOHPACK
internal import NIOHTTP2
internal import PortGuard
internal import TaskModel

/// Follows the calls of a TCP connection. It tells the connection's guard of the first valid token, limits
/// the calls before it, and ends a connection that has had no call for long.
///
/// gRPC's own `maxIdleTime` leaks a timer and a handler for each connection, also for those of strangers.
final class ConnectionCalls: ChannelInboundHandler {
    typealias InboundIn = Any

    let strangerGuard: StrangerGuard
    private let tokens: TokenInterceptor
    private var open = 0
    private var tokenlessPlaces = 0
    private var lastEnd = NIODeadline.now()
    private var timer: Scheduled<Void>?

    init(strangers: StrangerTable, tokens: TokenInterceptor) {
        self.tokens = tokens
        strangerGuard = StrangerGuard(
            table: strangers, bytesMax: Limits.tokenlessControlBytesMax, askToLeave: Self.sendGoAway)
    }

    func handlerAdded(context: ChannelHandlerContext) { checkIdleness(context) }

    func handlerRemoved(context: ChannelHandlerContext) { timer.take()?.cancel() }

    func opened(_ stream: any Channel) throws {
        open += 1
        stream.closeFuture.assumeIsolated().whenComplete { [self] _ in (open, lastEnd) = (open - 1, .now()) }
        try stream.pipeline.syncOperations.addHandler(TokenExpiry(tokens: tokens), position: .first)
        if strangerGuard.isAdmitted { return }
        try stream.pipeline.syncOperations.addHandler(EarlyCall(of: self), position: .first)
    }

    fileprivate func judge(_ headers: HPACKHeaders, of stream: any Channel) {
        if strangerGuard.isAdmitted { return }
        if tokens.isValid(authorization: headers["authorization"]) { return strangerGuard.admit() }
        // One byte on the wire can stand for a whole field. HPACK adds 32 bytes to the size of each.
        let bytes = headers.reduce(0) { $0 + $1.name.utf8.count + $1.value.utf8.count + 32 }
        let places = 1 + bytes / Limits.tokenlessHeaderBytesPerCall
        tokenlessPlaces += places
        stream.closeFuture.assumeIsolated().whenComplete { _ in self.tokenlessPlaces -= places }
        if tokenlessPlaces > Limits.tokenlessCallsMax { return strangerGuard.drop() }
        strangerGuard.takePlace(for: stream)
    }

    private func checkIdleness(_ context: ChannelHandlerContext) {
        let end = (open > 0 ? .now() : lastEnd) + .nanoseconds(Limits.controlIdleTimeout.nanoseconds)
        if end <= .now() { return context.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent()) }
        timer = context.eventLoop.assumeIsolated().scheduleTask(deadline: end) { self.checkIdleness(context) }
    }

    /// The frame bypasses NIO's handler, which would from then on refuse the calls that are on their way.
    private static func sendGoAway(on channel: any Channel) {
        // Length, type, flags and stream; then the highest possible id of a last stream, and no error.
        let frame = ByteBuffer(bytes: [0, 0, 8, 7, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0])
        // The handler is missing only if the connection has ended.
        try? channel.pipeline.syncOperations.context(handlerType: NIOHTTP2Handler.self)
            .writeAndFlush(NIOAny(frame), promise: nil)
    }
}

/// A call that begins before its connection has shown a token. Its headers are judged here, because a large
/// request would use up the connection's bytes before gRPC's interceptor has run.
private final class EarlyCall: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame.FramePayload

    private let calls: ConnectionCalls
    private var isEndless = false

    init(of calls: ConnectionCalls) { self.calls = calls }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var isComplete = false
        switch unwrapInboundIn(data) {
        case .headers(let frame):
            calls.judge(frame.headers, of: context.channel)
            isEndless = frame.headers.first(name: ":path") == "/grpc.health.v1.Health/Watch"
            isComplete = frame.endStream
        case .data(let frame): isComplete = frame.endStream
        default: break
        }
        if isComplete, !isEndless {
            let strangerGuard = calls.strangerGuard
            strangerGuard.pause()
            context.channel.closeFuture.assumeIsolated().whenComplete { _ in strangerGuard.resume() }
        }
        context.fireChannelRead(data)
    }
}
