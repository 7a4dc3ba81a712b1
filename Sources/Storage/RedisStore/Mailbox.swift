// All that the scheduler's thread and the store's thread share: events in one direction, orders in the other.
//
// The two threads learn at different times that a term has ended. Either may end it here. From then on orders
// are dropped, and no new term begins before the scheduler has taken `deposed`. So an order never reaches a
// later term than the one in which it was given.

internal import NIOCore
internal import Posix
internal import StateStore
internal import Synchronization
internal import TaskModel

final class Mailbox: Sendable {
    enum Order {
        case append([UInt8])
        case replace([[UInt8]], serial: Int)
    }

    /// What decides about the next snapshot.
    struct Growth {
        var logBytes = 0
        var snapshotBytes = 0
        /// The serial numbers of the last snapshot that was ordered, and of the last that was stored.
        var ordered = 0
        var stored = 0
    }

    private struct State {
        var events = CircularBuffer<StateEvent>()
        var unreadBytes = 0
        var orders: [Order] = []
        var growth = Growth()
        /// The end of the lease, from when `leads` is posted until `deposed` is taken.
        var leaseEnd: Instant?
        /// From when `leads` is posted until `deposed` is posted.
        var takesOrders = false
        /// From when `leads` is taken until `deposed` is taken.
        var schedulerLeads = false
        var hasFailed = false
        var isLeasedToOther = false
        /// When the scheduler was woken to show that it runs, until it has called `next`.
        var probedAt: Instant?
        var audience = Audience()
    }

    static let leaseEnded = "the lease has ended before Redis renewed it"

    private let state = Mutex(State())
    private let wakeup: EventFD

    init() throws(PosixError) { wakeup = try EventFD() }

    var descriptor: Int32 { wakeup.rawValue }

    private func post(_ event: StateEvent, in state: inout State) {
        guard !state.hasFailed else { return }
        if state.events.isEmpty { wakeup.signal() }
        state.events.append(event)
        if case .read(let commit) = event { state.unreadBytes += commit.count }
        if case .failed = event { (state.hasFailed, state.takesOrders, state.leaseEnd) = (true, false, nil) }
    }

    // MARK: The scheduler's thread

    func next(now: Instant) -> StateEvent? {
        state.withLock { state in
            if state.schedulerLeads, let end = state.leaseEnd, now >= end { expire(&state) }
            if state.probedAt.take() != nil, state.events.isEmpty { wakeup.drain() }
            guard let event = state.events.popFirst() else { return nil }
            if state.events.isEmpty { wakeup.drain() }
            switch event {
            case .read(let commit): state.unreadBytes -= commit.count
            case .leads: state.schedulerLeads = true
            case .deposed: (state.schedulerLeads, state.leaseEnd) = (false, nil)
            case .reset, .written, .troubled, .failed: break
            }
            return event
        }
    }

    /// Makes `deposed` the next event.
    private func expire(_ state: inout State) {
        var deposed = StateEvent.deposed(Self.leaseEnded)
        state.events.removeAll { event in
            switch event {
            case .written: return true
            case .deposed:
                deposed = event
                return true
            case .read, .reset, .leads, .troubled, .failed: return false
            }
        }
        state.events.prepend(deposed)
        (state.takesOrders, state.orders) = (false, [])
    }

    /// True if the store's thread has to be told that there are orders.
    func append(_ commit: [UInt8]) -> Bool {
        state.withLock { state in
            guard state.takesOrders, state.schedulerLeads else { return false }
            state.growth.logBytes += commit.count
            state.orders.append(.append(commit))
            return state.orders.count == 1
        }
    }

    /// True if the store's thread has to be told that there are orders.
    func replace(with snapshot: [[UInt8]]) -> Bool {
        let size = snapshot.reduce(0) { $0 + $1.count }
        return state.withLock { state in
            guard state.takesOrders, state.schedulerLeads else { return false }
            (state.growth.logBytes, state.growth.snapshotBytes) = (0, size)
            state.growth.ordered += 1
            state.orders.append(.replace(snapshot, serial: state.growth.ordered))
            return state.orders.count == 1
        }
    }

    func wantsSnapshot(after bytes: Int) -> Bool {
        state.withLock { state in
            state.takesOrders && state.schedulerLeads && state.growth.stored == state.growth.ordered
                && state.growth.logBytes > max(bytes, state.growth.snapshotBytes)
        }
    }

    func note(_ audience: Audience) { state.withLock { $0.audience = audience } }

    var isLeasedToOther: Bool { state.withLock { $0.isLeasedToOther } }

    /// Only a leader counts.
    var storedBytes: Int? {
        state.withLock { $0.schedulerLeads ? $0.growth.logBytes + $0.growth.snapshotBytes : nil }
    }

    // MARK: The store's thread

    var audience: Audience { state.withLock { $0.audience } }
    var unreadBytes: Int { state.withLock { $0.unreadBytes } }
    var takesOrders: Bool { state.withLock { $0.takesOrders } }

    var isReadyToLead: Bool {
        state.withLock { $0.leaseEnd == nil && $0.unreadBytes <= Limits.redisCaughtUpBytes }
    }

    func note(isLeasedToOther: Bool) { state.withLock { $0.isLeasedToOther = isLeasedToOther } }

    func post(_ events: [StateEvent]) {
        state.withLock { state in for event in events { post(event, in: &state) } }
    }

    func lead(_ epoch: Epoch, until end: Instant, growth: Growth) {
        state.withLock { state in
            (state.leaseEnd, state.takesOrders, state.growth) = (end, true, growth)
            post(.leads(epoch), in: &state)
        }
    }

    /// Wakes the scheduler, because an idle one cannot be told from one that hangs. Returns for how long it
    /// has ignored earlier calls.
    func probe(now: Instant) -> Interval {
        state.withLock { state in
            if let since = state.probedAt { return now - since }
            state.probedAt = now
            wakeup.signal()
            return .zero
        }
    }

    func extendLease(until end: Instant) {
        state.withLock { if $0.takesOrders { $0.leaseEnd = end } }
    }

    func confirm(commits: UInt64?, snapshot serial: Int?) {
        state.withLock { state in
            guard state.takesOrders else { return }
            if let serial { state.growth.stored = serial }
            if let commits { post(.written(commits), in: &state) }
        }
    }

    func depose(_ reason: String) {
        state.withLock { state in
            guard state.takesOrders else { return }
            (state.takesOrders, state.orders) = (false, [])
            post(.deposed(reason), in: &state)
        }
    }

    func takeOrders() -> [Order] {
        state.withLock { state in
            defer { state.orders = [] }
            return state.orders
        }
    }
}
