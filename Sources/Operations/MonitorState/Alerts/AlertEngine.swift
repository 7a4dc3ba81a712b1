// Turns metrics into few messages. All series of a rule are one group:
//
//     quiet ──a series fires──▶ gathering ──group wait──▶ told ──none fires──▶ quiet ("resolved")
//                                   ▲                       │
//                                   └──another one fires────┘
//
// "Firing" is sent at most once in a group interval, and "resolved" only after it. A series that stops firing
// while it is gathered is still told, so a worker that crashes and restarts at once is not hidden.

package import MetricStore

package struct AlertEngine {
    private struct Group {
        var evaluation: RuleEvaluation
        var gathered: [MetricKey: AlertInstance] = [:]
        var gatheredSince: Microseconds?
        /// The series that were told and have fired ever since.
        var told: Set<MetricKey> = []
        var toldAt: Microseconds?
        var awaitsResolution = false
        var silencedUntil: Microseconds = 0

        var rule: AlertRule { evaluation.rule }
    }

    /// Of messages in the history, and of series in a message.
    private static let listedMax = 100

    private let settings: AlertSettings
    private let cluster: String
    private var groups: [Group]
    private var messages: [AlertMessage] = []

    package init(_ settings: AlertSettings, cluster: String) {
        (self.settings, self.cluster) = (settings, cluster)
        groups = settings.rules.map { Group(evaluation: RuleEvaluation($0)) }
    }

    /// Returns the messages that are due.
    package mutating func judge(_ metrics: [Metric], now: Microseconds) -> [AlertMessage] {
        let families = Dictionary(grouping: metrics, by: \.key.name)
        var due: [AlertMessage] = []
        for index in groups.indices {
            var group = groups[index]
            group.evaluation.judge(families[group.rule.metric] ?? [], now: now)
            if let message = advance(&group, now: now) { due.append(message) }
            groups[index] = group
        }
        messages = (messages + due).suffix(Self.listedMax)
        return due
    }

    /// Returns false if there is no such rule.
    package mutating func silence(_ rule: String, until: Microseconds) -> Bool {
        guard let index = groups.firstIndex(where: { $0.rule.name == rule }) else { return false }
        groups[index].silencedUntil = until
        return true
    }

    package func report(now: Microseconds) -> AlertsReport {
        let rules = groups.map { group in
            let (rule, firing) = (group.rule, Self.sorted(group.evaluation.firing))
            return AlertsReport.Rule(
                name: rule.name, severity: rule.severity, state: Self.state(of: group.evaluation),
                condition: rule.conditionText,
                why: firing.isEmpty ? group.evaluation.problem ?? "" : rule.why(firing), advice: rule.advice,
                silencedUntilUs: group.silencedUntil > now ? group.silencedUntil : 0, count: firing.count,
                instances: Array(firing.prefix(Self.listedMax)))
        }
        return AlertsReport(
            rules: AlertsReport.State.allCases.flatMap { state in rules.filter { $0.state == state } },
            messages: messages.reversed())
    }

    package var metrics: [Metric] {
        groups.map {
            Metric(
                "isthmus_alerts_firing", ["rule": $0.rule.name, "severity": $0.rule.severity.rawValue],
                .gauge(Double($0.evaluation.firing.count)))
        }
    }

    private func advance(_ group: inout Group, now: Microseconds) -> AlertMessage? {
        let firing = group.evaluation.firing
        let sinceTold = group.toldAt.map { now - $0 } ?? .max
        group.told = sinceTold < settings.repeatInterval ? group.told.intersection(firing.keys) : []
        for (key, instance) in firing where !group.told.contains(key) { group.gathered[key] = instance }
        if now < group.silencedUntil { group.gathered = [:] }
        group.gatheredSince = group.gathered.isEmpty ? nil : group.gatheredSince ?? now
        if let since = group.gatheredSince, now - since >= settings.groupWait,
            sinceTold >= settings.groupInterval
        {
            let all = Self.sorted(group.gathered.merging(firing) { $1 })
            (group.gathered, group.gatheredSince) = ([:], nil)
            (group.told, group.toldAt, group.awaitsResolution) = (Set(firing.keys), now, true)
            let advice = group.rule.advice.isEmpty ? "" : " " + group.rule.advice
            var told = message(group.rule, .firing, group.rule.why(all) + advice, all, now: now)
            told.chatText = group.rule.why(all, escape: \.escapedForChat) + advice.withoutControls
            return told
        }
        guard group.awaitsResolution, firing.isEmpty else { return nil }
        group.awaitsResolution = false
        let subject = group.rule.summary.isEmpty ? group.rule.name : group.rule.summary
        return message(group.rule, .resolved, "Resolved: \(subject).", [], now: now)
    }

    private func message(
        _ rule: AlertRule, _ status: AlertMessage.Status, _ text: String, _ instances: [AlertInstance],
        now: Microseconds
    ) -> AlertMessage {
        AlertMessage(
            cluster: cluster, rule: rule.name, severity: rule.severity, status: status, atUs: now,
            text: text.withoutControls, count: instances.count,
            instances: Array(instances.prefix(Self.listedMax)))
    }

    private static func state(of evaluation: RuleEvaluation) -> AlertsReport.State {
        if !evaluation.firing.isEmpty { return .firing }
        if evaluation.problem != nil { return .invalid }
        if evaluation.isPending { return .pending }
        // For a rule of a user, no series may mean a misspelt name.
        return evaluation.hasData || AlertRule.builtIn.contains { $0.name == evaluation.rule.name }
            ? .ok : .noData
    }

    private static func sorted(_ instances: [MetricKey: AlertInstance]) -> [AlertInstance] {
        instances.map { ($0.description, $1) }.sorted { $0.0 < $1.0 }.map(\.1)
    }
}
