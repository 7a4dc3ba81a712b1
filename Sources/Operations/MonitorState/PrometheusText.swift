package import MetricStore

/// Prometheus's text format, version 0.0.4.
package enum PrometheusText {
    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    /// The names of metrics and labels must be valid already. The values of labels may be any text.
    package static func render(_ metrics: [Metric]) -> String {
        var text = ""
        for (name, family) in Dictionary(grouping: metrics, by: \.key.name).sorted(by: { $0.key < $1.key }) {
            let known = MetricCatalog.entries[name]
            let kind = family[0].value.kind
            text += "# HELP \(name) \(known?.help ?? "Recorded by tasks or clients.")\n"
            text += "# TYPE \(name) \(kind.rawValue)\n"
            let series = family.filter { $0.value.kind == kind }.map { (labels(of: $0.key), $0.value) }
            for (labels, value) in series.sorted(by: { $0.0 < $1.0 }) {
                write(name, labels, value, to: &text)
            }
        }
        return text
    }

    private static func write(_ name: String, _ labels: String, _ value: MetricValue, to text: inout String) {
        let braced = labels.isEmpty ? "" : "{\(labels)}"
        guard let histogram = value.histogram else {
            return text += "\(name)\(braced) \(number(value.number))\n"
        }
        var total: UInt64 = 0
        for (bound, count) in zip(histogram.bounds + [.infinity], histogram.counts) {
            total &+= count
            text += "\(name)_bucket{\(labels)\(labels.isEmpty ? "" : ",")le=\"\(number(bound))\"} \(total)\n"
        }
        text += "\(name)_sum\(braced) \(number(histogram.sum))\n\(name)_count\(braced) \(total)\n"
    }

    private static func labels(of key: MetricKey) -> String {
        key.sortedLabels.map { "\($0.name)=\"\(escaped($0.value))\"" }.joined(separator: ",")
    }

    /// By scalars, because CR LF is one character in Swift, as is a quote with an accent.
    private static func escaped(_ value: String) -> String {
        var text = ""
        for scalar in value.unicodeScalars {
            switch scalar {
            case "\n": text += "\\n"
            case "\"", "\\": text += "\\\(scalar)"
            default: text.unicodeScalars.append(scalar)
            }
        }
        return text
    }

    private static func number(_ value: Double) -> String {
        if value.isNaN { return "NaN" }
        if value.isInfinite { return value > 0 ? "+Inf" : "-Inf" }
        return Int64(exactly: value).map(String.init) ?? "\(value)"
    }
}
