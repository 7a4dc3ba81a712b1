// What the loop notes for the monitor, which takes it a few times a second and does all the arithmetic.
// A scheduler that is not watched has no feed.

import SchedulerCore
package import TaskModel
import Wire

extension Limits {
    /// Functions with metrics of their own. The others are counted together.
    package static let watchedFunctionsMax = 500
    /// Names of the tasks that are unfinished, or have ended since the last visit of the monitor. There are
    /// more than it watches, so that a flood of names does not hide those that it does.
    static let fedFunctionsMax = 10 * watchedFunctionsMax
    /// Longer names are cut, because each line of a scrape repeats them.
    static let watchedNameScalarsMax = 120
    /// Attempts that wait for the monitor: those of several seconds at full speed.
    static let fedAttemptsMax = 500_000
    /// Failures of one function whose texts are read between two visits of the monitor.
    static let describedFailuresMax = 250
    /// The end of a traceback, which stays with a failure after the task's output has been dropped.
    static let failureTextBytesMax = 4 << 10
}

/// An attempt that has ended, or a task that has ended without one.
package struct AttemptEnd: Sendable {
    package let attempt: AttemptID
    /// An index into `TaskNews.functions`.
    package let function: Int
    /// As in listings.
    package let name: String
    package let status: OutcomeStatus
    package let reason: OutcomeReason
    /// Whether the task has ended with it.
    package let isLast: Bool
    package let at: Instant
    package var worker: SessionID?
    /// Nil if no worker has reported the end.
    package var ran: Interval?
    package var waited = Interval.zero
    /// Nil for a value, and for most failures of a flood.
    package var failure: FailureText?
}

package final class FailureText: Sendable {
    package let message: String
    package let traceback: String

    init(_ message: String, traceback: [UInt8] = []) {
        self.message = String(decoding: message.utf8.prefix(Limits.failureTextBytesMax), as: UTF8.self)
        self.traceback = String(decoding: traceback.suffix(Limits.failureTextBytesMax), as: UTF8.self)
    }

    convenience init(_ outcome: StoredRecord) {
        var traceback: [UInt8] = []
        outcome.forEachPart { part, bytes in if part.kind == .traceback { traceback = bytes() } }
        let summary = outcome.exceptionSummary()
        let words = [summary?["class"]?.string, summary?["message"]?.string].compactMap { $0 }
        let exception = words.filter { !$0.isEmpty }.joined(separator: ": ")
        let detail = outcome.detail()
        let parts = [exception, detail == exception ? "" : detail].filter { !$0.isEmpty }
        self.init(parts.joined(separator: "; "), traceback: traceback)
    }
}

/// An attempt that its worker has reported as running.
package struct RunningAttempt: Sendable {
    package let attempt: AttemptID
    package let function: Int
    package let name: String
    package let worker: SessionID
    package let since: Instant
}

/// What has happened since the last visit of the monitor.
package struct TaskNews: Sendable {
    /// The names under which tasks are counted, and the number of unfinished tasks of each. The name of an
    /// unused index is empty.
    package var functions: [(name: String, unfinished: Int)] = []
    package var ends: [AttemptEnd] = []
    package var missedEnds = 0
    package var running: [RunningAttempt] = []
    /// Those that have left since, and those that are connected.
    package var workers: [(session: SessionID, name: String, slots: Int, isLost: Bool)] = []
}

final class TaskFeed {
    private struct Row {
        var name = ""
        var function: Int32 = 0
        var isOpen = false
    }

    private var news = TaskNews(functions: [("(other)", 0)])
    private var numbers: [ExactName: Int] = [:]
    private var free: [Int] = []
    /// Most tasks are like the one before.
    private var last = (name: "", function: Int?.none)
    /// By the index of the task's handle.
    private var rows: [Row] = []
    private var started: [TaskHandle: RunningAttempt] = [:]
    private var described: [Int: Int] = [:]

    func opened(_ task: TaskHandle, named name: String) {
        let function = number(of: name)
        while rows.count <= task.index { rows.append(Row()) }
        rows[Int(task.index)] = Row(name: name, function: Int32(function), isOpen: true)
        news.functions[function].unfinished += 1
    }

    func closed(_ task: TaskHandle) {
        guard let row = row(task) else { return }
        news.functions[Int(row.function)].unfinished -= 1
        rows[Int(task.index)] = Row()
    }

    func started(_ task: TaskHandle, _ attempt: AttemptID, on worker: SessionID, at now: Instant) {
        guard let row = row(task), started[task]?.attempt.number ?? 0 < attempt.number else { return }
        started[task] = RunningAttempt(
            attempt: attempt, function: Int(row.function), name: row.name, worker: worker, since: now)
    }

    /// A worker has reported the end of an attempt.
    func finished(
        _ ended: borrowing EndedAttempt, isLast: Bool, isOfJob: Bool, submitted: Instant, at now: Instant
    ) {
        guard let row = row(ended.report.task) else { return }
        var head = ended.head
        // A chunk of `map` returns the values up to the call that has failed, and describes that one.
        if head.status == .value, head.parts > 1, ended.outcome.exceptionSummary() != nil {
            head.status = .exception
        }
        // A snooze is no failure, and must not raise an alert.
        if head.status == .exception, isOfJob, ended.outcome.snooze != nil { head.status = .cancelled }
        var ran = Interval.microseconds(Int64(head.ranMicroseconds))
        // The field of the record ends at 71 minutes.
        if head.ranMicroseconds == .max, let since = started[ended.report.task]?.since {
            ran = max(ran, now - since)
        }
        var end = AttemptEnd(
            attempt: head.attempt, function: Int(row.function), name: row.name, status: head.status,
            reason: head.reason, isLast: isLast, at: now, worker: ended.isInside ? nil : head.worker,
            ran: ran,
            waited: max(.zero, now - (submitted + ran)))
        if mayDescribe(end) { end.failure = FailureText(ended.outcome) }
        add(end)
    }

    /// The worker of an attempt has died.
    func lost(_ task: TaskHandle, _ attempt: AttemptID, with worker: WorkerPeer, at now: Instant) {
        guard let row = row(task) else { return }
        add(
            AttemptEnd(
                attempt: attempt, function: Int(row.function), name: row.name, status: .lost,
                reason: .workerLost, isLast: false, at: now, worker: worker.about.session,
                ran: started[task].flatMap { $0.attempt == attempt ? now - $0.since : nil },
                failure: FailureText("worker \(worker.displayName) was lost")))
    }

    /// The name of an unfinished task of a client; nil for the scheduler's own tasks.
    func name(of task: TaskHandle) -> String? { row(task)?.name }

    /// The scheduler has ended or refused a task.
    func concluded(_ task: TaskID, named name: String, _ outcome: MadeOutcome, at now: Instant) {
        var end = AttemptEnd(
            attempt: AttemptID(task: task, number: outcome.attempt), function: number(of: name), name: name,
            status: outcome.status, reason: outcome.reason, isLast: true, at: now,
            worker: outcome.worker.rawValue == 0 ? nil : outcome.worker)
        if mayDescribe(end) { end.failure = FailureText(outcome.detail) }
        add(end)
    }

    func note(_ worker: WorkerPeer, isLost: Bool) {
        news.workers.append((worker.about.session, worker.about.name, Int(worker.slots), isLost))
    }

    func take(_ core: borrowing Scheduler) -> TaskNews {
        for (handle, running) in started {
            let task = core.snapshot(of: handle)
            let runs = task?.state == .running && task?.attempt == running.attempt.number
            if !runs || row(handle) == nil { started[handle] = nil }
        }
        var taken = TaskNews(functions: news.functions)
        swap(&taken, &news)
        news.ends.reserveCapacity(taken.ends.count)
        described.removeAll()
        taken.running = Array(started.values)
        freeIdleNames()
        return taken
    }

    private func freeIdleNames() {
        for (name, function) in numbers.filter({ news.functions[$0.value].unfinished == 0 }) {
            numbers[name] = nil
            news.functions[function].name = ""
        }
        while news.functions.last?.name.isEmpty == true { news.functions.removeLast() }
        free = news.functions.indices.reversed().filter { news.functions[$0].name.isEmpty }
        last.function = nil
    }

    private func row(_ task: TaskHandle) -> Row? {
        task.index < rows.count && rows[Int(task.index)].isOpen ? rows[Int(task.index)] : nil
    }

    private func add(_ end: consuming AttemptEnd) {
        if news.ends.count < Limits.fedAttemptsMax { news.ends.append(end) } else { news.missedEnds += 1 }
    }

    private func mayDescribe(_ end: borrowing AttemptEnd) -> Bool {
        guard end.status != .value, end.status != .cancelled else { return false }
        let count = described[end.function, default: 0]
        described[end.function] = count + 1
        return count < Limits.describedFailuresMax
    }

    private func number(of name: String) -> Int {
        if let function = last.function, name.exact == last.name.exact { return function }
        let stem = functionName(ofTask: name)
        if numbers[stem] == nil, numbers.count < Limits.fedFunctionsMax {
            let function = free.popLast() ?? news.functions.count
            if function == news.functions.count { news.functions.append(("", 0)) }
            news.functions[function].name = stem
            numbers[stem] = function
        }
        last = (name, numbers[stem] ?? 0)
        return last.function ?? 0
    }
}

/// The name under which a task is counted. A number or an id at its end is left out, so that
/// "report-17" and "report-18" count as "report".
package func functionName(ofTask name: String) -> String {
    var stem = name[...]
    while let cut = stem.lastIndex(where: { "- #/".contains($0) }), cut > stem.startIndex {
        let tail = stem[cut...].dropFirst()
        guard tail.allSatisfy(\.isHexDigit), tail.isEmpty || tail.contains(where: \.isNumber) else { break }
        stem = stem[..<cut]
    }
    return stem.isEmpty ? "(unnamed)" : String(stem.unicodeScalars.prefix(Limits.watchedNameScalarsMax))
}
