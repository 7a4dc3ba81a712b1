internal import TaskModel

/// Identifies one series of a metric.
package struct MetricKey: Hashable, Sendable, CustomStringConvertible {
    package let name: String
    package let labels: [String: String]

    package init(_ name: String, _ labels: [String: String] = [:]) {
        self.name = name
        self.labels = labels
    }

    /// The names are ASCII, but the values of labels are the user's own texts.
    package static func == (left: Self, right: Self) -> Bool {
        left.name == right.name && left.labels.count == right.labels.count
            && left.labels.allSatisfy { right.labels[$0.key]?.exact == $0.value.exact }
    }

    package var sortedLabels: [(name: String, value: String)] {
        labels.sorted { $0.key < $1.key }.map { (name: $0.key, value: $0.value) }
    }

    /// For people, as in `rows{table=users}`.
    package var description: String {
        if labels.isEmpty { return name }
        return name + "{" + sortedLabels.map { "\($0.name)=\($0.value)" }.joined(separator: ",") + "}"
    }
}

package enum MetricKind: String, Sendable, Codable {
    case counter, gauge, histogram
}

package enum MetricValue: Hashable, Sendable {
    case counter(Double)
    case gauge(Double)
    /// A timer is a histogram of seconds.
    case histogram(Histogram)

    package var kind: MetricKind {
        switch self {
        case .counter: .counter
        case .gauge: .gauge
        case .histogram: .histogram
        }
    }

    /// For a histogram, the number of its values.
    package var number: Double {
        switch self {
        case .counter(let number), .gauge(let number): number
        case .histogram(let histogram): Double(histogram.count)
        }
    }

    package var histogram: Histogram? {
        if case .histogram(let histogram) = self { histogram } else { nil }
    }

    /// The change since an earlier value of the series; nil stands for the time before it existed. A total
    /// that has fallen was restarted from zero.
    package func since(_ earlier: MetricValue?) -> MetricValue {
        switch (self, earlier) {
        case (.counter(let now), .counter(let then)) where now >= then: .counter(now - then)
        case (.gauge(let now), _): .gauge(now - (earlier?.number ?? now))
        case (.histogram(let now), .histogram(let then)): .histogram(now.since(then))
        default: self
        }
    }
}

/// A series with its present value.
package struct Metric: Hashable, Sendable {
    package let key: MetricKey
    package var value: MetricValue

    package init(_ key: MetricKey, _ value: MetricValue) {
        self.key = key
        self.value = value
    }

    package init(_ name: String, _ labels: [String: String] = [:], _ value: MetricValue) {
        self.init(MetricKey(name, labels), value)
    }
}
