// The answers of the views that describe the cluster.

internal import Inspection
internal import MetricStore
package import MonitorState
internal import SchedulerServer
internal import TaskModel
internal import Wire

package struct OverviewReport: Codable, Sendable {
    package let name, version, durability: String
    package let isLeader, isStopping: Bool
    package let stateTrouble: String?
    package let nowUs, uptimeUs: Microseconds
    package let clients, workers, slots, busySlots: Int
    package let waiting, ready, assigned, running: Int
    /// Since the monitor began to watch.
    package let succeeded, failed, cancelled: Int
    package let tasksPerSecond: Double
    package let residentBytes: UInt64
    /// The rules that fire and are not silenced.
    package let alerts: [AlertsReport.Rule]
    /// The numbers of jobs by their states.
    package let jobs: [String: Int64]

    init(
        _ sample: ClusterSample, _ ledger: TaskLedger, _ engine: AlertEngine, jobs totals: ServiceRow?,
        now: Microseconds
    ) {
        jobs = Dictionary(uniqueKeysWithValues: ServiceRow.jobStates.map { ($0, totals?.number($0) ?? 0) })
        let (status, tasks) = (sample.status, sample.status.tasks)
        (name, version, durability) = (status.name, status.version, sample.durability.rawValue)
        (isLeader, isStopping, stateTrouble) = (sample.isLeader, status.stopping, status.stateTrouble)
        (nowUs, uptimeUs) = (now, status.uptime.microseconds)
        (clients, workers, slots, busySlots) = (
            status.clients, status.workers, status.slots, sample.busySlots
        )
        (waiting, ready, assigned, running) = (tasks.waiting, tasks.ready, tasks.assigned, tasks.running)
        succeeded = ledger.accounts.map(\.succeeded).reduce(0, +)
        failed = ledger.accounts.map(\.failed).reduce(0, +)
        cancelled = ledger.accounts.map(\.cancelled).reduce(0, +)
        tasksPerSecond = ledger.accounts.map(\.rate).reduce(0, +)
        residentBytes = ProcessMemory.residentBytes()
        alerts = engine.report(now: now).rules.filter { $0.state == .firing && $0.silencedUntilUs == 0 }
    }
}

extension BackendStatus {
    var row: JSONObject {
        [
            "name": name, "state": state, "workers": workers, "slots": slots, "running": running,
            "tasks": tasks, "failures": failures, "overhead_us": overheadUs,
        ]
    }
}

extension StoreStatus {
    var row: JSONObject {
        [
            "node": session.description, "name": name, "trouble": report.trouble,
            "memory_bytes": report.memoryBytes, "memory_max_bytes": report.memoryMax,
            "spilled_bytes": report.spilledBytes, "spill_max_bytes": report.spillMax,
            "objects": report.objects, "waiting": report.waiting, "transfers": report.transfers,
            "received_bytes": report.receivedBytes, "sent_bytes": report.sentBytes,
        ]
    }
}

/// The summary of a histogram, in its own unit.
package struct Distribution: Codable, Sendable {
    package let count: UInt64
    package let sum, p50, p99, max: Double

    /// Nil if it has no value.
    init?(_ histogram: Histogram) {
        guard let median = histogram.quantile(0.5), let tail = histogram.quantile(0.99) else { return nil }
        (count, sum, p50, p99, max) = (histogram.count, histogram.sum, median, tail, histogram.max)
    }
}

struct MetricsReport: Encodable, Sendable {
    struct Row: Encodable {
        let name: String
        let labels: [String: String]
        let kind: MetricKind
        let value: Double
        let distribution: Distribution?
        /// Only the system's own metrics have one.
        let help: String?
    }

    /// Those of users come first.
    let metrics: [Row]
    let total: Int

    init(_ all: [Metric], _ arguments: ViewArguments) throws(ViewFailure) {
        let found = all.map { ($0.key.name.hasPrefix(MetricCatalog.prefix) ? 1 : 0, $0.key.description, $0) }
            .filter { arguments.finds([$0.1]) }
        total = found.count
        metrics = found.sorted { ($0.0, $0.1) < ($1.0, $1.1) }.prefix(try arguments.limit).map {
            _, _, metric in
            Row(
                name: metric.key.name, labels: metric.key.labels, kind: metric.value.kind,
                value: metric.value.number, distribution: metric.value.histogram.flatMap(Distribution.init),
                help: MetricCatalog.entries[metric.key.name]?.help)
        }
    }
}
