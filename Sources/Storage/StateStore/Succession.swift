// A leader that reaches its store but no peer gives way. Silence alone is no reason, because the cluster may
// be empty, and nobody may be better off. But peers that miss the leader ask the standbys, again and again. A
// standby tells the store when it is asked, and the leader gives way to one that keeps hearing from further
// away than it does itself. So each such change is for the better, and the lead does not go back and forth.

package import TaskModel

/// How far a scheduler hears. The raw values are stored.
package enum Reach: Int64, Sendable {
    case ownMachine = 1
    case otherMachines = 2
}

/// When a scheduler has last heard a peer on its own machine, and one on another.
package struct Audience: Sendable {
    private let nearAt: Instant
    private let farAt: Instant
    /// When it has last listened. The time after that is no silence: a busy leader is not cut off.
    package let asOf: Instant

    package init(nearAt: Instant = .origin, farAt: Instant = .origin, asOf: Instant = .origin) {
        self.nearAt = nearAt
        self.farAt = farAt
        self.asOf = asOf
    }

    /// Nil if it has heard nobody after that time.
    package func reach(since time: Instant) -> Reach? {
        farAt > time ? .otherMachines : nearAt > time ? .ownMachine : nil
    }

    fileprivate func lastHeard(_ reach: Reach) -> Instant {
        reach == .ownMachine ? max(nearAt, farAt) : farAt
    }
}

/// Decides for one term of a leader.
package struct Succession: Sendable {
    private let begunAt: Instant
    /// The first and the last report of the present series.
    private var reports: (first: Instant, last: Instant)?

    package init(now: Instant) { begunAt = now }

    /// A standby has reported its reach. Returns whether the leader gives way to it.
    package mutating func givesWay(to reach: Reach, _ own: Audience, lease: Interval) -> Bool {
        let (now, heardAt) = (own.asOf, max(own.lastHeard(reach), begunAt))
        guard now - heardAt >= lease else { return false }
        // A peer that asks once is on its way to the leader. One that fails there asks again when its hellos
        // to the other schedulers have timed out.
        let gapMax = lease + Limits.handshakeTimeout * Int64(Limits.schedulersMax)
        guard let (first, last) = reports, first > heardAt, now - last <= gapMax else {
            reports = (now, now)
            return false
        }
        reports = (first, now)
        return (now - first) * 2 >= lease
    }
}
