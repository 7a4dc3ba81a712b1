internal import MetricStore
package import SettingsFile
internal import TaskModel

/// The rules of a file with the built-in ones, and the pace of their messages.
package struct AlertSettings: Sendable {
    package var rules = AlertRule.builtIn
    /// How long a message waits for further series of its rule.
    package var groupWait = 5 * Microseconds.second
    /// The least time between two messages that say that a rule fires.
    package var groupInterval = 5 * Microseconds.minute
    /// When a rule that still fires is reported again.
    package var repeatInterval = 4 * Microseconds.hour

    package init() {}

    /// Leaves the tables `receiver` to the caller.
    package init(_ file: SettingsTable) throws(SettingsError) {
        try file.allow(["rule", "receiver", "disable", "group_wait", "group_interval", "repeat_interval"])
        groupWait = try file.microseconds("group_wait") ?? groupWait
        groupInterval = try file.microseconds("group_interval") ?? groupInterval
        repeatInterval = try file.microseconds("repeat_interval") ?? repeatInterval
        var given: Set<String> = []
        for table in try file.tables("rule") {
            let rule = try AlertRule(table)
            guard given.insert(rule.name).inserted else {
                throw table.error(at: "name", "two rules are named \(rule.name); rename one")
            }
            rules = rules.filter { $0.name != rule.name } + [rule]
        }
        let disabled = try file.texts("disable") ?? []
        for name in disabled where !rules.contains(where: { $0.name == name }) {
            throw file.error(
                at: "disable",
                "there is no rule \(name); there are \(rules.map(\.name).joined(separator: ", "))")
        }
        rules.removeAll { disabled.contains($0.name) }
    }
}

extension AlertRule {
    /// A table with the name of a built-in rule changes only what it names.
    fileprivate init(_ table: SettingsTable) throws(SettingsError) {
        try table.allow([
            "name", "metric", "labels", "when", "window", "for", "severity", "summary", "advice",
        ])
        let name = try table.requiredText("name")
        if let known = Self.builtIn.first(where: { $0.name == name }) {
            self = known
            metric = try table.text("metric") ?? metric
            if table.keys.contains("when") { condition = try Self.condition(table) }
        } else {
            self.init(
                name: name, metric: try table.requiredText("metric"), condition: try Self.condition(table))
        }
        labels.merge(try table.textTable("labels")) { $1 }
        window = try table.microseconds("window") ?? window
        duration = try table.microseconds("for") ?? duration
        severity = try table.choice("severity", of: Severity.self) ?? severity
        summary = try table.text("summary") ?? summary
        advice = try table.text("advice") ?? advice
        try check(table)
    }

    private static func condition(_ table: SettingsTable) throws(SettingsError) -> AlertCondition {
        if let condition = AlertCondition(try table.requiredText("when")) { return condition }
        throw table.error(
            at: "when",
            "`when` must be like \"p99 > 2.5\": value, rate, increase, mean or p1 to p100; then "
                + ">, >=, <, <=, == or !=; then a number without a unit")
    }

    private func check(_ table: SettingsTable) throws(SettingsError) {
        guard name.count <= 100, name.allSatisfy({ $0.isLetter || $0.isNumber || "_-. ".contains($0) }) else {
            throw table.error(at: "name", "a name has up to 100 letters, digits, spaces, `_`, `-` and `.`")
        }
        guard !metric.isEmpty, metric.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
        else {
            throw table.error(
                at: "metric", "a metric's name has letters, digits and `_`; labels go into `labels`")
        }
        guard window >= .second else { throw table.error(at: "window", "`window` must be at least \"1s\"") }
        // The metrics of users are not known before they are recorded.
        guard metric.hasPrefix(MetricCatalog.prefix) else { return }
        guard let known = MetricCatalog.entries[metric] else {
            let nearest = MetricCatalog.entries.keys.sorted().min {
                $0.difference(from: metric).count < $1.difference(from: metric).count
            }
            throw table.error(at: "metric", "there is no metric \(metric); did you mean \(nearest ?? "")?")
        }
        if let label = labels.keys.sorted().first(where: { !known.labels.contains($0) }) {
            let names = known.labels.isEmpty ? "none" : known.labels.joined(separator: ", ")
            throw table.error(at: "labels", "\(metric) has no label \(label); it has \(names)")
        }
        guard condition.fits(known.kind) else { throw table.error(at: "when", mismatch(with: known.kind)) }
    }

    func mismatch(with kind: MetricKind) -> String {
        "\(metric) is a \(kind.rawValue): use rate, increase"
            + (kind == .histogram ? ", mean or a quantile such as p99" : " or value")
    }
}

extension SettingsTable {
    fileprivate func microseconds(_ key: String) throws(SettingsError) -> Microseconds? {
        try duration(key).map { $0.nanoseconds / 1_000 }
    }
}
