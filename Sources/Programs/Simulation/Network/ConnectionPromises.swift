// Checks how workers and clients handle their connections. A working connection is kept. A lost one is
// re-established after a delay that doubles with each failure, neither earlier nor much later.

import SessionCore
import TaskModel

struct ConnectionHistory {
    /// The number of connections since the last one that lasted, including that one.
    private var failures = 0
    private var establishedAt: Instant?
    private var endedAt: Instant?
    private var lastHeard = Instant.origin
    /// Whether the node was told that its connection is closed.
    private var isCut = false

    mutating func heard(at now: Instant) { lastHeard = now }
    mutating func cut() { isCut = true }

    mutating func established(at now: Instant) {
        establishedAt = now
        lastHeard = now
    }

    /// The node has given up its connection, and the session continues.
    /// - Returns: a description of the violation, if there is one.
    mutating func interrupted(at now: Instant, lease: Interval) -> String? {
        let silence = now - lastHeard
        if isCut || silence >= lease.atLeast { return nil }
        return "a connection is given up after a silence of \(silence.nanoseconds / 1_000_000) ms"
    }

    mutating func disconnected(at now: Instant, policy: SessionPolicy) {
        if let establishedAt, now - establishedAt >= policy.heartbeat.atLeast { failures = 1 }
        establishedAt = nil
        endedAt = now
    }

    /// - faultFreeSince: since when no fault can have delayed the node; nil if one still can.
    mutating func connects(at now: Instant, policy: SessionPolicy, faultFreeSince: Instant?) -> String? {
        defer {
            failures += 1
            isCut = false
            lastHeard = now
        }
        guard let endedAt else { return nil }
        let doubled = policy.reconnectDelayMin * (1 << Int64(min(max(failures - 1, 0), 16)))
        let delay = min(doubled, policy.reconnectDelayMax)
        if now - endedAt < Interval(nanoseconds: delay.nanoseconds / 2).atLeast {
            return "a connection is made again after \((now - endedAt).nanoseconds / 1_000_000) ms"
        }
        let latest = policy.reconnectDelayMax.atMost + .milliseconds(50)
        if let faultFreeSince, now - max(endedAt, faultFreeSince) > latest {
            return "a connection is made again only after \((now - endedAt).nanoseconds / 1_000_000) ms"
        }
        return nil
    }
}

/// Checks that a link sends all of its frames, and tells its owner when it is full and when it has room.
struct UnacknowledgedFrames {
    private var sizes: ArraySlice<Int> = []
    private var bytes = 0
    private var last: UInt64 = 0
    /// The last frame that was sent over the current connection.
    private var sentThrough: UInt64 = 0
    private var isBlocked = false

    mutating func add(bytes count: Int) {
        sizes.append(count)
        bytes += count
        last += 1
    }

    mutating func note(_ action: SessionAction) {
        switch action {
        case .blocked: isBlocked = true
        case .unblocked: isBlocked = false
        case .established: sentThrough = 0
        case .transmit(let number): sentThrough = max(sentThrough, number)
        case .drop(let number): while number + UInt64(sizes.count) > last { bytes -= sizes.removeFirst() }
        case _: return
        }
    }

    /// Describes what is wrong after all actions of the session have been performed; nil if nothing is.
    func fault(of session: borrowing Session) -> String? {
        if session.hasEnded { return nil }
        if session.isEstablished, !sizes.isEmpty, sentThrough < last { return "a frame waits for no reason" }
        let (framesMax, bytesMax) = (
            session.policy.unacknowledgedFramesMax, session.policy.unacknowledgedBytesMax
        )
        if sizes.count >= framesMax || bytes >= bytesMax {
            return isBlocked ? nil : "a link is full, and its owner does not know"
        }
        let isHalfEmpty = sizes.count <= framesMax / 2 && bytes <= bytesMax / 2
        return isBlocked && isHalfEmpty ? "a link has room again, and its owner does not know" : nil
    }
}
