package import Logging
internal import MetricReports
package import MetricStore
internal import Posix
package import Services
internal import Synchronization
internal import TaskModel
internal import Wire

extension Limits {
    /// Reports that wait to be added: those of several seconds in a large cluster.
    static let metricInboxBytesMax = 32 << 20
    /// Each problem is logged once in a period, and only so many of each reason.
    static let metricWarningsMax = 20
    static let metricWarningPeriod = Interval.seconds(3_600)
}

/// Adds up the reports of executors and clients. The scheduler's loop only puts them into an inbox.
package final class UserMetricCollector: Sendable {
    private struct Inbox {
        var reports: [[UInt8]] = []
        var bytes = 0
        var dropped = 0
    }

    private struct State {
        var table = UserMetricTable()
        var limited: [MetricProblem.Reason: Int] = [:]
        var warned: [MetricProblem.Reason: Set<MetricProblem>] = [:]
        var warnedSince = MonotonicClock.now
    }

    private let inbox = Mutex(Inbox())
    private let state = Mutex(State())
    private let logger: Logger

    package init(_ registry: MetricsRegistry, logger: Logger) {
        self.logger = logger
        registry.add(source: { self.metrics() })
    }

    /// The service through which clients report.
    package func service() -> any HostedService { MetricsService(self) }

    package func take(_ report: [UInt8]) {
        let isFirst = inbox.withLock { inbox in
            guard inbox.bytes < Limits.metricInboxBytesMax else {
                inbox.dropped += 1
                return false
            }
            inbox.reports.append(report)
            inbox.bytes += report.count + Limits.serviceRowBytes
            return inbox.reports.count == 1
        }
        if isFirst { Task { state.withLock { addReports(to: &$0) } } }
    }

    private func metrics() -> [Metric] {
        state.withLock { state in
            addReports(to: &state)
            let limited = MetricProblem.Reason.allCases.map {
                let count = Double(state.limited[$0] ?? 0)
                return Metric("isthmus_user_metrics_limited_total", ["reason": $0.rawValue], .counter(count))
            }
            return state.table.metrics + limited
        }
    }

    private func addReports(to state: inout State) {
        let (taken, now) = (inbox.withLock { exchange(&$0, with: Inbox()) }, MonotonicClock.now)
        if now - state.warnedSince > Limits.metricWarningPeriod {
            (state.warned, state.warnedSince) = ([:], now)
        }
        for report in taken.reports {
            for update in MetricUpdate.read(report) {
                guard let update else {
                    note(
                        MetricProblem(reason: .invalid, metric: "", advice: "its report is malformed"), &state
                    )
                    continue
                }
                if let problem = state.table.add(update, now: now) { note(problem, &state) }
            }
        }
        for _ in 0..<taken.dropped {
            let advice = "reports arrive faster than they can be added; record fewer series"
            note(MetricProblem(reason: .load, metric: "", advice: advice), &state)
        }
    }

    private func note(_ problem: MetricProblem, _ state: inout State) {
        state.limited[problem.reason, default: 0] += 1
        guard state.warned[problem.reason, default: []].count < Limits.metricWarningsMax,
            state.warned[problem.reason, default: []].insert(problem).inserted
        else { return }
        logger.warning(
            "a metric is \(problem.reason == .series ? "limited" : "dropped"): \(problem.advice)",
            metadata: problem.metric.isEmpty ? nil : ["metric": "\(problem.metric)"])
    }
}

/// It stores nothing: totals begin at zero with each scheduler, which Prometheus expects of any process.
private final class MetricsService: HostedService {
    let name = "metrics"
    let bytes = 0
    private let collector: UserMetricCollector

    init(_ collector: UserMetricCollector) { self.collector = collector }

    func call(_ call: Call, _ host: ServiceHost) throws(ServiceFailure) {
        guard call.verb == "add" else { throw call.unknownVerb }
        guard let report = try call.arguments("report").bytes("report") else {
            throw ServiceFailure(.invalid, "add needs a report")
        }
        collector.take(report)
        host.answer(call, .null)
    }

    func changed(_ call: Call, _ host: ServiceHost) {}
    func apply(_ change: Change) throws(WireError) { throw change.unknownKind }
    func snapshot(_ write: (Change) -> Void) {}
}
