internal import MetricStore

/// Judges the series of one rule.
struct RuleEvaluation {
    private struct Series {
        /// Earlier values. The first is the newest one that is a whole window old.
        var past: [(at: Microseconds, value: MetricValue?)]
        var holdsSince: Microseconds?
    }

    /// A window is exact to this part of its length.
    private static let pointsPerWindow: Int64 = 30

    let rule: AlertRule
    private var series: [MetricKey: Series] = [:]
    private var startedAt: Microseconds?
    private(set) var firing: [MetricKey: AlertInstance] = [:]
    /// Why the rule cannot fire for a metric of a user.
    private(set) var problem: String?

    init(_ rule: AlertRule) { self.rule = rule }

    var hasData: Bool { !series.isEmpty }
    var isPending: Bool { series.values.contains { $0.holdsSince != nil } }

    mutating func judge(_ metrics: [Metric], now: Microseconds) {
        var before = series
        (series, firing, problem) = ([:], [:], nil)
        for metric in metrics where rule.labels.allSatisfy({ metric.key.labels[$0] == $1 }) {
            guard rule.condition.fits(metric.value.kind) else {
                problem = rule.mismatch(with: metric.value.kind)
                continue
            }
            // A total that appears later has grown from zero.
            let first = startedAt == nil || metric.value.kind == .gauge ? metric.value : nil
            var state = before.removeValue(forKey: metric.key) ?? Series(past: [(now, first)])
            if let number = measure(metric.value, &state, now: now), rule.condition.holds(for: number) {
                let since = state.holdsSince ?? now
                state.holdsSince = since
                if now - since >= rule.duration {
                    firing[metric.key] = AlertInstance(
                        labels: metric.key.labels, value: number, sinceUs: since)
                }
            } else {
                state.holdsSince = nil
            }
            series[metric.key] = state
        }
        startedAt = startedAt ?? now
    }

    private func measure(_ value: MetricValue, _ state: inout Series, now: Microseconds) -> Double? {
        if rule.condition.statistic == .value { return value.number }
        while state.past.count > 1, now - state.past[1].at >= rule.window { state.past.removeFirst() }
        let oldest = state.past[0]
        if now - state.past[state.past.count - 1].at >= rule.window / Self.pointsPerWindow {
            state.past.append((now, value))
        }
        // A part of a window can prove that too much happens, but not that too little does.
        let looksForLack =
            rule.condition.holds(for: 0) && [.rate, .increase].contains(rule.condition.statistic)
        if looksForLack, now - oldest.at < rule.window { return nil }
        return rule.condition.measure(
            value, change: value.since(oldest.value), over: max(rule.window, now - oldest.at).seconds)
    }
}
