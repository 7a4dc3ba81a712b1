// A lone task is the only unfinished task of its client. In a series of quick ones, most of the time would go
// to waking the loop's thread for each request and each outcome, and then the caller's. So the caller borrows
// the loop, writes its task, and reads the outcome itself. The records are those of any task.

import Posix
import SessionTransport
import TaskModel
import Wire

extension Limits {
    /// A lone task is quick if it ends within this time, and its caller keeps its thread for as long.
    fileprivate static let loneWaitMax = Interval.microseconds(500)
    /// So many quick ones make a series. With fewer, two callers would often begin one.
    fileprivate static let loneTasksInSeriesMin = 3
    /// Its caller lets other Swift tasks run at least this often.
    fileprivate static let loneYieldInterval = Interval.milliseconds(2)
    /// During a series, the loop wakes this often by itself, so a release can wait for the next task.
    fileprivate static let loneTickInterval = Interval.milliseconds(10)
}

struct LoneTasks {
    fileprivate var current: (task: TaskID, submittedAt: Instant)?
    fileprivate var quickInARow = 0
    /// Whether a task of a series was submitted since the last tick.
    fileprivate var hasGoneOn = false
    fileprivate var tickAt = Instant.distantFuture
    fileprivate var yieldAt = Instant.origin

    fileprivate var isSeries: Bool { quickInARow >= Limits.loneTasksInSeriesMin }
    var isTicking: Bool { tickAt != .distantFuture }

    mutating func ended(_ task: TaskID, _ end: TaskEnd) {
        guard let current, current.task == task else { return }
        self.current = nil
        // A large value is better requested while its task runs, which a caller that reads does not do.
        guard case .outcome(let outcome) = end, !outcome.isLeft,
            outcome.parts.allSatisfy({ $0.bytes.count < Limits.inlineBytesMax }),
            MonotonicClock.now - current.submittedAt < Limits.loneWaitMax
        else { return quickInARow = 0 }
        quickInARow += 1
    }
}

extension ClientSession.State {
    /// Returns whether the caller is to write the task, which is already among the `entries`.
    /// - Parameter isOrdinary: whether it goes to a scheduler on this machine, and is not for an actor.
    mutating func noteSubmission(_ task: Submitted, isOrdinary: Bool) -> Bool {
        // A task that waits for another one has to lend its slot first.
        guard entries.count == 1, isOrdinary, task.parent == nil, pools.busy.isEmpty,
            case .bytes(let bytes) = task.arguments, bytes.count < Limits.inlineBytesMax
        else {
            (lone.current, lone.quickInARow) = (nil, 0)
            return false
        }
        lone.current = (TaskID(session: id, sequence: task.sequence), MonotonicClock.now)
        if lone.isSeries { lone.hasGoneOn = true }
        return lone.isSeries && !loopIsAwake
    }
}

extension ClientSession {
    func writeLoneTask() {
        if !loan.borrow({ $0.writeAsCaller() }), state.withLock({ $0.mustWake() }) { wake.signal() }
    }

    /// In a series, waits a moment for the outcome of this task. After that, the loop reads it.
    nonisolated(nonsending) func readLoneOutcome(of entry: TaskEntry) async {
        let times = state.withLock { state -> (end: Instant, mustYield: Bool)? in
            guard state.lone.isSeries, let current = state.lone.current, current.task == entry.id else {
                return nil
            }
            let mustYield = current.submittedAt >= state.lone.yieldAt
            if mustYield { state.lone.yieldAt = current.submittedAt + Limits.loneYieldInterval }
            return (current.submittedAt + Limits.loneWaitMax, mustYield)
        }
        guard let times, !Task.isCancelled, TaskContext.current == nil else { return }
        _ = loan.borrow { $0.readAsCaller(untilEndOf: entry, or: times.end) }
        if times.mustYield { await Task.yield() }
    }

    /// The loop calls it before it takes the requests. Returns when to call it again.
    func tendLoneTasks(now: Instant) -> Instant {
        state.withLock { state in
            if !state.lone.isTicking || now >= state.lone.tickAt {
                let hasGoneOn = exchange(&state.lone.hasGoneOn, with: false)
                state.lone.tickAt = hasGoneOn ? now + Limits.loneTickInterval : .distantFuture
            }
            return state.lone.tickAt
        }
    }
}

/// What a caller needs to read the link in place of the loop. It belongs to the thread that has the loop.
final class CallerInput {
    private enum Token {
        static let link: UInt64 = 0
        static let wake: UInt64 = 1
    }

    /// What a caller has taken from the connector and has left to the loop.
    var leftEvent: ConnectorEvent?
    /// The loop watches the link through this poller, because a caller must not touch the one in which the
    /// loop sleeps.
    private let gate: Poller
    private var poller: Poller
    private let link: Int32

    init(link: Int32, wake: Int32) throws(PosixError) {
        let gate = try Poller()
        let poller = try Poller()
        try gate.watch(link, token: Token.link)
        try poller.watch(link, token: Token.link)
        try poller.watch(wake, token: Token.wake)
        self.gate = gate
        self.poller = poller
        self.link = link
    }

    var linkForLoop: Int32 { gate.rawValue }

    fileprivate func showLinkToLoop(_ isShown: Bool) {
        // This only fails for a descriptor that is not watched.
        try? gate.change(link, to: isShown ? .readable : [], token: Token.link)
    }

    /// Returns whether the link has input. False as soon as anybody wakes the loop, which then needs it back.
    fileprivate func awaitInput(until end: Instant) -> Bool {
        let now = MonotonicClock.now
        // If it fails, the loop reads the input.
        guard now < end, let ready = try? poller.wait(until: end, now: now) else { return false }
        return ready.count == 1 && ready[0].token == Token.link
    }
}

extension ClientLoop {
    fileprivate func writeAsCaller() {
        // `loopIsAwake` stays as it is: whoever has woken the loop may need more than this.
        session.state.withLock { swap(&requests, &$0.outbox) }
        writeRequests()
        connector.flush(now: MonotonicClock.now)
        if !isSettled || min(connector.wakeUp, transfers.wakeUp) < sleepsUntil { session.wake.signal() }
    }

    fileprivate func readAsCaller(untilEndOf entry: TaskEntry, or end: Instant) {
        callers.showLinkToLoop(false)
        defer { callers.showLinkToLoop(true) }
        while entry.end == nil, isSettled, callers.awaitInput(until: end) {
            let now = MonotonicClock.now
            while isSettled, let event = connector.next(now: now) {
                if event.isOnlyAboutTasks { handle(event, now) } else { callers.leftEvent = event }
            }
            guard isSettled else { return session.wake.signal() }
            // An outcome may have led to requests.
            writeAsCaller()
        }
    }
}

extension ConnectorEvent {
    /// Other events may run code that expects the loop's thread, or the rest of its turn.
    fileprivate var isOnlyAboutTasks: Bool {
        // The loop reports a malformed frame.
        guard case .received(let frame) = self, let records = try? frame.records() else { return false }
        return records.allSatisfy { $0.type == .outcome || $0.type == .accepted }
    }
}
