// The past of each series, for charts. It is kept at three resolutions, each in a ring, so its size does not
// depend on the uptime. A counter is kept as its rate, and a histogram as its rate and two quantiles.

package import MetricStore
package import TaskModel

extension Limits {
    /// Curves with a history, of 4 kB each.
    package static let historyCurvesMax = 4_000
    /// So that the series of a thousand workers leave room for other metrics.
    package static let historyCurvesPerMetricMax = 150
}

package struct HistoryReport: Codable, Sendable {
    package struct Curve: Codable, Sendable {
        package let metric: String
        package let labels: [String: String]
        package let statistic: MetricHistory.Statistic
        /// The mean over each step, or the quantile of all values in it; null where there was no value.
        package let values: [Float?]
    }

    /// The time of the first value.
    package let startUs: Microseconds
    package let stepUs: Microseconds
    package let curves: [Curve]
    /// The metrics that lack values of this time, because there was no room for all their curves.
    package let incomplete: [String]
}

package struct MetricHistory {
    package enum Statistic: String, Codable, Sendable { case value, rate, p50, p99 }

    private struct CurveKey: Hashable {
        let labels: [String: String]
        let statistic: Statistic
    }

    /// They reach back 6 minutes, an hour and a day.
    private static let steps: [Microseconds] = [.second, 10 * .second, 4 * .minute]
    fileprivate static let points: Int64 = 360

    private var curves: [String: [CurveKey: [Ring]]] = [:]
    private var curveCount = 0
    /// The time of the latest value that was not kept, by the metric and the names of its labels.
    private var losses: [String: [Set<String>: Microseconds]] = [:]
    private var previous: [MetricKey: MetricValue] = [:]
    private var now: Microseconds

    package init(now: Microseconds) { self.now = now }

    package mutating func add(_ metrics: [Metric], at time: Microseconds) {
        let seconds = max(time - now, .second / 2).seconds
        if time / .minute != now / .minute { forgetEndedCurves() }
        now = time
        var sums: [String: Histogram] = [:]
        for metric in metrics {
            switch metric.value.since(previous[metric.key]) {
            case .gauge: add(metric.value.number, metric.key, .value)
            // What was counted before the first reading did not happen in one second.
            case _ where previous.isEmpty: break
            case .counter(let increase): add(increase / seconds, metric.key, .rate)
            case .histogram(let added):
                add(added, over: seconds, metric.key)
                if metric.key.labels.isEmpty { continue }
                sums[metric.key.name, default: Histogram(bounds: added.bounds)].add(added)
            }
        }
        previous = Dictionary(metrics.map { ($0.key, $0.value) }) { $1 }
        // Quantiles cannot be added up afterwards, so all series together get a curve without labels.
        for (name, sum) in sums where previous[MetricKey(name)] == nil {
            add(sum, over: seconds, MetricKey(name))
        }
    }

    /// - Parameter label: curves that have it are left out.
    package func report(
        of metrics: [String], over span: Microseconds, without label: String? = nil
    ) -> HistoryReport {
        let tier = Self.steps.firstIndex { $0 * Self.points >= span } ?? Self.steps.count - 1
        let step = Self.steps[tier]
        let points = (now / step - min(Self.points, max(1, span / step)) + 1)...(now / step)
        let found = metrics.flatMap { name in
            let named = (curves[name] ?? [:]).filter { $0.key.labels[label ?? ""] == nil }.map {
                ("\(MetricKey(name, $0.labels)) \($0.statistic)", $0, $1)
            }
            return named.sorted { $0.0 < $1.0 }.map { _, key, rings in
                HistoryReport.Curve(
                    metric: name, labels: key.labels, statistic: key.statistic,
                    values: points.map { rings[tier][$0] })
            }
        }
        let start = points.lowerBound * step
        let incomplete = metrics.filter { name in
            (losses[name] ?? [:]).contains { labels, time in time >= start && !labels.contains(label ?? "") }
        }
        return HistoryReport(startUs: start, stepUs: step, curves: found, incomplete: incomplete)
    }

    private mutating func add(_ histogram: Histogram, over seconds: Double, _ key: MetricKey) {
        add(Double(histogram.count) / seconds, key, .rate)
        guard histogram.count > 0 else { return }
        update(key, .p50) { ring, point in ring.add(histogram, share: 0.5, at: point) }
        update(key, .p99) { ring, point in ring.add(histogram, share: 0.99, at: point) }
    }

    private mutating func add(_ value: Double, _ series: MetricKey, _ statistic: Statistic) {
        update(series, statistic) { ring, point in ring.add(Float(value), at: point) }
    }

    /// Changes the present point of a curve at each resolution, if there is room for the curve.
    private mutating func update(
        _ series: MetricKey, _ statistic: Statistic, _ change: (inout Ring, Int64) -> Void
    ) {
        let key = CurveKey(labels: series.labels, statistic: statistic)
        if curves[series.name]?[key] == nil {
            let hasRoom =
                key.labels.isEmpty || curves[series.name]?.count ?? 0 < Limits.historyCurvesPerMetricMax
            guard hasRoom, curveCount < Limits.historyCurvesMax else {
                return noteLoss(of: key, in: series.name, at: now)
            }
            curveCount += 1
        }
        let now = now
        func record(in rings: inout [Ring]) {
            for (tier, step) in Self.steps.enumerated() { change(&rings[tier], now / step) }
        }
        record(in: &curves[series.name, default: [:]][key, default: Self.steps.map { _ in Ring() }])
    }

    private mutating func noteLoss(of curve: CurveKey, in metric: String, at time: Microseconds) {
        let labels = Set(curve.labels.keys)
        let latest = max(time, losses[metric]?[labels] ?? time)
        losses[metric, default: [:]][labels] = latest
    }

    /// The curves of series that have ended stay for a day, unless their room is needed.
    private mutating func forgetEndedCurves() {
        let dayAgo = now - 24 * .hour
        losses = losses.mapValues { $0.filter { $0.value > dayAgo } }.filter { !$0.value.isEmpty }
        for (name, family) in curves {
            let isFull =
                family.count >= Limits.historyCurvesPerMetricMax || curveCount >= Limits.historyCurvesMax
            let kept = family.filter { key, rings in
                key.labels.isEmpty || previous[MetricKey(name, key.labels)] != nil
                    || !isFull && now - rings[0].latest * Self.steps[0] < 24 * .hour
            }
            for (key, rings) in family where kept[key] == nil {
                noteLoss(of: key, in: name, at: rings[0].latest * Self.steps[0])
            }
            curveCount -= family.count - kept.count
            curves[name] = kept.isEmpty ? nil : kept
        }
    }
}

/// The means, or the quantiles, of the latest steps.
private struct Ring {
    private var means = [Float](repeating: .nan, count: Int(MetricHistory.points))
    private(set) var latest: Int64 = -1
    private var count: Float = 0
    /// The values of the latest step, because a mean of quantiles is no quantile.
    private var values: Histogram?

    mutating func add(_ histogram: Histogram, share: Double, at point: Int64) {
        if point > latest || values?.add(histogram) != true { values = histogram }
        advance(to: point)
        means[place(latest)] = Float(values?.quantile(share) ?? .nan)
    }

    mutating func add(_ value: Float, at point: Int64) {
        advance(to: point)
        count += 1
        means[place(latest)] += (value - means[place(latest)]) / count
    }

    private mutating func advance(to point: Int64) {
        if point > latest {
            for skipped in max(latest + 1, point - MetricHistory.points)..<point {
                means[place(skipped)] = .nan
            }
            (latest, count, means[place(point)]) = (point, 0, 0)
        }
    }

    subscript(point: Int64) -> Float? {
        guard point >= 0, point <= latest, point > latest - MetricHistory.points else { return nil }
        return means[place(point)].isFinite ? means[place(point)] : nil
    }

    private func place(_ point: Int64) -> Int { Int(point % MetricHistory.points) }
}
