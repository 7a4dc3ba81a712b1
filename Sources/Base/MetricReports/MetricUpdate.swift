// What a process tells the scheduler of its users' metrics; see docs/internals/user-metrics.md.

package import MetricStore
package import TaskModel
internal import Wire

/// The bridge's `base/limits.py` has the same values.
extension Limits {
    /// Names and series, in each process and in the scheduler. They bound the size of a scrape.
    package static let userMetricNamesMax = 500
    package static let userSeriesPerNameMax = 500
    package static let userSeriesMax = 5_000
    /// These bound the size of an update, so that a report fits into one field of a record.
    package static let metricNameBytesMax = 128
    package static let metricLabelsMax = 8
    package static let metricLabelNameBytesMax = 64
    package static let metricLabelValueBytesMax = 200
    package static let metricBucketsMax = 64
    package static let metricUpdatesPerReportMax = 16
    /// The updates of a larger report are sent one by one.
    static let metricReportBytesMax = 60_000
    /// Larger values are left out, so that sums stay within the `Float` of the history.
    package static let metricValueMax = 1e24
    /// As often as the monitor samples.
    static let metricReportSeconds = 1.0
}

/// What has happened to one series since the last report.
package struct MetricUpdate: Sendable {
    /// The labels of the series that stands for all those beyond a limit.
    package static let overflowLabels = ["isthmus_overflow": "true"]

    package let key: MetricKey
    package var value: MetricValue
    /// Whether it is the new value of a gauge. All others are added.
    package var replaces = false
    /// Whether it only says that a value was left out, such as NaN.
    package var isUnusable = false

    /// The value of a series after this update. The earlier one must have the same kind and buckets.
    package func applied(to earlier: MetricValue?) -> MetricValue {
        guard let earlier, !replaces else { return value }
        switch value {
        case .counter(let amount): return .counter(earlier.number + amount)
        case .gauge(let amount): return .gauge(earlier.number + amount)
        case .histogram(let histogram):
            guard var known = earlier.histogram, known.add(histogram) else { return value }
            return .histogram(known)
        }
    }
}

extension MetricUpdate {
    static func reports(of updates: [MetricUpdate]) -> [[UInt8]] {
        let size = Limits.metricUpdatesPerReportMax
        return stride(from: 0, to: updates.count, by: size).flatMap { first -> [[UInt8]] in
            let some = updates[first...].prefix(size).map(\.neutral)
            guard let report = try? NeutralValue.array(some).encoded() else { return [] }
            if report.count <= Limits.metricReportBytesMax { return [report] }
            return some.compactMap { try? NeutralValue.array([$0]).encoded() }
        }
    }

    /// The updates of a report, with nil for what cannot be read.
    package static func read(_ report: [UInt8]) -> [MetricUpdate?] {
        guard case .array(let updates)? = try? NeutralValue(decoding: report) else { return [nil] }
        return updates.map { MetricUpdate($0) }
    }

    private var neutral: NeutralValue {
        let labels = key.labels.map { NeutralPair(.string($0.key), .string($0.value)) }
        let ofValue = value.kind == .gauge && !replaces ? "change" : value.kind.rawValue
        let kind = isUnusable ? "unusable" : ofValue
        var items: [NeutralValue] = [.string(key.name), .map(labels), .string(kind)]
        guard let histogram = value.histogram else { return .array(items + [.float(value.number)]) }
        items += [.float(histogram.sum), .float(histogram.min), .float(histogram.max)]
        items.append(.array(histogram.bounds.map { .float($0) }))
        items.append(.array(histogram.counts.map { NeutralValue($0) }))
        items.append(.array(histogram.sketch.values.map { .float($0) }))
        items.append(.array(histogram.sketch.counts.map { NeutralValue($0) }))
        return .array(items)
    }

    private init?(_ neutral: NeutralValue) {
        guard case .array(let items) = neutral, items.count >= 4, let name = items[0].string,
            let labels = try? items[1].decoded(as: [String: String].self), let number = Self.number(items[3])
        else { return nil }
        // To Prometheus, an empty label is the same as none, and a series must not occur twice.
        key = MetricKey(name, labels.filter { !$0.value.isEmpty })
        replaces = items[2].string == "gauge"
        isUnusable = items[2].string == "unusable"
        switch items[2].string {
        case "counter" where number >= 0: value = .counter(number)
        case "gauge", "change", "unusable": value = .gauge(number)
        case "histogram" where items.count >= 8:
            guard let min = Self.number(items[4]), let max = Self.number(items[5]),
                let bounds = try? items[6].decoded(as: [Double].self),
                bounds.count <= Limits.metricBucketsMax,
                let counts = try? items[7].decoded(as: [UInt64].self), counts.allSatisfy({ $0 < 1 << 36 }),
                var histogram = Histogram(bounds: bounds, counts: counts, sum: number, min: min, max: max)
            else { return nil }
            if items.count >= 10, case .array(let values) = items[8], case .array(let times) = items[9] {
                for (value, times) in zip(values, times) {
                    guard let value = Self.number(value), case .int(let times) = times, times > 0 else {
                        return nil
                    }
                    histogram.sketch.record(value, times: UInt64(times))
                }
            }
            value = .histogram(histogram)
        default: return nil
        }
    }

    /// It may be the sum of many values.
    private static func number(_ value: NeutralValue) -> Double? {
        guard case .float(let number) = value, abs(number) <= Limits.metricValueMax * 1e8 else { return nil }
        return number
    }
}

extension UInt8 {
    /// Whether Prometheus allows it in the names of metrics and labels.
    package var isOfMetricName: Bool {
        switch Unicode.Scalar(self) {
        case "a"..."z", "A"..."Z", "0"..."9", "_": true
        default: false
        }
    }
}
