// Silence does not say whose link is down. So the lease of a peer on another machine only ends before
// *witnesses*: the scheduler hears some other machine, and for a worker also a worker that could take its
// place. Without them the peer is *spared*: its session goes on, with all that it holds. Nothing is given to
// anybody else meanwhile, so this needs no fencing, and a peer that returns simply resumes.
//
//     heard ──▶ silent ──▶ lost, at the end of its lease
//       ▲         │ no witnesses
//       └───── spared ──▶ lost, some time after there are witnesses again, and at the latest at the bound
//
// Peers on the scheduler's machine are neither spared, nor do they show that its network works.

package import TaskModel

extension Limits {
    /// The default bound: enough to restart a switch, and what durable clients wait for a leader anyway.
    package static let outageMax = returnTimeMax
    /// When one peer is back from an outage, the others have so long: ports and routes return one by one.
    package static let outageReturnTime = Interval.seconds(30)
}

/// What the watch knows about a session.
package struct Hearing: Sendable, BitwiseCopyable {
    package let isWorker: Bool
    /// The same number for the peers of one machine; nil on that of the scheduler.
    package let machine: Int?
    /// The owner keeps these three up to date.
    package var lastHeard = Instant.origin
    package var lease = Interval.zero
    package var interruptedAt: Instant?
    /// The session does not end for silence before this time.
    package fileprivate(set) var sparedUntil = Instant.origin
    /// Whether it would have ended by now.
    package fileprivate(set) var isOverdue = false
    /// Its `lastHeard` while it is spared.
    fileprivate var silentSince: Instant?

    package init(isWorker: Bool, machine: Int?) {
        self.isWorker = isWorker
        self.machine = machine
    }
}

package struct OutageWatch: Sendable {
    private let heartbeat: Interval
    private let bound: Interval
    /// A peer is silent after this time. It is well below a lease, because the peers of an outage that ends
    /// just within their leases do not all return within them.
    private let quiet: Interval
    /// An attempt to connect that began during the outage has to time out first.
    private let reconnectTime: Interval

    /// - Parameter bound: the longest silence for which a peer is spared.
    package init(heartbeat: Interval, workerLease: Interval, bound: Interval) {
        self.heartbeat = heartbeat
        self.bound = bound
        quiet = max(heartbeat * 2, Interval(nanoseconds: workerLease.nanoseconds / 5 * 2))
        reconnectTime = workerLease + Limits.handshakeTimeout
    }

    /// The longest time between two reviews.
    package var period: Interval { Interval(nanoseconds: heartbeat.nanoseconds / 2) }

    /// Whether the network could be why this peer is not heard. The connection of a process that dies is
    /// closed at once, which the next heartbeat shows. One that times out is closed much later.
    package func mayBeCutOff(_ peer: Hearing) -> Bool {
        peer.machine != nil && peer.interruptedAt ?? .distantFuture > peer.lastHeard + heartbeat * 3
    }

    /// Call it with all sessions, once per `period` and before a lease ends. O(sessions).
    package func review(_ peers: inout [Hearing], now: Instant) {
        var (anyMachine, anyWorker) = (Instant.origin, Instant.origin)
        var isOutageEnding = false
        for index in peers.indices {
            let peer = peers[index]
            if peer.machine != nil { anyMachine = max(anyMachine, peer.lastHeard) }
            if peer.isWorker { anyWorker = max(anyWorker, peer.lastHeard) }
            guard let since = peer.silentSince, peer.lastHeard > since else { continue }
            if peer.lastHeard - since > quiet * 2 { isOutageEnding = true }
            // What has arrived may be the last words on a connection that the peer has given up.
            peers[index].sparedUntil = min(peer.sparedUntil, now + reconnectTime)
            peers[index].silentSince = nil
        }
        // The clients of a worker's tasks are spared with it.
        var machines: Set<Int?> = []
        for peer in peers where peer.isWorker && isSilent(peer, now) {
            if !witnesses(anyWorker, peer, now) { machines.insert(peer.machine) }
        }
        for index in peers.indices {
            var peer = peers[index]
            if isSilent(peer, now), !witnesses(anyMachine, peer, now) || machines.contains(peer.machine) {
                spare(&peer, until: now + reconnectTime)
            }
            if isOutageEnding, peer.silentSince != nil { spare(&peer, until: now + Limits.outageReturnTime) }
            peer.isOverdue = peer.silentSince != nil && now >= peer.lastHeard + peer.lease
            peers[index] = peer
        }
    }

    private func isSilent(_ peer: Hearing, _ now: Instant) -> Bool {
        mayBeCutOff(peer) && now - peer.lastHeard >= min(quiet, peer.lease)
    }

    /// Whether somebody who was last heard at this time is a witness against a silent peer.
    private func witnesses(_ heardAt: Instant, _ peer: Hearing, _ now: Instant) -> Bool {
        guard now - heardAt < quiet else { return false }
        // Peers that are cut off together were last heard up to a heartbeat apart.
        return now < peer.lastHeard + peer.lease || heardAt > peer.lastHeard + heartbeat + period
    }

    private func spare(_ peer: inout Hearing, until end: Instant) {
        peer.silentSince = peer.lastHeard
        peer.sparedUntil = min(max(peer.sparedUntil, end), peer.lastHeard + bound)
    }
}
