import DequeModule
import Services
import TaskModel
import Wire

extension Limits {
    /// How long a finished job is kept unless it asks for another time. At 100 small jobs a second, that
    /// takes a quarter of the default `--broker-memory`.
    static let jobKeptDefault: Microseconds = 3_600_000_000
    /// How long a definition keeps its session after its last task. Executors keep its code meanwhile.
    static let definitionIdleTime: Microseconds = 60_000_000
    /// The unfinished tasks of one definition; more on a cluster with so many slots that it needs them.
    static let definitionRunsMax = 10_000
    /// A rate remembers the time of so many starts.
    static let rateCountMax: Int64 = 1_000_000
    /// A million jobs that are due at once must not keep the scheduler from its peers.
    static let jobStepsPerTurn = 2_000
    /// With the longest texts, so many rows fit into one reply.
    static let listedJobsMax: Int64 = 1_000
    static let progressMessageBytesMax = 1_000
}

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

    let id: String
    let key: String
    let function: String
    let enqueued: Microseconds
    let due: Microseconds
    let keptFor: Microseconds
    /// Both are nil once it has ended.
    var definition: JobDefinition?
    var rate: JobRate?
    /// Its arguments, and after its end the `record` of its outcome.
    var values: [EncodedValue]
    var task: TaskID?
    /// The latest attempt that is known to have started.
    var attempt: Int64 = 0
    var progress = Progress()
    var isCancelled = false
    /// Whether its function may have been called, also by an earlier task.
    var hasBegun = false
    /// Whether it waits for a duration and not for a time, and how far the clock was set back meanwhile. Only
    /// the leader that has taken it knows this.
    var hasDelay = false
    var clockSteps: Microseconds = 0
    var end: (state: State, time: Microseconds)?
    var error = ""
    /// Whether it counts among the `turns` of its rate.
    var hasTurn = false

    /// Reads the first numbers and texts of the change `job`.
    init(_ id: String, reading reader: inout ChangeReader) throws(WireError) {
        let number = try reader.number()
        (enqueued, due, keptFor) = (try reader.number(), try reader.number(), try reader.number())
        (key, function) = (try reader.text(), try reader.text())
        (self.id, values) = (id, Array(reader.values))
        super.init(number: number)
    }

    var bytes: Int {
        let texts = [id, key, function, error, progress.message].reduce(0) { $0 + $1.utf8.count }
        return values.reduce(Limits.serviceRowBytes + texts) { $0 + $1.bytes.count }
    }

    /// A job without a delay does not wait for a clock that was set back.
    var notBefore: Microseconds { due > enqueued ? due - clockSteps : 0 }

    func state(at now: Microseconds) -> State {
        if let end { return end.state }
        return attempt > 0 ? .running : task == nil && now < notBefore ? .scheduled : .waiting
    }

    /// Empty if only time has to pass.
    private var whyWaiting: String {
        if let trouble = definition?.trouble { return trouble }
        guard let rate, !hasTurn, rate.nextTurn == .max else { return "" }
        return "all turns of the rate \(rate.name) are taken by jobs that have not started yet"
    }

    func describe(at now: Microseconds) -> NeutralValue {
        func text(_ text: String) -> NeutralValue { text.isEmpty ? .null : .string(text) }
        func count(_ count: Int64) -> NeutralValue { count < 0 ? .null : .int(count) }
        let state = state(at: now)
        return NeutralValue(pairs: [
            "id": .string(id), "state": .string(state.rawValue), "function": .string(function),
            "key": text(key), "enqueued": .int(enqueued), "due": .int(due), "ended": count(end?.time ?? -1),
            "task": text(task?.description ?? ""), "attempt": .int(attempt), "done": count(progress.done),
            "total": count(progress.total), "message": .string(progress.message),
            "error": text(state == .waiting ? whyWaiting : error),
        ])
    }
}

/// A function with its options and code, which jobs share. It has a session only while it has tasks, so any
/// number of definitions can wait.
final class JobDefinition: Waiting {
    let name: String
    let template: Job
    var session: Job?
    /// Its unfinished jobs, and the size of the arguments of those that have a task.
    var users = 0
    var runBytes = 0

    // The rest exists only at the leader.

    /// The jobs that only wait for room among its tasks, and behind them those that wait out its trouble.
    let ready = WaitingLine()
    var idleSince: Microseconds?
    /// Why its last task could not be run, and when the next one is tried.
    var trouble: String?
    var pausedUntil: Microseconds = 0
    /// The job that waits for a turn of its rate to make that try.
    weak var probe: EnqueuedJob?

    init(_ name: String, _ template: Job) {
        (self.name, self.template) = (name, template)
        super.init(number: .max)
    }
}

/// At most `count` jobs start within any `period`. A job takes a turn before it gets a task, and the period
/// of that turn begins only when the task starts. So jobs that waited for a slot do not start in a burst.
final class JobRate: Waiting {
    let name: String
    var count: Int64 = 1
    var period: Microseconds = 0
    /// The latest starts, in ascending order.
    private(set) var starts: Deque<Microseconds> = []
    /// Its unfinished jobs, and those of them that may start and have not.
    var users = 0
    var turns = 0
    let waiting = WaitingLine()
    /// How far the clock was set back since `starts` were last corrected.
    var clockSteps: Microseconds = 0

    init(_ name: String) {
        self.name = name
        super.init(number: .max - 1)
    }

    var bytes: Int { Limits.serviceRowBytes + starts.count * MemoryLayout<Microseconds>.size }

    /// When the next job may take a turn.
    var nextTurn: Microseconds {
        let free = Int(count) - turns
        if free <= 0 { return .max }
        return starts.count < free ? 0 : starts[starts.count - free] + period
    }

    func noteStart(at time: Microseconds) {
        while let first = starts.first, first + period <= time { starts.removeFirst() }
        starts.append(max(time, starts.last ?? 0))
    }

    /// The change that moves the starts back with the clock; nil if there is no need. A start in the future
    /// comes from a clock that was set back before this leader began.
    func correction(at now: Microseconds) -> Change? {
        let step = max(exchange(&clockSteps, with: 0), (starts.last ?? now) - now)
        return step > Limits.clockStepMin
            ? Change("rate", name, [count, period] + starts.map { $0 - step }) : nil
    }

    func restore(starts: some Sequence<Microseconds>) { self.starts = Deque(starts) }
}
