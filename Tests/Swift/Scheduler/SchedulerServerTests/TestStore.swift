import Posix
import StateStore
import Synchronization
import TaskModel

/// A durable state in memory, which outlives its schedulers and which a test can read and steer.
final class TestState: Sendable {
    struct Content {
        var commits: [[UInt8]] = []
        /// All commits, also those that a snapshot has replaced. A standby reads these.
        var appended: [[UInt8]] = []
        /// When the scheduler last asked for events.
        var lastTurn = Instant.origin
        /// Commits are not confirmed while this is set.
        var isStalled = false
        /// Is reset by the next snapshot.
        var wantsSnapshot = false
    }

    fileprivate let content = Mutex(Content())
    fileprivate let wakeup: EventFD

    init() throws { wakeup = try EventFD() }

    var current: Content { content.withLock { $0 } }

    /// Changes the state, and wakes its scheduler.
    func change(_ change: (inout Content) -> Void) {
        content.withLock { change(&$0) }
        wakeup.signal()
    }
}

/// The store of one scheduler on a `TestState`.
final class TestStore: CommitStore {
    let durability = Durability.journal
    let lease: Interval? = nil

    private let state: TestState
    private var events: ArraySlice<StateEvent>
    private var appended: UInt64 = 0
    private var confirmed: UInt64 = 0

    init(_ state: TestState) {
        self.state = state
        events = ArraySlice(state.current.commits.map(StateEvent.read))
        events.append(.leads(Epoch(1)))
    }

    var pollDescriptor: Int32? { state.wakeup.rawValue }
    var wantsSnapshot: Bool { state.current.wantsSnapshot }

    func next(now: Instant) -> StateEvent? {
        state.wakeup.drain()
        state.content.withLock { $0.lastTurn = now }
        if let event = events.popFirst() { return event }
        guard confirmed < appended, !state.current.isStalled else { return nil }
        confirmed = appended
        return .written(confirmed)
    }

    func append(_ commit: [UInt8]) {
        state.content.withLock { content in
            content.commits.append(commit)
            content.appended.append(commit)
        }
        appended += 1
    }

    func replace(with snapshot: [[UInt8]]) {
        state.content.withLock { ($0.commits, $0.wantsSnapshot) = (snapshot, false) }
    }

    func close() {}
}
