import CoreMetrics
import TaskModel

/// What a pool reports to the process's backend of swift-metrics; see docs/reference/metrics.md.
struct PoolMetrics: Sendable {
    private let waitingCalls: Gauge
    let batchSize: Recorder
    let refusedCalls: Counter
    let restarts: Counter
    private let callDuration: CoreMetrics.Timer

    /// Nil without a backend.
    init?(pool: String) {
        if type(of: MetricsSystem.factory) == NOOPMetricsHandler.self { return nil }
        let dimensions = [("pool", pool)]
        waitingCalls = Gauge(label: "actor_pool_waiting_calls", dimensions: dimensions)
        batchSize = Recorder(label: "actor_pool_batch_size", dimensions: dimensions)
        refusedCalls = Counter(label: "actor_pool_refused_calls_total", dimensions: dimensions)
        restarts = Counter(label: "actor_pool_restarts_total", dimensions: dimensions)
        callDuration = CoreMetrics.Timer(
            label: "actor_pool_call_duration_seconds", dimensions: dimensions, preferredDisplayUnit: .seconds)
    }

    /// Another thread may record an older count after a newer one, so each checks the count afterwards.
    func recordWaitingCalls(_ count: () -> Int) {
        var recorded: Int?
        while case let present = count(), present != recorded {
            waitingCalls.record(present)
            recorded = present
        }
    }

    func ended(after time: Interval) { callDuration.recordNanoseconds(time.nanoseconds) }
}
