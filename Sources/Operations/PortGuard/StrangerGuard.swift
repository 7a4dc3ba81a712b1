package import NIOCore
internal import TaskModel

/// Limits the time and the bytes of a connection until its server has seen a valid token and calls `admit`.
///
/// It is the first handler, so it counts the TLS handshake too, and closes without waiting for the peer.
/// Its `feeder` belongs between TLS and the parser.
package final class StrangerGuard: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundIn = Any

    private enum State { case stranger, dismissed, admitted }
    private struct Eviction {}

    /// NIO's default.
    private static let usualReadsPerTurn: UInt = 4

    private let table: StrangerTable
    private let bytesMax: Int
    private var askToLeave: ((any Channel) -> Void)?
    private let input = Feeder()
    private var context: ChannelHandlerContext?
    private var state = State.stranger
    private var timer: Scheduled<Void>?
    private var end = NIODeadline.distantFuture
    private var received = 0
    private var unanswered = 0
    private var wantsRead = false

    /// - Parameter askToLeave: tells the peer to use a new connection, if the protocol can.
    package init(table: StrangerTable, bytesMax: Int, askToLeave: @escaping (any Channel) -> Void) {
        (self.table, self.bytesMax, self.askToLeave) = (table, bytesMax, askToLeave)
    }

    package var feeder: any ChannelHandler { input }
    package var isAdmitted: Bool { state == .admitted }

    /// Lifts all limits, unless input has been discarded already.
    package func admit() {
        guard state == .stranger, let context else { return }
        state = .admitted
        timer?.cancel()
        table.remove(context.channel)
        setReads(AdaptiveRecvByteBufferAllocator(), perTurn: Self.usualReadsPerTurn)
        proceed()
    }

    /// Counts the connection or one of its streams among the strangers, until it is closed.
    package func takePlace(for channel: any Channel) {
        guard let context else { return }
        table.add(channel, of: context.channel)?.pipeline.fireUserInboundEventTriggered(Eviction())
        channel.closeFuture.whenComplete { [table] _ in table.remove(channel) }
    }

    /// Holds further input back until `resume`, so that complete requests do not pile up.
    package func pause() { unanswered += 1 }

    package func resume() {
        unanswered -= 1
        guard state == .stranger, let context, context.channel.isActive else { return }
        if input.passed > Limits.tokenlessAnsweredBytesMax { askToLeave.take()?(context.channel) }
        proceed()
    }

    /// Discards all further input, and closes soon. Closing at once would reset the connection, and the peer
    /// might never read why it was refused.
    package func dismiss() {
        guard state == .stranger, let context else { return }
        state = .dismissed
        giveNotice(context)
        proceed()
    }

    /// Closes the connection without a word.
    package func drop() {
        guard let context else { return }
        state = .dismissed
        // The caller may be in the middle of a parser, which does not expect to be closed there.
        context.eventLoop.assumeIsolated().execute { self.context?.close(promise: nil) }
    }

    package func handlerAdded(context: ChannelHandlerContext) {
        (self.context, input.owner) = (context, self)
        setReads(FixedSizeRecvByteBufferAllocator(capacity: Limits.tokenlessReadBytes), perTurn: 1)
    }

    package func handlerRemoved(context: ChannelHandlerContext) {
        (self.context, input.owner) = (nil, nil)
        timer.take()?.cancel()
    }

    package func channelActive(context: ChannelHandlerContext) {
        schedule(at: .now() + Limits.tokenlessTime) { self.giveNotice(context) }
        end = .now() + Limits.tokenlessTime + Limits.tokenlessGraceTime
        takePlace(for: context.channel)
        context.fireChannelActive()
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if state == .stranger {
            received += unwrapInboundIn(data).readableBytes
            if received > bytesMax { dismiss() }
            dropIfNotReading()
        }
        if state != .dismissed { context.fireChannelRead(data) }
    }

    package func read(context: ChannelHandlerContext) {
        wantsRead = state == .stranger && unanswered > 0
        if !wantsRead { context.read() }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event is Eviction else { return context.fireUserInboundEventTriggered(event) }
        if !isAdmitted { drop() }
    }

    /// How many of the bytes that wait the parser may have now.
    func allowance(of waiting: Int) -> Int {
        if isAdmitted { return waiting }
        dropIfNotReading()
        return state == .stranger && unanswered == 0 ? min(waiting, Limits.tokenlessStepBytes) : 0
    }

    /// All that an honest stranger is sent fits into the kernel's buffer.
    private func dropIfNotReading() {
        // During an answer, bytes also wait for their flush. The option fails only on a closed channel.
        guard state == .stranger, unanswered == 0 else { return }
        if (try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes)) != 0 { drop() }
    }

    private func proceed() {
        input.feed()
        if wantsRead, let context { read(context: context) }
    }

    private func giveNotice(_ context: ChannelHandlerContext) {
        end = min(end, .now() + Limits.tokenlessGraceTime)
        schedule(at: end) { self.drop() }
        askToLeave.take()?(context.channel)
    }

    private func schedule(at time: NIODeadline, _ action: @escaping () -> Void) {
        timer?.cancel()
        timer = context?.eventLoop.assumeIsolated().scheduleTask(deadline: time, action)
    }

    private func setReads(_ allocator: any RecvByteBufferAllocator, perTurn: UInt) {
        // These fail only on a closed channel.
        try? context?.channel.syncOptions?.setOption(.recvAllocator, value: allocator)
        try? context?.channel.syncOptions?.setOption(.maxMessagesPerRead, value: perTurn)
    }
}
