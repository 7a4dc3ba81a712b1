// A lease gives the lead to one scheduler for a limited time (Gray and Cheriton, 1989). The store counts
// that time from the arrival of a request. The leader counts from before it sent the request, and stops a
// little early. So it has stopped when the store lets another scheduler lead. No two clocks are compared.
//
//                 granted                  renewing, renewed
//     standby ───────────────▶ leader ◀──────────────────────┐
//        ▲                       │ └─────────────────────────┘
//        └────── resigned ───────┘
//
// The stored state does not depend on these clocks: the store checks the epoch of each write.

package import TaskModel

extension Limits {
    /// A leader renews so often in the time of one lease, so that it survives a few lost requests.
    package static let renewalsPerLease: Int64 = 5
    /// A leader does not use the last of so many parts of its lease. The store's clock may then run 11 %
    /// faster than its own, which is more than time servers use to correct a clock.
    package static let leaseMarginDivisor: Int64 = 10
}

/// Decides when a scheduler asks for the lease, renews it and gives it up. All instants are of its own clock.
package struct Lease: Equatable, Sendable {
    /// What the owner has to do.
    package enum Step: Equatable, Sendable {
        /// Nothing before this instant, unless the store tells something new.
        case wait(until: Instant)
        /// Ask for the lease. Report `granted` or `observed`.
        case acquire
        /// Report `renewing` and ask for more time. Report `renewed` if the store agrees.
        case renew
        /// The lease has ended. Stop leading and report `resigned`.
        case resign
    }

    private enum Role: Equatable {
        case standby(freeAt: Instant)
        case leader(end: Instant, renewAt: Instant)
    }

    /// How long the store keeps the lease after each request.
    package let duration: Interval
    private var role = Role.standby(freeAt: .origin)

    package init(duration: Interval) { self.duration = duration }

    /// The time between two renewals.
    package var renewalPeriod: Interval {
        Interval(nanoseconds: duration.nanoseconds / Limits.renewalsPerLease)
    }

    private var usable: Interval {
        Interval(nanoseconds: duration.nanoseconds - duration.nanoseconds / Limits.leaseMarginDivisor)
    }

    /// The first instant at which the leader must not lead any more; nil for a standby.
    package var end: Instant? {
        if case .leader(let end, _) = role { end } else { nil }
    }

    package func step(now: Instant) -> Step {
        switch role {
        case .standby(let freeAt): now >= freeAt ? .acquire : .wait(until: freeAt)
        case .leader(let end, _) where now >= end: .resign
        case .leader(let end, let renewAt): now >= renewAt ? .renew : .wait(until: min(renewAt, end))
        }
    }

    /// The store has told a standby how long the lease of another scheduler lasts; zero if nobody has it.
    package mutating func observed(remaining: Interval, now: Instant) {
        if case .standby = role { role = .standby(freeAt: now + remaining) }
    }

    /// The store has granted the lease. `askedAt` was read before the request was sent.
    package mutating func granted(askedAt: Instant) {
        role = .leader(end: askedAt + usable, renewAt: askedAt + renewalPeriod)
    }

    /// A renewal is about to be sent.
    package mutating func renewing(now: Instant) {
        if let end { role = .leader(end: end, renewAt: now + renewalPeriod) }
    }

    /// The store has renewed the lease. An answer that comes after the end does not bring the lease back.
    package mutating func renewed(askedAt: Instant, now: Instant) {
        guard case .leader(let end, let renewAt) = role, now < end else { return }
        role = .leader(end: max(end, askedAt + usable), renewAt: renewAt)
    }

    /// The scheduler has stopped leading, because the lease has ended or the store has refused a write.
    package mutating func resigned() { role = .standby(freeAt: .origin) }
}
