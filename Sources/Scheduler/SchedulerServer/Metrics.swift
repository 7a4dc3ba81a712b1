import Metrics
import SchedulerCore
import SessionTransport
import TaskModel

/// The counters of the server, in addition to those of the core and the acceptor.
struct ServerCounters: Hashable, BitwiseCopyable {
    var turns: UInt64 = 0
    var malformed: UInt64 = 0
    var sessionsRefused: UInt64 = 0
    var workersLost: UInt64 = 0
    /// Outcomes of tasks that are no longer known.
    var unknownOutcomes: UInt64 = 0
    /// Bytes of values that were sent to workers for dependent tasks, and bytes that were not sent because
    /// the worker already had the value.
    var dependencyBytesSent: UInt64 = 0
    var dependencyBytesSaved: UInt64 = 0
    /// Stored values whose last copy was lost.
    var valuesLost: UInt64 = 0
}

/// Reports the totals to swift-metrics once a second, as the increase since the last report. The hot path
/// only increments integers.
struct SchedulerMeters {
    static let interval = Interval.seconds(1)

    private(set) var reported = SchedulerCounters()
    private var next = Instant.origin
    private var hasChanges = false

    private let submitted = Counter(label: "isthmus_tasks_submitted_total")
    private let duplicates = Counter(label: "isthmus_tasks_duplicate_total")
    private let assigned = Counter(label: "isthmus_attempts_assigned_total")
    private let values = Self.finished("value")
    private let exceptions = Self.finished("exception")
    private let cancelled = Self.finished("cancelled")
    private let lost = Self.finished("lost")
    private let timedOut = Self.finished("timed_out")
    private let refused = Self.finished("refused")
    private let stale = Counter(label: "isthmus_outcomes_stale_total")
    private let framesReceived = Counter(label: "isthmus_frames_received_total")
    private let framesSent = Counter(label: "isthmus_frames_sent_total")
    private let malformed = Counter(label: "isthmus_malformed_total")
    private let sessionsRefused = Counter(label: "isthmus_sessions_refused_total")
    private let keysRefused = Counter(label: "isthmus_keys_refused_total")
    private let workersLost = Counter(label: "isthmus_workers_lost_total")
    private let dependencyBytesSent = Counter(label: "isthmus_dependency_bytes_sent_total")
    private let dependencyBytesSaved = Counter(label: "isthmus_dependency_bytes_saved_total")
    private let valuesLost = Counter(label: "isthmus_values_lost_total")
    private let recomputed = Counter(label: "isthmus_values_recomputed_total")
    private let waitingTasks = Gauge(label: "isthmus_tasks_unfinished")
    private let outputBytesKept = Gauge(label: "isthmus_output_bytes_kept")
    private let workers = Gauge(label: "isthmus_workers")
    private let clients = Gauge(label: "isthmus_clients")

    private static func finished(_ status: String) -> Counter {
        Counter(label: "isthmus_tasks_finished_total", dimensions: [("status", status)])
    }

    /// Notes that there is something to report, so that a report follows within the interval.
    mutating func noteChange() { hasChanges = true }

    var wakeUp: Instant { hasChanges ? next : .distantFuture }

    func isDue(_ now: Instant) -> Bool { hasChanges && now >= next }

    mutating func report(
        _ total: SchedulerCounters, unfinished: Int, outputBytesKept: Int, workers: Int, clients: Int,
        now: Instant
    ) {
        next = now + Self.interval
        hasChanges = false
        submitted.increment(by: total.submitted &- reported.submitted)
        duplicates.increment(by: total.duplicates &- reported.duplicates)
        assigned.increment(by: total.assigned &- reported.assigned)
        values.increment(by: total.values &- reported.values)
        exceptions.increment(by: total.exceptions &- reported.exceptions)
        cancelled.increment(by: total.cancelled &- reported.cancelled)
        lost.increment(by: total.lost &- reported.lost)
        timedOut.increment(by: total.timedOut &- reported.timedOut)
        refused.increment(by: total.refused &- reported.refused)
        stale.increment(by: total.staleOutcomes &- reported.staleOutcomes)
        framesReceived.increment(by: total.framesReceived &- reported.framesReceived)
        framesSent.increment(by: total.framesSent &- reported.framesSent)
        malformed.increment(by: total.malformed &- reported.malformed)
        sessionsRefused.increment(by: total.sessionsRefused &- reported.sessionsRefused)
        keysRefused.increment(by: total.keysRefused &- reported.keysRefused)
        workersLost.increment(by: total.workersLost &- reported.workersLost)
        dependencyBytesSent.increment(by: total.dependencyBytesSent &- reported.dependencyBytesSent)
        dependencyBytesSaved.increment(by: total.dependencyBytesSaved &- reported.dependencyBytesSaved)
        valuesLost.increment(by: total.valuesLost &- reported.valuesLost)
        recomputed.increment(by: total.recomputed &- reported.recomputed)
        waitingTasks.record(unfinished)
        self.outputBytesKept.record(outputBytesKept)
        self.workers.record(workers)
        self.clients.record(clients)
        reported = total
    }
}

extension SchedulerLoop {
    /// The counters of core, acceptor and server together.
    func totals() -> SchedulerCounters {
        let core = core.status().counters
        let transport = acceptor.counters
        var total = SchedulerCounters()
        total.submitted = core.submitted
        total.duplicates = core.duplicates
        total.assigned = core.assigned
        total.values = core.succeeded
        total.exceptions = core.exceptions
        total.cancelled = core.cancelled
        total.lost = core.lost
        total.timedOut = core.timedOut
        total.refused = core.refused
        total.staleOutcomes = core.stale &+ counters.unknownOutcomes
        total.framesReceived = transport.framesReceived
        total.framesSent = transport.framesSent
        total.malformed = counters.malformed &+ transport.malformed
        total.sessionsRefused = counters.sessionsRefused &+ transport.refused
        total.keysRefused = transport.unauthorised
        total.workersLost = counters.workersLost
        total.dependencyBytesSent = counters.dependencyBytesSent
        total.dependencyBytesSaved = counters.dependencyBytesSaved
        total.valuesLost = counters.valuesLost
        total.recomputed = core.recomputed
        total.turns = counters.turns
        return total
    }

    /// Reports the metrics and publishes the event `progress`, at most once a second. Called at the end of
    /// each turn.
    mutating func observe() {
        let transport = acceptor.counters
        // A connection with a refused key sends no frame, but is reported as well.
        let seen = transport.framesReceived &+ transport.framesSent &+ transport.unauthorised
        if seen != framesSeen {
            framesSeen = seen
            meters.noteChange()
        }
        guard meters.isDue(now) else { return }
        let total = totals()
        let status = core.status()
        meters.report(
            total, unfinished: status.waiting + status.delayed + status.ready + status.held,
            outputBytesKept: outputs.bytes, workers: peers.workerCount,
            clients: peers.presentCount, now: now)
        backendMeters.report(core.backendSnapshots(), backends)
        logFallbacks(status.counters.fellBack)
        let counts = taskCounts()
        publish(.progress(counts, total))
    }
}
