package import TaskModel

/// Where a client stands with its scheduler. It does no IO: `ClientLoop` reports events, and acts on the
/// answers.
package enum ConnectionState: Hashable, Sendable {
    /// No scheduler has welcomed the client yet.
    case connecting(givesUpAt: Instant)
    case open(Outage?)
    /// A durable session needs a new link, which is opened at this time and is not welcomed yet.
    case returning(reopensAt: Instant, Outage?)
    /// The same for a session that follows a lost one.
    case renewing(reopensAt: Instant, Outage, lastRefusal: String?)
    /// The goodbye is on its way.
    case closing(givesUpAt: Instant)
    case over

    /// A time in which the scheduler cannot be reached.
    package struct Outage: Hashable, Sendable {
        let since: Instant
        var givesUpAt: Instant
        var isLogged = false
    }

    /// What has changed about the scheduler's reachability.
    package enum Change: Hashable, Sendable {
        case outageBegan
        /// It has lasted long enough for a warning.
        case outageLasts
        case outageEnded(wasLogged: Bool)
    }

    /// What a refusal by the scheduler leads to.
    package enum Refusal: Hashable, Sendable {
        case closed, refused, sessionForgotten, triesAgain
    }

    package var isOpen: Bool { if case .open = self { true } else { false } }
    package var isConnecting: Bool { if case .connecting = self { true } else { false } }
    package var isReturning: Bool { if case .returning = self { true } else { false } }
    package var isRenewing: Bool { if case .renewing = self { true } else { false } }
    package var isClosing: Bool { if case .closing = self { true } else { false } }
    package var lastRefusal: String? { if case .renewing(_, _, let text) = self { text } else { nil } }

    package var givesUpAt: Instant {
        switch self {
        case .connecting(let time), .closing(let time): time
        default: outage?.givesUpAt ?? .distantFuture
        }
    }

    package var reopensAt: Instant {
        switch self {
        case .returning(let time, _), .renewing(let time, _, _): time
        default: .distantFuture
        }
    }

    private var outage: Outage? {
        get {
            switch self {
            case .open(let outage), .returning(_, let outage): outage
            case .renewing(_, let outage, _): outage
            case .connecting, .closing, .over: nil
            }
        }
        set {
            switch self {
            case .open: self = .open(newValue)
            case .returning(let time, _): self = .returning(reopensAt: time, newValue)
            case .renewing(let time, let old, let text):
                self = .renewing(reopensAt: time, newValue ?? old, lastRefusal: text)
            case .connecting, .closing, .over: break
            }
        }
    }

    package mutating func welcome() {
        if !isClosing, self != .over { self = .open(outage) }
    }

    /// The new link has been opened.
    package mutating func reopen() { reopen(at: .distantFuture, lastRefusal: lastRefusal) }

    private mutating func reopen(at time: Instant, lastRefusal: String?) {
        switch self {
        case .returning(_, let outage): self = .returning(reopensAt: time, outage)
        case .renewing(_, let outage, _): self = .renewing(reopensAt: time, outage, lastRefusal: lastRefusal)
        case .connecting, .open, .closing, .over: break
        }
    }

    /// - Parameter patience: how long the new session may take; nil: no limit.
    package mutating func renew(patience: Interval?, now: Instant) {
        let givesUpAt = patience.map { now + max($0, Limits.reconnectDelayMax) } ?? .distantFuture
        let outage = Outage(since: now, givesUpAt: givesUpAt, isLogged: outage?.isLogged ?? false)
        self = .renewing(reopensAt: now, outage, lastRefusal: lastRefusal)
    }

    package mutating func refuse(
        _ text: String, isOfVersion: Bool, isOfSession: Bool, isDurable: Bool, now: Instant
    ) -> Refusal {
        switch self {
        case .closing, .over: return .closed
        // A scheduler that stops refuses new sessions, and the next one may take this one.
        case .renewing where !isOfVersion: reopen(at: now + Limits.reconnectDelayMax, lastRefusal: text)
        // A new link is refused too while the scheduler still has the old one.
        case .returning where isOfSession: reopen(at: now + Limits.searchDelayMax, lastRefusal: nil)
        case .open(let outage) where isOfSession:
            guard isDurable else { return .sessionForgotten }
            self = .returning(reopensAt: now, outage)
        default: return .refused
        }
        return .triesAgain
    }

    /// - Parameter patience: how long an outage may last; nil: no limit.
    package mutating func observe(
        isReachable: Bool, patience: Interval?, now: Instant
    ) -> Change? {
        guard isOpen || isReturning || isRenewing else { return nil }
        guard var present = outage else {
            if isReachable { return nil }
            outage = Outage(since: now, givesUpAt: patience.map { now + $0 } ?? .distantFuture)
            return .outageBegan
        }
        if isReachable, isOpen {
            outage = nil
            return .outageEnded(wasLogged: present.isLogged)
        }
        guard !present.isLogged, now >= present.since + Limits.outageWarningDelay else { return nil }
        present.isLogged = true
        outage = present
        return .outageLasts
    }

    /// This process was stopped for so long. The scheduler may have been reachable all the time, so the time
    /// does not count towards the reconnect timeout.
    package mutating func excuse(pause: Interval) {
        guard var present = outage, present.givesUpAt != .distantFuture else { return }
        present.givesUpAt = present.givesUpAt + pause
        outage = present
    }
}
