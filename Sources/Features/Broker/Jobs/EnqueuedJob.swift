import Services
import TaskModel
import Wire

/// One call that a client has enqueued.
final class EnqueuedJob: Waiting {
    enum State: String, CaseIterable {
        case scheduled, waiting, running, succeeded, failed, cancelled
    }

    struct Progress: Equatable {
        /// Negative if it was not reported.
        var done: Int64 = -1
        var total: Int64 = -1
        var message = ""
    }

    struct AttemptError {
        let attempt: Int64
        let time: Microseconds
        let text: String

        var bytes: Int { text.utf8.count + 64 }
    }

    struct RateRule {
        var name = ""
        var count: Int64 = 0
        var period: Microseconds = 0
    }

    /// Its place among the jobs that may be dropped for room. The job itself is on the agenda until then.
    final class Finished: Waiting {
        unowned let job: EnqueuedJob

        init(_ job: EnqueuedJob) {
            self.job = job
            super.init(number: job.number)
        }
    }

    let id: String
    let key: String
    /// The name that its client has given the function, and that name with its module.
    var function: String
    var path: String
    let enqueued: Microseconds
    var due: Microseconds
    let keptFor: (usually: Microseconds, afterFailure: Microseconds)
    /// The session that has enqueued or retried it; 0 if that is not known.
    var client: Int64 = 0
    /// Both are nil once it can no longer run: after its success, or its end in an earlier release.
    var definition: JobDefinition?
    var arguments: EncodedValue?
    var rateRule = RateRule()
    /// Nil once it has ended.
    var rate: JobRate?

    var task: TaskID?
    /// The latest attempt that is known to have started. A further task goes on with the next number.
    var attempt: Int64 = 0
    /// Whether an attempt of its present task has started.
    var isRunning = false
    /// Nil while it has all its retries.
    var retriesLeft: Int64?
    /// Of the latest attempts, the oldest first.
    private(set) var errors: [AttemptError] = []
    private var errorBytes = 0
    var progress = Progress()
    var isCancelled = false
    /// Whether its function may have been called since it was enqueued or retried.
    var hasBegun = false

    var end: (state: State, time: Microseconds)?
    var error = ""
    /// The `record` and the `output` of its `KeptOutcome`.
    var outcome: [EncodedValue] = []
    var output: [EncodedValue] = []
    var finished: Finished?
    /// The state in which `JobAccounts` has counted it.
    var counted = State.waiting
    var isGone = false

    // The rest exists only at the leader.

    /// Whether it waits for a duration and not for a time, and how far the clock was set back meanwhile.
    var hasDelay = false
    var clockSteps: Microseconds = 0
    /// Whether the starter has seen that its time has come.
    var isDue = false
    /// Whether it counts among the `turns` of its rate.
    var hasTurn = false
    /// Its place in the line of its definition; see `ReadyJobs`.
    var rank: Int64?
    /// Whether an earlier leader has made its task.
    var isRestored = false
    /// Whether its task was cancelled unless it has begun, by a request for many jobs.
    var isUnwanted = false

    /// Reads the change `job`, except its first number. Returns the name of the definition in `named`.
    init(_ id: String, version: Int64, reading reader: inout ChangeReader, named: inout String)
        throws(WireError)
    {
        let number = try reader.number()
        (enqueued, due) = (try reader.number(), try reader.number())
        let usually = try reader.number()
        (rateRule.count, rateRule.period) = (try reader.number(), try reader.number())
        (key, function) = (try reader.text(), try reader.text())
        (named, rateRule.name) = (try reader.text(), try reader.text())
        if version == 1 {
            // That version has stored its default as if it had been asked for.
            keptFor = (usually, usually == Limits.jobKeptDefault ? Limits.failedJobKeptDefault : usually)
            path = function
        } else {
            keptFor = (usually, try reader.number())
            (client, path) = (try reader.number(), try reader.text())
        }
        (self.id, arguments) = (id, reader.values.first)
        super.init(number: number)
    }

    var bytes: Int {
        let texts = id.utf8.count + key.utf8.count + path.utf8.count + error.utf8.count
        return Limits.serviceRowBytes + texts + progress.message.utf8.count + errorBytes
            + (arguments?.bytes.count ?? 0) + outcome.byteCount + output.byteCount
    }

    /// A job without a delay does not wait for a clock that was set back.
    var notBefore: Microseconds { due > enqueued && !isDue ? due - clockSteps : 0 }

    /// A large value is read in several calls, also if its job is not to be kept.
    var expiry: Microseconds {
        let least = outcome.byteCount > Limits.serviceValueBytesMax ? Limits.largeOutcomeKeptMin : 0
        return (end?.time ?? 0) + max(end?.state == .failed ? keptFor.afterFailure : keptFor.usually, least)
    }

    func state(at now: Microseconds) -> State {
        if let end { return end.state }
        return isRunning ? .running : task == nil && now < notBefore ? .scheduled : .waiting
    }

    func note(_ error: AttemptError) {
        errors.append(error)
        errorBytes += error.bytes
        if errors.count > Limits.attemptErrorsKeptMax { errorBytes -= errors.removeFirst().bytes }
    }

    /// Empty if only time has to pass.
    private var whyWaiting: String {
        if let trouble = definition?.trouble { return trouble }
        guard let rate, !hasTurn, rate.nextTurn == .max else { return "" }
        return "all turns of the rate \(rate.name) are taken by jobs that have not started yet"
    }

    /// - Parameter isPaused: whether its function is.
    func describe(at now: Microseconds, isPaused: Bool, adding more: [NeutralPair] = []) -> NeutralValue {
        func text(_ text: String) -> NeutralValue { text.isEmpty ? .null : .string(text) }
        func count(_ count: Int64) -> NeutralValue { count < 0 ? .null : .int(count) }
        let state = state(at: now)
        let why = state != .waiting ? error : isPaused ? "the jobs of \(path) are paused" : whyWaiting
        let fields: KeyValuePairs<String, NeutralValue> = [
            "id": .string(id), "state": .string(state.rawValue), "function": .string(function),
            "key": text(key), "enqueued": .int(enqueued), "due": .int(due), "ended": count(end?.time ?? -1),
            "task": text(task?.description ?? ""), "attempt": .int(attempt), "done": count(progress.done),
            "total": count(progress.total), "message": .string(progress.message), "error": text(why),
            "number": .int(number), "path": .string(path),
        ]
        return .map(fields.map { NeutralPair(.string($0), $1) } + more)
    }
}

extension [EncodedValue] {
    var byteCount: Int { reduce(0) { $0 + $1.bytes.count } }
}
