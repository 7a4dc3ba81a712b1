// What the monitor keeps of tasks: exact totals for each function, its slowest tasks, and its failures.
// Successes never displace a failure, and a function that fails all the time displaces only its own.
// A function without tasks gives way to a new one if there are too many, and is added to "(other)".

internal import MetricStore
internal import MonitorState
internal import SchedulerServer
internal import TaskModel

extension Limits {
    /// Failed attempts of all functions.
    static let failuresKeptMax = 5_000
    static let slowestPerFunctionMax = 50
    /// Fewer failures in a minute are not yet a share.
    static let failuresForRatioMin = 5
    /// Functions that give way at one visit. In a flood of names, the next ones replace these same places.
    static let replacedFunctionsMax = watchedFunctionsMax / 5
}

extension AttemptEnd {
    var hasFailed: Bool { status != .value && status != .cancelled }
}

final class FunctionAccount {
    let name: String
    let number: Int
    var unfinished = 0
    /// The last visit at which it had tasks.
    fileprivate var visit = 0
    private(set) var (succeeded, failed, cancelled, retried) = (0, 0, 0, 0)
    private(set) var wait = Histogram(bounds: Histogram.secondsBounds)
    private(set) var run = Histogram(bounds: Histogram.secondsBounds)
    /// The slowest first.
    private(set) var slowest: [AttemptEnd] = []
    /// The oldest first.
    fileprivate(set) var failures: [AttemptEnd] = []
    /// The totals in each of the last 60 seconds.
    private var past = [(ended: 0, failed: 0)]
    /// A task must take longer to be among the slowest.
    private var slowFloor = Interval(nanoseconds: -1)

    init(_ name: String, number: Int) { (self.name, self.number) = (name, number) }

    var ended: Int { succeeded + failed + cancelled }
    var isEmpty: Bool { ended + unfinished == 0 }

    /// Tasks per second, over the last five.
    var rate: Double { Double(past[past.count - 1].ended - past[max(0, past.count - 6)].ended) / 5 }

    fileprivate func add(_ end: borrowing AttemptEnd) {
        if end.failure != nil { failures.append(copy end) }
        guard end.isLast else { return retried += end.hasFailed ? 1 : 0 }
        if end.hasFailed {
            failed += 1
        } else if end.status == .value {
            succeeded += 1
        } else {
            cancelled += 1
        }
        guard let ran = end.ran else { return }
        wait.record(end.waited.seconds)
        run.record(ran.seconds)
        guard ran > slowFloor else { return }
        slowest.insert(copy end, at: slowest.firstIndex { $0.ran ?? .zero < ran } ?? slowest.count)
        if slowest.count > Limits.slowestPerFunctionMax { slowFloor = slowest.removeLast().ran ?? .zero }
    }

    /// The lowest gives way first: a name that only one task has had, and then the longest unused.
    fileprivate var rank: (Int, Int) { (min(ended, 2), visit) }

    /// Takes over what functions have counted that give way.
    fileprivate func absorb(_ others: [FunctionAccount]) {
        for other in others {
            succeeded += other.succeeded
            failed += other.failed
            cancelled += other.cancelled
            retried += other.retried
            wait.add(other.wait)
            run.add(other.run)
            failures += other.failures
            slowest += other.slowest
            // Their old tasks must not look like new ones.
            for (second, totals) in zip(past.indices.reversed(), other.past.reversed()) {
                past[second].ended += totals.ended
                past[second].failed += totals.failed
            }
        }
        failures.sort { $0.at < $1.at }
        slowest.sort { ($0.ran ?? .zero) > ($1.ran ?? .zero) }
        slowest = Array(slowest.prefix(Limits.slowestPerFunctionMax))
    }

    /// Call it once a second.
    fileprivate func advance(now: Instant) {
        past = past.suffix(60) + [(ended, failed)]
        // The outliers of last week must not hide those of today.
        slowest.removeAll { (now - $0.at).microseconds > Limits.streamSpan }
        if slowest.count < Limits.slowestPerFunctionMax { slowFloor = Interval(nanoseconds: -1) }
    }

    fileprivate var metrics: [Metric] {
        let labels = ["function": name]
        let recent = (ended: ended - past[0].ended, failed: failed - past[0].failed)
        let ratio =
            recent.failed < Limits.failuresForRatioMin ? 0 : Double(recent.failed) / Double(recent.ended)
        let totals = ["succeeded": succeeded, "failed": failed, "cancelled": cancelled].map {
            Metric("isthmus_function_tasks_total", ["function": name, "result": $0], .counter(Double($1)))
        }
        return totals + [
            .gauge("isthmus_function_tasks_unfinished", unfinished, labels),
            .gauge("isthmus_function_failure_ratio", ratio, labels),
            Metric("isthmus_task_wait_seconds", labels, .histogram(wait)),
            Metric("isthmus_task_run_seconds", labels, .histogram(run)),
        ]
    }
}

struct TaskLedger {
    private(set) var accounts = [FunctionAccount("(other)", number: 0)]
    private(set) var running: [(attempt: RunningAttempt, account: FunctionAccount)] = []
    var stream = TaskStream()
    private var numbers = ["(other)": 0]
    private var missed = 0
    private var visit = 0

    mutating func add(_ news: TaskNews, _ clock: MonitorClock) {
        openAccounts(for: news)
        // The feed has numbers of its own.
        let named = news.functions.map { accounts[numbers[$0.name] ?? 0] }
        for account in accounts { account.unfinished = 0 }
        for (account, function) in zip(named, news.functions) { account.unfinished += function.unfinished }
        running = news.running.map { ($0, named[$0.function]) }
        missed += news.missedEnds
        var last: (worker: SessionID, lanes: WorkerLanes)?
        for end in news.ends {
            let account = named[end.function]
            account.add(end)
            guard let worker = end.worker, let ran = end.ran else { continue }
            if last?.worker != worker { last = (worker, stream.lanes(of: worker)) }
            let bar = StreamBar(
                end.attempt.task, function: account.number, end: clock[end.at], ran: ran.microseconds,
                hasFailed: end.hasFailed)
            if let last { stream.add(bar, to: last.lanes) }
        }
        dropFailures()
    }

    /// Call it once a second.
    func advance(now: Instant) -> [Metric] {
        for account in accounts { account.advance(now: now) }
        return accounts.filter { !$0.isEmpty }.flatMap(\.metrics)
            + [Metric("isthmus_monitor_attempts_missed_total", [:], .counter(Double(missed)))]
    }

    /// Gives the new names an account, as far as there is room or others give way.
    private mutating func openAccounts(for news: TaskNews) {
        visit += 1
        var new: [Int] = []
        for (index, function) in news.functions.enumerated() where !function.name.isEmpty {
            if let number = numbers[function.name] {
                accounts[number].visit = visit
            } else {
                new.append(index)
            }
        }
        if new.isEmpty { return }
        var tasks = news.functions.map(\.unfinished)
        for end in news.ends { tasks[end.function] += 1 }
        let room = Limits.watchedFunctionsMax + 1 - accounts.count
        let places = Array(accounts.count..<accounts.count + room) + closeIdleAccounts(new.count - room)
        for (index, number) in zip(new.sorted { tasks[$0] > tasks[$1] }, places) {
            let account = FunctionAccount(news.functions[index].name, number: number)
            account.visit = visit
            numbers[account.name] = number
            if number == accounts.count { accounts.append(account) } else { accounts[number] = account }
        }
    }

    /// Returns the numbers of at most `count` accounts, which the caller has to replace.
    private mutating func closeIdleAccounts(_ count: Int) -> [Int] {
        guard count > 0 else { return [] }
        let lowest = accounts.dropFirst().filter { $0.visit < visit }.sorted { $0.rank < $1.rank }
        let closed = Array(lowest.prefix(min(count, Limits.replacedFunctionsMax)))
        for account in closed { numbers[account.name] = nil }
        accounts[0].absorb(closed)
        stream.move(closed.map(\.number), to: 0)
        return closed.map(\.number)
    }

    private func dropFailures() {
        var excess = accounts.reduce(-Limits.failuresKeptMax) { $0 + $1.failures.count }
        while excess > 0, let fullest = accounts.max(by: { $0.failures.count < $1.failures.count }) {
            let count = min(excess, fullest.failures.count / 8 + 1)
            fullest.failures.removeFirst(count)
            excess -= count
        }
    }
}
