package import CoreMetrics
internal import Synchronization
internal import TaskModel

/// The current value of one metric of this process.
package struct MetricSample: Hashable, Sendable {
    package let name: String
    package let labels: [(name: String, value: String)]
    package let value: Double

    package static func == (left: MetricSample, right: MetricSample) -> Bool {
        left.key == right.key && left.value == right.value
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(key) }

    /// The name in Prometheus notation, by which listings are sorted.
    package var key: String {
        if labels.isEmpty { return name }
        return name + "{" + labels.map { "\($0.name)=\($0.value)" }.joined(separator: ",") + "}"
    }
}

/// All metrics of this process: a backend of swift-metrics, and sources that keep their own values.
package final class MetricsRegistry: MetricsFactory {
    private let series = Mutex<[MetricKey: Series]>([:])
    private let sources = Mutex<[@Sendable () -> [Metric]]>([])

    package init() {}

    /// Adds series that come and go, such as those of workers. `source` is called at each reading.
    package func add(source: @escaping @Sendable () -> [Metric]) { sources.withLock { $0.append(source) } }

    /// The current values, in no particular order.
    package func metrics() -> [Metric] {
        series.withLock { $0.map { Metric($0.key, $0.value.value) } }
            + sources.withLock { $0 }.flatMap { $0() }
    }

    /// The current values as plain numbers for `isthmus status`, sorted by name and labels. A histogram is
    /// shown as NAME.count, NAME.sum and NAME.max.
    package func samples() -> [MetricSample] {
        let samples = metrics().flatMap { metric in
            let parts = metric.value.histogram.map {
                [(".count", Double($0.count)), (".max", $0.count == 0 ? 0 : $0.max), (".sum", $0.sum)]
            }
            return (parts ?? [("", metric.value.number)]).map {
                MetricSample(name: metric.key.name + $0.0, labels: metric.key.sortedLabels, value: $0.1)
            }
        }
        return samples.map { ($0.key, $0) }.sorted { $0.0 < $1.0 }.map(\.1)
    }

    package func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler {
        find(label, dimensions, .counter(0))
    }

    package func makeFloatingPointCounter(
        label: String, dimensions: [(String, String)]
    ) -> any FloatingPointCounterHandler {
        find(label, dimensions, .counter(0))
    }

    package func makeMeter(label: String, dimensions: [(String, String)]) -> any MeterHandler {
        find(label, dimensions, .gauge(0))
    }

    package func makeRecorder(
        label: String, dimensions: [(String, String)], aggregate: Bool
    ) -> any RecorderHandler {
        if aggregate { return find(label, dimensions, .histogram(Histogram(bounds: Histogram.amountBounds))) }
        // swift-metrics cannot set a counter, so a total that a core keeps is recorded like a gauge.
        return find(label, dimensions, label.hasSuffix("_total") ? .counter(0) : .gauge(0))
    }

    package func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler {
        find(label, dimensions, .histogram(Histogram(bounds: Histogram.secondsBounds)))
    }

    // A series is kept as long as the process lives, because its total must not restart from zero.
    package func destroyCounter(_ handler: any CounterHandler) {}
    package func destroyFloatingPointCounter(_ handler: any FloatingPointCounterHandler) {}
    package func destroyMeter(_ handler: any MeterHandler) {}
    package func destroyRecorder(_ handler: any RecorderHandler) {}
    package func destroyTimer(_ handler: any TimerHandler) {}

    private func find(_ name: String, _ labels: [(String, String)], _ empty: MetricValue) -> Series {
        let key = MetricKey(name, Dictionary(labels) { $1 })
        return series.withLock { known in
            if let old = known[key] { return old }
            let new = Series(empty)
            // Beyond the limit, a metric still works for its caller, but it is not listed.
            if known.count < Limits.metricsMax { known[key] = new }
            return new
        }
    }
}

private final class Series: CounterHandler, FloatingPointCounterHandler, MeterHandler, RecorderHandler,
    TimerHandler
{
    private let kind: MetricKind
    private let state: Mutex<(number: Double, histogram: Histogram)>

    init(_ empty: MetricValue) {
        kind = empty.kind
        state = Mutex((0, empty.histogram ?? Histogram(bounds: [])))
    }

    var value: MetricValue {
        let (number, histogram) = state.withLock { $0 }
        return switch kind {
        case .counter: .counter(number)
        case .gauge: .gauge(number)
        case .histogram: .histogram(histogram)
        }
    }

    func increment(by amount: Int64) { increment(by: Double(amount)) }
    func increment(by amount: Double) { state.withLock { $0.number += amount } }
    func decrement(by amount: Double) { increment(by: -amount) }
    func reset() { set(0.0) }
    func set(_ value: Int64) { set(Double(value)) }
    func set(_ value: Double) { state.withLock { $0.number = value } }
    func record(_ value: Int64) { record(Double(value)) }
    func recordNanoseconds(_ duration: Int64) { record(Double(duration) / 1e9) }

    func record(_ value: Double) {
        if kind == .histogram { state.withLock { $0.histogram.record(value) } } else { set(value) }
    }
}
