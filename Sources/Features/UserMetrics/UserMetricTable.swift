// The totals of users' metrics. Prometheus rejects a whole scrape for one wrong line, so nothing that a
// process reports is trusted.

internal import MetricReports
internal import MetricStore
internal import TaskModel

extension Limits {
    /// The names and labels of all series together. `isthmus status` carries them in one message.
    static let userSeriesTextBytesMax = 512 << 10
    /// A name that was not used for so long may get another kind or other buckets, as after a new deployment.
    static let metricRedefinitionDelay = Interval.seconds(60)
}

/// Why an update was not taken as it came.
struct MetricProblem: Hashable {
    enum Reason: String, CaseIterable { case invalid, conflict, names, series, load }

    let reason: Reason
    let metric: String
    let advice: String
}

struct UserMetricTable {
    private struct Family {
        let kind: MetricKind
        let bounds: [Double]?
        var series: [MetricKey: MetricValue] = [:]
        var updated: Instant
    }

    private static let histogramSuffixes = ["_sum", "_count", "_bucket"]

    private var families: [String: Family] = [:]
    private var seriesCount = 0
    private var textBytes = 0

    var metrics: [Metric] { families.values.flatMap { $0.series.map { Metric($0.key, $0.value) } } }

    mutating func add(_ update: MetricUpdate, now: Instant) -> MetricProblem? {
        let name = update.key.name
        if let (reason, advice) = admit(update, now: now) {
            // The name goes into the log.
            let shown = name.utf8.prefix(Limits.metricNameBytesMax).map {
                $0.isOfMetricName ? $0 : UInt8(ascii: "?")
            }
            return MetricProblem(
                reason: reason, metric: String(decoding: shown, as: UTF8.self), advice: advice)
        }
        let key = hasRoom(for: update.key) ? update.key : MetricKey(name, MetricUpdate.overflowLabels)
        let value = update.applied(to: families[name]?.series[key])
        families[name]?.updated = now
        if families[name]?.series.updateValue(value, forKey: key) == nil {
            seriesCount += 1
            textBytes += key.textBytes
        }
        guard key.labels == MetricUpdate.overflowLabels else { return nil }
        return MetricProblem(
            reason: .series, metric: name,
            advice: "there are too many series, so new ones are counted together as isthmus_overflow=true; "
                + "use labels with few values, and no ids")
    }

    private func hasRoom(for key: MetricKey) -> Bool {
        guard let series = families[key.name]?.series, series[key] == nil else { return true }
        return series.count < Limits.userSeriesPerNameMax && seriesCount < Limits.userSeriesMax
            && textBytes + key.textBytes <= Limits.userSeriesTextBytesMax
    }

    /// Makes sure that the update has a family that it fits into, or says why it is dropped.
    private mutating func admit(_ update: MetricUpdate, now: Instant) -> (MetricProblem.Reason, String)? {
        let (name, kind, bounds) = (update.key.name, update.value.kind, update.value.histogram?.bounds)
        if update.isUnusable {
            return (
                .invalid,
                "a value was NaN, infinite, too large, or negative for a counter; the others count"
            )
        }
        // A process that is at the limit reports further metrics without their names.
        let isBeyondLimit = name.isEmpty && update.key.labels == MetricUpdate.overflowLabels
        if isBeyondLimit || (families[name] == nil && families.count >= Limits.userMetricNamesMax) {
            return (
                .names, "there are \(Limits.userMetricNamesMax) names already; put what varies into a label"
            )
        }
        if let flaw = update.key.flaw { return (.invalid, flaw) }
        if let family = families[name] {
            if family.kind == kind, family.bounds == bounds { return nil }
            guard now - family.updated >= Limits.metricRedefinitionDelay else {
                let other = family.kind == kind ? "with other buckets" : "as a \(family.kind.rawValue)"
                return (.conflict, "it is in use \(other); define it alike everywhere, or rename it")
            }
        }
        if let other = clash(of: name, kind) {
            return (
                .conflict,
                "it clashes with \(other), because a histogram has _sum, _count and _bucket; rename it"
            )
        }
        let old = families.updateValue(Family(kind: kind, bounds: bounds, updated: now), forKey: name)
        for (key, _) in old?.series ?? [:] {
            seriesCount -= 1
            textBytes -= key.textBytes
        }
        return nil
    }

    private func clash(of name: String, _ kind: MetricKind) -> String? {
        for suffix in Self.histogramSuffixes {
            if kind == .histogram, families[name + suffix] != nil { return name + suffix }
            let stem = String(name.dropLast(suffix.count))
            if name.hasSuffix(suffix), families[stem]?.kind == .histogram { return stem }
        }
        return nil
    }
}

extension MetricKey {
    fileprivate var textBytes: Int { description.utf8.count }

    /// Why Prometheus must not get this series.
    fileprivate var flaw: String? {
        let form = "ASCII letters, digits and _, and no digit first"
        guard Self.isName(name, Limits.metricNameBytesMax) else {
            return "a name has 1 to \(Limits.metricNameBytesMax) \(form)"
        }
        if name.hasPrefix("isthmus_") || name.hasPrefix("scrape_samples_")
            || ["up", "scrape_duration_seconds", "scrape_series_added"].contains(name)
        {
            return "the name is reserved for Isthmus or Prometheus; choose another one"
        }
        if labels.count > Limits.metricLabelsMax {
            return "a metric has at most \(Limits.metricLabelsMax) labels"
        }
        for (label, value) in labels {
            guard Self.isName(label, Limits.metricLabelNameBytesMax) else {
                return "the name of a label has 1 to \(Limits.metricLabelNameBytesMax) \(form)"
            }
            if label.hasPrefix("__") || label == "le" || label == "quantile" {
                return "the label \(label) is reserved for Prometheus; choose another one"
            }
            if value.utf8.count > Limits.metricLabelValueBytesMax {
                return "the value of a label has at most \(Limits.metricLabelValueBytesMax) bytes"
            }
        }
        return nil
    }

    private static func isName(_ name: String, _ bytesMax: Int) -> Bool {
        name.utf8.count <= bytesMax && name.utf8.allSatisfy(\.isOfMetricName) && name.first?.isNumber == false
    }
}
