public import CoreMetrics
import MetricReports
import Wire

/// Sends the metrics of swift-metrics to the scheduler, which adds them up and shows them beside its own.
///
/// Registered functions use it by themselves, unless their program has bootstrapped another backend. A client
/// calls `MetricsSystem.bootstrap(ClusterMetrics.factory)`.
public enum ClusterMetrics {
    /// It reports about once a second: in an executor through the worker, elsewhere through the client that
    /// was opened last.
    public static var factory: any MetricsFactory { ReportingFactory.shared }

    /// Sends what this process has recorded now. It waits for no answer.
    public static func flush() { MetricReporter.shared.flush() }

    /// Binds the factory to the running task. Bootstrapping would trap in a program that does so later.
    nonisolated(nonsending) static func byDefault<Value>(
        _ body: nonisolated(nonsending) () async throws -> Value
    ) async throws -> Value {
        guard type(of: MetricsSystem.factory) == NOOPMetricsHandler.self else { return try await body() }
        return try await withMetricsFactory(factory, body)
    }

    /// Reports through this session, until its lease ends.
    static func attach(_ session: ClientSession) {
        let endpoint = ServiceEndpoint(session, "metrics", "process", isOfTasks: false)
        MetricReporter.shared.open(for: session) { report in
            // The program hears of a lost session through its tasks.
            _ = try? endpoint.post("add", ["report": .bytes(report)], kind: .change) { _ in }
        }
    }
}
