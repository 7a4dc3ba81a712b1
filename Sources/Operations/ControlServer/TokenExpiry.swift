internal import NIOCore
internal import NIOHPACK
internal import NIOHTTP2
internal import TaskModel

extension Limits {
    /// How often the token of an open call is checked. Most calls end before the first time.
    static let openCallTokenInterval = Interval.seconds(1)
}

/// Ends a call whose token has been removed from the file. Otherwise a stream would outlive it for ever.
final class TokenExpiry: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame.FramePayload

    /// An editor leaves the file empty for a moment, so one failed check ends nothing.
    private static let failedChecksMax = 2

    private let tokens: TokenInterceptor
    private var authorization: [String]?
    private var failedChecks = 0
    private var timer: Scheduled<Void>?

    init(tokens: TokenInterceptor) { self.tokens = tokens }

    func handlerRemoved(context: ChannelHandlerContext) { timer.take()?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if authorization == nil, case .headers(let frame) = unwrapInboundIn(data) {
            let values: [String] = frame.headers["authorization"]
            authorization = values
            // Probes need no token, and other calls without one are refused when they begin.
            let isProbe = frame.headers.first(name: ":path") == "/grpc.health.v1.Health/Watch"
            if !isProbe, !values.isEmpty { scheduleCheck(context) }
        }
        context.fireChannelRead(data)
    }

    private func scheduleCheck(_ context: ChannelHandlerContext) {
        let delay = TimeAmount.nanoseconds(Limits.openCallTokenInterval.nanoseconds)
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: delay) { [self] in
            failedChecks = tokens.isValid(authorization: authorization ?? []) ? 0 : failedChecks + 1
            if failedChecks < Self.failedChecksMax { return scheduleCheck(context) }
            tokens.reportEndedCall()
            context.close(promise: nil)
        }
    }
}
