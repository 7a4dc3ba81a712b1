// One side of a session: its core, the frames that are kept for the peer, and the records of the next frame.
// It does with values what SessionTransport does with bytes.

import SessionCore
import TaskModel

struct Link: ~Copyable {
    var session: Session
    /// Records that are sent by the flush at the end of the turn.
    var outgoing: [Record] = []
    var actions: [SessionAction] = []
    private var kept: [[Record]] = []
    private var firstKept: UInt64 = 1
    private var keptBytes = 0
    /// Whether too much is unacknowledged, as the core has told the owner of the link.
    private(set) var isBlocked = false
    /// The last frame that was sent over the current connection.
    private var sentThrough: UInt64 = 0

    init(_ session: consuming Session) { self.session = session }

    /// Whether everything that was written has been acknowledged.
    var isDrained: Bool { outgoing.isEmpty && session.unacknowledged == 0 }

    var wakeUp: Instant { session.wakeUp }

    mutating func absorb(_ event: SessionEvent, now: Instant) {
        let before = actions.count
        session.absorb(event, now: now, into: &actions)
        note(since: before)
    }

    mutating func decide(now: Instant) {
        let before = actions.count
        session.decide(now: now, into: &actions)
        note(since: before)
    }

    private mutating func note(since before: Int) {
        for action in actions[before...] {
            switch action {
            case .blocked: isBlocked = true
            case .unblocked: isBlocked = false
            case .established: sentThrough = 0
            case .transmit(let number): sentThrough = max(sentThrough, number)
            case _: break
            }
        }
    }

    /// Describes what is wrong with the link after all its actions have been performed; nil if nothing is.
    var fault: String? {
        if session.hasEnded { return nil }
        let policy = session.policy
        let last = firstKept + UInt64(kept.count) - 1
        if session.isEstablished, !kept.isEmpty, sentThrough < last { return "a frame waits for no reason" }
        if kept.count >= policy.unacknowledgedFramesMax || keptBytes >= policy.unacknowledgedBytesMax {
            return isBlocked ? nil : "a link is full, and its owner does not know"
        }
        let isHalfEmpty =
            kept.count <= policy.unacknowledgedFramesMax / 2 && keptBytes <= policy.unacknowledgedBytesMax / 2
        return isBlocked && isHalfEmpty ? "a link has room again, and its owner does not know" : nil
    }

    /// Closes the frame that is being written, if it contains any records.
    mutating func closeFrame(now: Instant) {
        guard !outgoing.isEmpty else { return }
        guard !session.hasEnded else {
            outgoing.removeAll()
            return
        }
        kept.append(outgoing)
        keptBytes += Self.bytes(of: outgoing)
        absorb(.frameClosed(bytes: Self.bytes(of: outgoing)), now: now)
        outgoing.removeAll()
    }

    mutating func drop(through number: UInt64) {
        guard number >= firstKept else { return }
        for records in kept[..<Int(number - firstKept + 1)] { keptBytes -= Self.bytes(of: records) }
        kept.removeFirst(Int(number - firstKept + 1))
        firstKept = number + 1
    }

    mutating func forgetFrames() {
        outgoing.removeAll()
        firstKept += UInt64(kept.count)
        kept.removeAll()
        keptBytes = 0
    }

    private static func bytes(of records: [Record]) -> Int { 64 * records.count }

    func dataFrame(_ number: UInt64) -> Frame {
        Frame(
            session: session.id,
            kind: .data(number, acknowledged: session.received, epoch: session.epoch),
            records: kept[Int(number - firstKept)])
    }

    func acknowledgement(_ last: UInt64) -> Frame {
        Frame(
            session: session.id,
            kind: .acknowledge(last, acknowledged: session.received, epoch: session.epoch))
    }

    func resendRequest(_ first: UInt64) -> Frame {
        Frame(
            session: session.id, kind: .resend(first, acknowledged: session.received, epoch: session.epoch))
    }

    func goodbye() -> Frame { Frame(session: session.id, kind: .goodbye(epoch: session.epoch)) }
}

extension Frame {
    /// The event for the core of the session; nil for a handshake.
    var event: SessionEvent? {
        switch kind {
        case .hello, .welcome, .refusal: nil
        case .data(let number, let acknowledged, let epoch):
            .dataReceived(number: number, acknowledged: acknowledged, epoch: epoch)
        case .acknowledge(let number, let acknowledged, let epoch):
            .acknowledgeReceived(number: number, acknowledged: acknowledged, epoch: epoch)
        case .resend(let number, let acknowledged, let epoch):
            .resendReceived(number: number, acknowledged: acknowledged, epoch: epoch)
        case .goodbye(let epoch): .goodbyeReceived(epoch: epoch)
        }
    }
}
