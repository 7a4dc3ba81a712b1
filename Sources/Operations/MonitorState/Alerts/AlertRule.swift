package import MetricStore

package enum Severity: String, CaseIterable, Comparable, Codable, Sendable {
    case info, warning, critical

    package static func < (left: Self, right: Self) -> Bool {
        allCases.firstIndex(of: left) ?? 0 < allCases.firstIndex(of: right) ?? 0
    }
}

/// Fires for each series of a metric that has met a condition for some time.
package struct AlertRule: Sendable {
    package var name: String
    package var metric: String
    /// Only series with these labels count.
    package var labels: [String: String] = [:]
    package var condition: AlertCondition
    /// The time over which rates and quantiles are taken.
    package var window = Microseconds.minute
    package var duration: Microseconds = 0
    package var severity = Severity.warning
    /// What is wrong, and what to do about it.
    package var summary = ""
    package var advice = ""
}

/// For example `p99 > 2.5`.
package struct AlertCondition: Sendable, CustomStringConvertible {
    enum Statistic: Equatable {
        case value, rate, increase, mean
        case quantile(percent: Double)
    }

    enum Comparison: String {
        case above = ">"
        case atLeast = ">="
        case below = "<"
        case atMost = "<="
        case equal = "=="
        case unequal = "!="
    }

    let statistic: Statistic
    let comparison: Comparison
    let threshold: Double

    init(_ statistic: Statistic, above threshold: Double) {
        (self.statistic, comparison, self.threshold) = (statistic, .above, threshold)
    }

    init?(_ text: String) {
        func word(_ part: Substring) -> String {
            part.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        }
        let left = text.prefix { !"<>=!".contains($0) }
        let sign = text[left.endIndex...].prefix { "<>=!".contains($0) }
        guard let comparison = Comparison(rawValue: String(sign)),
            let threshold = Double(word(text[sign.endIndex...])), threshold.isFinite
        else { return nil }
        (self.comparison, self.threshold) = (comparison, threshold)
        switch word(left) {
        case "value": statistic = .value
        case "rate": statistic = .rate
        case "increase": statistic = .increase
        case "mean": statistic = .mean
        case let name:
            guard name.first == "p", let percent = Double(name.dropFirst()), (1...100).contains(percent)
            else {
                return nil
            }
            statistic = .quantile(percent: percent)
        }
    }

    package var description: String {
        let name = if case .quantile(let percent) = statistic { "p\(short(percent))" } else { "\(statistic)" }
        return "\(name) \(comparison.rawValue) \(short(threshold))"
    }

    package func fits(_ kind: MetricKind) -> Bool {
        switch statistic {
        case .value: kind != .histogram
        case .rate, .increase: true
        case .mean, .quantile: kind == .histogram
        }
    }

    /// Nil if there is nothing to judge, as for the quantile of no values.
    func measure(_ value: MetricValue, change: MetricValue, over seconds: Double) -> Double? {
        switch statistic {
        case .value: value.number
        case .increase: change.number
        case .rate: change.number / seconds
        case .mean: change.histogram?.mean
        case .quantile(let percent): change.histogram?.quantile(percent / 100)
        }
    }

    func holds(for number: Double) -> Bool {
        switch comparison {
        case .above: number > threshold
        case .atLeast: number >= threshold
        case .below: number < threshold
        case .atMost: number <= threshold
        case .equal: number == threshold
        case .unequal: number != threshold
        }
    }
}

/// A number for people, with at least three significant digits.
package func short(_ number: Double) -> String {
    var scale = 1.0
    while abs(number) * scale < 100, scale < 1e15 { scale *= 10 }
    let rounded = (number * scale).rounded() / scale
    return Int64(exactly: rounded).map(String.init) ?? "\(rounded)"
}
