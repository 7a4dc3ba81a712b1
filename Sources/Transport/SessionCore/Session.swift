// A session over an unreliable transport. ZeroMQ silently drops messages when a peer vanishes, and a
// connection may end in the middle of a burst. This core turns it into an ordered stream of frames without
// gaps, in each direction, which survives the loss of connections:
//
//     closed by the owner ──► kept until acknowledged ──► dropped
//                                │ transmitted once, and again on resend or after a reconnect
//                                ▼
//     received in order ──► delivered; repeated ──► ignored; after a gap ──► ignored, and a resend requested
//
// Both sides use the same type. The connecting side opens the session and reconnects. It never gives up by
// itself; it stops when its owner closes the session or the peer refuses it. The accepting side waits, and
// ends the session when its lease expires.
//
//     connecting:  idle ─► waiting ─► greeting ─► established ─► waiting (connection lost) …
//     accepting:   idle ─► asked ─► established ─► detached (connection lost) ─► established (hello) …
//     either:      … ─► ended
//
// A transport keeps the order within one connection. A frame after a gap, or a heartbeat that names a frame
// that has not arrived, is therefore proof of a loss. Losses are never guessed by a timer, so large frames
// are not sent twice just because the network is slow.

package import TaskModel

package struct Session: ~Copyable {
    package enum Side: Hashable, Sendable, BitwiseCopyable {
        case connecting, accepting
    }

    enum Phase: Hashable, Sendable, BitwiseCopyable {
        /// Exits: waiting (opened), asked (hello).
        case idle
        /// Connecting side, without a connection. Exits: greeting (when the time has come), ended.
        case waiting(until: Instant)
        /// Connecting side, hello sent. Exits: established (welcome), waiting (timeout, connection lost),
        /// ended.
        case greeting(deadline: Instant)
        /// Accepting side: the owner has to decide about a new session. Exits: established (granted),
        /// ended.
        case asked
        /// Frames are exchanged. Exits: waiting or detached (connection lost), greeting (new hello), ended.
        case established
        /// Accepting side, without a connection. Exits: established (hello), ended (lease expired).
        case detached
        case ended
    }

    package let id: SessionID
    package let side: Side
    /// Its times change when the peer states its own.
    package internal(set) var policy: SessionPolicy
    /// Connecting side: the latest epoch seen. Accepting side: its own epoch.
    package internal(set) var epoch: Epoch
    /// The number of the last data frame that was received in order.
    package internal(set) var received: UInt64 = 0

    /// The accepting side sends this number in each welcome: the time on its clock when the session began.
    /// If a later welcome contains another number, the accepting side has dropped the session in between
    /// and started a new one under the same id.
    package internal(set) var begun: UInt64

    /// Connecting side: the address to connect to.
    package internal(set) var search: LeaderSearch

    var phase = Phase.idle
    var wasEstablished = false
    var reconnects: UInt64 = 0
    /// Connecting side: when the last welcome arrived.
    var establishedAt = Instant.origin

    var lastNumber: UInt64 = 0
    var acknowledged: UInt64 = 0
    var kept = FrameSizes()
    package internal(set) var isBlocked = false
    var lastResend: (from: UInt64, at: Instant)?

    var unreported = 0
    var acknowledgeDue = Instant.distantFuture
    var lastRequest: (from: UInt64, at: Instant)?

    var lastSent: Instant
    package internal(set) var lastHeard: Instant
    /// Accepting side: see `OutageWatch`.
    var sparedUntil = Instant.origin

    /// - Parameter epoch: Connecting side: the latest epoch that it has seen, or 0. Accepting side: its own
    ///   epoch.
    package init(
        _ id: SessionID, side: Side, epoch: Epoch, policy: SessionPolicy,
        search: LeaderSearch = LeaderSearch(),
        now: Instant
    ) {
        self.id = id
        self.side = side
        self.epoch = epoch
        self.policy = policy
        self.search = search
        begun = UInt64(bitPattern: now.nanoseconds)
        lastSent = now
        lastHeard = now
    }

    /// Handles one event in constant time, and appends the resulting actions to `actions`.
    package mutating func absorb(_ event: SessionEvent, now: Instant, into actions: inout [SessionAction]) {
        if phase == .ended { return }
        switch event {
        case .opened: open(now)
        case .connectionLost: loseConnection(now, &actions)
        case .peerProcessEnded: policy.lease = .zero
        case .spared(let end): sparedUntil = end
        case .helloReceived(let epoch, let received): hello(epoch, received, now, &actions)
        case .granted: grant(now, &actions)
        case .addressesReplaced(let count): search.restart(addresses: count)
        case .termsReceived(let heartbeat, let lease, let silence, let isDurable):
            adoptTerms(heartbeat, lease, silence, isDurable)
        case .welcomeReceived(let epoch, let received, let begun):
            welcome(epoch, received, begun, now, &actions)
        case .refusalReceived(let hello): refusal(hello, now, &actions)
        case .notLeader(let isEpochOld): notLeader(isEpochOld, now, &actions)
        case .frameClosed(let bytes): frameClosed(bytes, now, &actions)
        case .dataReceived(let number, let acknowledged, let epoch):
            guard hear(acknowledged, epoch, now, &actions) else { return }
            data(number, now, &actions)
        case .acknowledgeReceived(let number, let acknowledged, let epoch):
            guard hear(acknowledged, epoch, now, &actions) else { return }
            if number > received { requestResend(now, &actions) }
        case .resendReceived(let number, let acknowledged, let epoch):
            guard hear(acknowledged, epoch, now, &actions) else { return }
            resend(from: number, now, &actions)
        case .goodbyeReceived(let epoch):
            if epoch >= self.epoch { end(.closed, &actions) }
        case .closeRequested: close(&actions)
        case .turnedAway: end(.refused, &actions)
        }
    }

    /// Handles timeouts. Call it at `wakeUp`, after all received frames have been absorbed.
    package mutating func decide(now: Instant, into actions: inout [SessionAction]) {
        switch phase {
        case .idle, .asked, .ended:
            return
        case .waiting(let until):
            if now >= until { greet(now, &actions) }
        case .greeting(let deadline):
            guard now >= deadline else { return }
            search.timedOut()
            retreat(now, &actions)
        case .detached:
            if now >= leaseEnd { end(.gone, &actions) }
        case .established:
            if now >= leaseEnd {
                switch side {
                case .accepting: end(.lost, &actions)
                case .connecting: retreat(now, &actions)
                }
            } else if now >= acknowledgeDue || now >= lastSent + policy.heartbeat {
                acknowledge(now, &actions)
            }
        }
    }

    /// The next time at which `decide` has something to do.
    package var wakeUp: Instant {
        switch phase {
        case .idle, .asked, .ended: .distantFuture
        case .waiting(let until): until
        case .greeting(let deadline): deadline
        case .detached: leaseEnd
        case .established: min(acknowledgeDue, lastSent + policy.heartbeat, leaseEnd)
        }
    }

    /// When the lease of the peer expires, unless it is heard from before.
    package var leaseEnd: Instant {
        policy.isPatient && phase == .established
            ? .distantFuture : max(lastHeard + policy.lease, sparedUntil)
    }
    package var isEstablished: Bool { phase == .established }
    package var hasEnded: Bool { phase == .ended }
    /// The number of frames that are kept because the peer has not acknowledged them.
    package var unacknowledged: Int { kept.count }
}
