internal import CoreMetrics
internal import MetricStore
internal import Synchronization
internal import TaskModel

/// What this process has recorded for one series since the last report.
final class RecordedSeries: Sendable {
    private struct News {
        var hasValue = false
        var hasUnusableValue = false
        var replaces = false
        var number = 0.0
        var histogram: Histogram
    }

    private let key: MetricKey
    private let kind: MetricKind
    private let empty: News
    private let news: Mutex<News>

    init(_ key: MetricKey, _ kind: MetricKind, bounds: [Double]) {
        (self.key, self.kind) = (key, kind)
        empty = News(histogram: Histogram(bounds: bounds))
        news = Mutex(empty)
    }

    func take() -> [MetricUpdate] {
        let taken = news.withLock { exchange(&$0, with: empty) }
        var updates = taken.hasValue ? [update(of: taken)] : []
        if taken.hasUnusableValue {
            updates.append(MetricUpdate(key: key, value: .gauge(0), isUnusable: true))
        }
        return updates
    }

    private func update(of taken: News) -> MetricUpdate {
        switch kind {
        case .counter: return MetricUpdate(key: key, value: .counter(taken.number))
        case .gauge: return MetricUpdate(key: key, value: .gauge(taken.number), replaces: taken.replaces)
        case .histogram: return MetricUpdate(key: key, value: .histogram(taken.histogram))
        }
    }

    private func note(_ value: Double, replaces: Bool = false) {
        // Any other value would spoil the totals for good, so the scheduler only warns of it.
        let isUsable = abs(value) <= Limits.metricValueMax && (kind != .counter || value >= 0)
        let wasNoted = news.withLock { news -> Bool in
            let wasNoted = news.hasValue || news.hasUnusableValue
            guard isUsable else {
                news.hasUnusableValue = true
                return wasNoted
            }
            if kind == .histogram {
                news.histogram.record(value)
            } else if replaces {
                (news.number, news.replaces) = (value, true)
            } else {
                news.number += value
            }
            news.hasValue = true
            return wasNoted
        }
        if !wasNoted { MetricReporter.shared.note(self) }
    }
}

extension RecordedSeries: CounterHandler, FloatingPointCounterHandler, MeterHandler {
    func increment(by amount: Int64) { note(Double(amount)) }
    func increment(by amount: Double) { note(amount) }
    func decrement(by amount: Double) { note(-amount) }
    func set(_ value: Int64) { note(Double(value), replaces: true) }
    func set(_ value: Double) { note(value, replaces: true) }
    /// The total belongs to all processes, and only grows.
    func reset() {}
}

extension RecordedSeries: RecorderHandler, TimerHandler {
    func record(_ value: Int64) { set(value) }
    func record(_ value: Double) { set(value) }
    func recordNanoseconds(_ duration: Int64) { note(Double(duration) / 1e9) }
}
