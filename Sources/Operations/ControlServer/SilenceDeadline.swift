internal import NIOCore
internal import TaskModel

/// Closes a connection whose peer has been silent for its lease, so that a consumer that has vanished gives
/// its messages back. gRPC's keepalive makes a healthy peer speak. But if a ping is not answered, it only
/// begins a graceful shutdown, which waits for that same peer.
final class SilenceDeadline: ChannelInboundHandler {
    typealias InboundIn = Any

    /// Silence is counted in checks and not by the clock, so that a pause of this process is not taken for
    /// silence of the peer.
    private static let checksPerLease: Int64 = 6

    private let lease: Interval
    private var silentChecks: Int64 = 0
    private var timer: Scheduled<Void>?

    init(lease: Interval) { self.lease = lease }

    /// The silence after which gRPC must send a ping.
    static func pingInterval(for lease: Interval) -> Duration { .nanoseconds(lease.nanoseconds / 3) }

    func handlerAdded(context: ChannelHandlerContext) { scheduleCheck(context) }

    func handlerRemoved(context: ChannelHandlerContext) { timer?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        silentChecks = 0
        context.fireChannelRead(data)
    }

    private func scheduleCheck(_ context: ChannelHandlerContext) {
        let delay = TimeAmount.nanoseconds(lease.nanoseconds / Self.checksPerLease)
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: delay) { [self] in
            silentChecks += 1
            // This handler stands below TLS, so closing does not wait for the peer to end it.
            if silentChecks > Self.checksPerLease { return context.close(promise: nil) }
            scheduleCheck(context)
        }
    }
}
