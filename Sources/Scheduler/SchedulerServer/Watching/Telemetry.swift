import Logging
import Metrics
import SchedulerCore
import SessionTransport
import TaskModel

/// Reports the totals to swift-metrics once a second, as the increase since the last report. The hot path
/// only increments integers.
private struct SchedulerMeters {
    static let interval = Interval.seconds(1)

    private var reported = SchedulerCounters()
    private var next = Instant.origin
    private var hasChanges = false

    private let counters: [(KeyPath<SchedulerCounters, UInt64>, Counter)] = [
        (\.submitted, Counter(label: "isthmus_tasks_submitted_total")),
        (\.duplicates, Counter(label: "isthmus_tasks_duplicate_total")),
        (\.assigned, Counter(label: "isthmus_attempts_assigned_total")),
        (\.values, Self.finished("value")),
        (\.exceptions, Self.finished("exception")),
        (\.cancelled, Self.finished("cancelled")),
        (\.lost, Self.finished("lost")),
        (\.timedOut, Self.finished("timed_out")),
        (\.refused, Self.finished("refused")),
        (\.staleOutcomes, Counter(label: "isthmus_outcomes_stale_total")),
        (\.framesReceived, Counter(label: "isthmus_frames_received_total")),
        (\.framesSent, Counter(label: "isthmus_frames_sent_total")),
        (\.malformed, Counter(label: "isthmus_malformed_total")),
        (\.sessionsRefused, Counter(label: "isthmus_sessions_refused_total")),
        (\.keysRefused, Counter(label: "isthmus_keys_refused_total")),
        (\.workersLost, Counter(label: "isthmus_workers_lost_total")),
        (\.dependencyBytesSent, Counter(label: "isthmus_dependency_bytes_sent_total")),
        (\.dependencyBytesSaved, Counter(label: "isthmus_dependency_bytes_saved_total")),
        (\.valuesLost, Counter(label: "isthmus_values_lost_total")),
        (\.recomputed, Counter(label: "isthmus_values_recomputed_total")),
        (\.clientSealedBytes, Counter(label: "isthmus_client_sealed_bytes_total")),
    ]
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
        for (path, counter) in counters {
            counter.increment(by: total[keyPath: path] &- reported[keyPath: path])
        }
        waitingTasks.record(unfinished)
        self.outputBytesKept.record(outputBytesKept)
        self.workers.record(workers)
        self.clients.record(clients)
        reported = total
    }
}

/// What the scheduler tells about itself: metrics, events, and the feed of the monitor.
final class Telemetry: Part {
    let tables: Tables
    private let acceptor: Acceptor
    let history: TaskHistory

    let startedAt: Instant
    /// Nil while no monitor watches.
    private(set) var feed: TaskFeed?
    /// Only what the server counts itself.
    private var counters = SchedulerCounters()
    private var meters = SchedulerMeters()
    private var backendMeters = BackendMeters()
    private var watchers = Watchers()
    /// The number of frames in both directions at the last turn. If it has changed, there is something to
    /// report.
    private var framesSeen: UInt64 = 0

    init(_ tables: Tables, acceptor: Acceptor) {
        self.tables = tables
        self.acceptor = acceptor
        history = TaskHistory(tables)
        startedAt = tables.now
    }

    /// The counters of core, acceptor and server together.
    func totals() -> SchedulerCounters {
        let core = core.status().counters
        let transport = acceptor.counters
        var total = counters
        total.submitted = core.submitted
        total.duplicates = core.duplicates
        total.assigned = core.assigned
        total.values = core.succeeded
        total.exceptions = core.exceptions
        total.cancelled = core.cancelled
        total.lost = core.lost
        total.timedOut = core.timedOut
        total.refused = core.refused
        total.staleOutcomes &+= core.stale
        total.framesReceived = transport.framesReceived
        total.framesSent = transport.framesSent
        total.malformed &+= transport.malformed
        total.sessionsRefused &+= transport.refused
        total.keysRefused = transport.unauthorised
        total.recomputed = core.recomputed
        total.turns = tables.turns
        return total
    }

    /// Reports the metrics and publishes the event `progress`, at most once a second. Called at the end of
    /// each turn.
    func observe() {
        if core.backendChanges != backendMeters.changesSeen {
            backendMeters.logBackends(core, backends, logger)
        }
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
            outputBytesKept: history.outputs.bytes, workers: peers.workerCount,
            clients: peers.presentCount, now: now)
        backendMeters.report(core.backendSnapshots(), backends)
        backendMeters.logFallbacks(status.counters.fellBack, logger)
        let counts = taskCounts()
        publish(.progress(counts, total))
    }

    var reportDue: Instant { meters.wakeUp }

    @inline(__always) func count(_ counter: WritableKeyPath<SchedulerCounters, UInt64>, by amount: UInt64 = 1)
    {
        counters[keyPath: counter] &+= amount
    }

    /// Nil if there are too many watchers.
    func addWatcher() -> AsyncStream<ClusterEvent>? { watchers.add() }

    func finishWatchers() { watchers.finish() }

    /// The feed of the monitor. A new one begins with the tasks that the scheduler has already.
    @discardableResult func openFeed() -> TaskFeed {
        if let feed { return feed }
        let feed = TaskFeed()
        var (next, page) = (UInt32?.some(0), [TaskSnapshot]())
        while let row = next {
            next = core.tasks(from: row, limit: Limits.listedRowsMax, into: &page)
            for task in page where tasks.holds(task.task) && !task.isConversion {
                feed.opened(task.task, named: displayName(of: tasks[task.task]))
                guard task.started, let handle = task.worker, let worker = peers.worker(handle) else {
                    continue
                }
                let attempt = AttemptID(task: task.id, number: task.attempt)
                feed.started(task.task, attempt, on: worker.about.session, at: task.since)
            }
        }
        self.feed = feed
        return feed
    }

    /// Publishes an event. The event is not even created if there are no watchers.
    func publish(_ kind: @autoclosure () -> ClusterEvent.Kind) {
        guard watchers.areWatching else { return }
        watchers.publish(kind(), at: now - startedAt)
    }

    func taskCounts() -> TaskCounts {
        let status = core.status()
        var workers: [WorkerSnapshot] = []
        core.workers(into: &workers)
        var counts = TaskCounts()
        counts.waiting = status.waiting + status.delayed
        let (guests, hosts) = core.sharingCounts()
        counts.ready = status.ready - hosts.ready
        counts.running = workers.reduce(guests - hosts.running) { $0 + Int($1.started) }
        counts.assigned = max(0, status.held - hosts.held - counts.running)
        counts.kept = status.kept
        return counts
    }
}
