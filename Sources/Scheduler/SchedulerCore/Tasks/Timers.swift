// Timers for the deadlines of tasks, and for the delays before their next attempts.
//
// They are stored in a heap of (instant, row, generation). Tasks without deadline and delay have no timers.
// When a timer becomes void (because the task has ended, or its row is used by another one), it is not
// removed immediately. It stays until it gets to the front of the heap, or until more than half of all
// timers are void. Then all void ones are removed in one pass, which costs no more than adding them did.

import TaskModel

/// A timer. Its kind is stored in the top bit of the generation, which generations do not use.
struct Timer: Comparable, BitwiseCopyable {
    private static let deadlineBit: UInt32 = 1 << 31

    let at: Instant
    let row: TaskRow
    private let tagged: UInt32

    init(at: Instant, task: TaskHandle, isDeadline: Bool) {
        self.at = at
        row = task.row
        tagged = task.generation | (isDeadline ? Self.deadlineBit : 0)
    }

    var task: TaskHandle { TaskHandle(row, generation: tagged & ~Self.deadlineBit) }
    /// False for the end of a delay.
    var isDeadline: Bool { tagged & Self.deadlineBit != 0 }

    /// Timers for the same instant fire in the order of their rows.
    static func < (left: Timer, right: Timer) -> Bool {
        (left.at.nanoseconds, left.row, left.tagged) < (right.at.nanoseconds, right.row, right.tagged)
    }
}

/// The time that a task has spent in debuggers. The timer of its deadline is moved only when it is due.
struct DeadlinePause: BitwiseCopyable {
    /// Keeps a paused deadline that has nearly passed from waking the scheduler all the time.
    static let stepNanosecondsMin: Int64 = 100_000_000

    var debuggers = 0
    var countedUntil: Instant
    var owedNanoseconds: Int64 = 0
}

struct Timers: ~Copyable {
    private static let voidAlwaysKept = 1_024

    var heap = MinHeap<Timer>()
    /// The number of void timers in the heap.
    var void = 0
    var pauses: [TaskHandle: DeadlinePause] = [:]

    var isMostlyVoid: Bool { void > heap.count / 2 && void > Self.voidAlwaysKept }
}

extension Scheduler {
    /// Whether the timer is not void.
    func isValid(_ timer: Timer) -> Bool {
        guard tasks.isCurrent(timer.task) else { return false }
        if timer.isDeadline { return tasks[timer.row].flags.contains(.hasDeadline) }
        guard case .delayed(let until) = tasks[timer.row].phase else { return false }
        return until == timer.at
    }

    mutating func setDeadline(_ task: TaskRow, at instant: Instant) {
        tasks[task].flags.insert(.hasDeadline)
        timers.heap.push(Timer(at: instant, task: tasks.handle(task), isDeadline: true))
    }

    /// The task has ended before its deadline.
    mutating func voidDeadline(_ task: TaskRow) {
        guard tasks[task].flags.contains(.hasDeadline) else { return }
        tasks[task].flags.remove(.hasDeadline)
        timers.void += 1
        if !timers.pauses.isEmpty { timers.pauses[tasks.handle(task)] = nil }
    }

    mutating func countDebuggers(_ change: Int, of task: TaskHandle, now: Instant) {
        guard tasks.isCurrent(task), tasks[task.row].flags.contains(.hasDeadline) else { return }
        var pause = timers.pauses[task] ?? DeadlinePause(countedUntil: now)
        if pause.debuggers > 0 { pause.owedNanoseconds += (now - pause.countedUntil).nanoseconds }
        pause.countedUntil = now
        pause.debuggers += change
        timers.pauses[task] = pause
    }

    /// Moves a deadline that is due by the time in debuggers. Returns false if there was none.
    private mutating func postpone(_ timer: Timer, now: Instant) -> Bool {
        if timers.pauses.isEmpty { return false }
        countDebuggers(0, of: timer.task, now: now)
        guard var pause = timers.pauses.removeValue(forKey: timer.task),
            pause.debuggers > 0 || pause.owedNanoseconds > 0
        else { return false }
        let step = max(pause.owedNanoseconds, DeadlinePause.stepNanosecondsMin)
        pause.owedNanoseconds -= step
        timers.pauses[timer.task] = pause
        setDeadline(timer.row, at: timer.at + Interval(nanoseconds: step))
        return true
    }

    /// Delays the next attempt of the task.
    mutating func delay(_ task: TaskRow, until instant: Instant) {
        tasks.enter(.delayed(until: instant), task)
        timers.heap.push(Timer(at: instant, task: tasks.handle(task), isDeadline: false))
        counters.delayed += 1
    }

    /// Handles the timers that are due, at most `Limits.timersPerTurnMax` of them.
    /// - Returns: false if more are due.
    mutating func fireTimers(now: Instant, into actions: inout [Action]) -> Bool {
        if timers.isMostlyVoid { dropVoidTimers() }
        var left = Limits.timersPerTurnMax
        while let timer = timers.heap.first {
            let isValid = isValid(timer)
            if isValid, timer.at > now { return true }
            // The next timer may be void and not due yet. Only timers that are due are worth another turn.
            if left == 0 { return timer.at > now }
            left -= 1
            _ = timers.heap.popFirst()
            if !isValid {
                timers.void -= 1
            } else if !isOpen(timer.row) {
                disregard(timer)
            } else if timer.isDeadline {
                if !postpone(timer, now: now) { expire(timer.row, now: now, into: &actions) }
            } else {
                becomeReady(timer.row, now: now)
            }
        }
        return true
    }

    /// The session of the task is closed, so the timer has no effect. The task's row will be dropped soon.
    private mutating func disregard(_ timer: Timer) {
        if timer.isDeadline {
            tasks[timer.row].flags.remove(.hasDeadline)
            timers.pauses[timer.task] = nil
        } else {
            tasks.enter(.ready(since: timer.at), timer.row)
        }
    }

    private mutating func dropVoidTimers() {
        var kept = 0
        for position in 0..<timers.heap.count where isValid(timers.heap[position]) {
            timers.heap.keep(position, at: kept)
            kept += 1
        }
        timers.heap.truncate(to: kept)
        timers.void = 0
    }

    /// Handles an expired deadline. If a worker has the task, it is stopped first, and ends when the worker
    /// reports that.
    private mutating func expire(_ task: TaskRow, now: Instant, into actions: inout [Action]) {
        tasks[task].flags.remove(.hasDeadline)
        counters.expired += 1
        switch tasks[task].phase {
        case .vacant, .ended, .settled:
            preconditionFailure("a task that ended has no deadline")
        case .waiting where pause(of: task) == .forDirectAnswer:
            tasks[task].flags.insert(.expired)
            return
        case .waiting, .inside:
            break
        case .delayed:
            timers.void += 1
        case .ready:
            queues.remove(task, &tasks)
        case .recording:
            unhold(task)
        case .assigned(let holding), .following(let holding):
            tasks[task].flags.insert(.expired)
            // An earlier cancellation has already asked the worker to stop, and determines the outcome.
            guard !tasks[task].flags.contains(.cancelled) else { return }
            let (handle, worker) = (tasks.handle(task), workers.handle(holding.worker))
            actions.append(.stop(handle, attempt: tasks[task].attempt, on: worker))
            return
        }
        conclude(task, .timedOut, .deadlineExceeded, now: now, into: &actions)
        announce(now: now, into: &actions)
    }
}
