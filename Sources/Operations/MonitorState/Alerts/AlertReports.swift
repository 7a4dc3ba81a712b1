internal import MetricStore

/// A series for which a rule fires.
package struct AlertInstance: Codable, Hashable, Sendable {
    package let labels: [String: String]
    package let value: Double
    package let sinceUs: Microseconds
}

/// What receivers get.
package struct AlertMessage: Codable, Sendable {
    package enum Status: String, Codable, Sendable { case firing, resolved }

    package let cluster: String
    package let rule: String
    package let severity: Severity
    package let status: Status
    package let atUs: Microseconds
    /// Why it fires and what to do, in one line.
    package var text: String
    /// The number of series, and the first of them.
    package let count: Int
    package let instances: [AlertInstance]
    var chatText: String?

    private enum CodingKeys: CodingKey { case cluster, rule, severity, status, atUs, text, count, instances }

    /// Chats take `text` for markup. The operator's own words in it may be some, but labels must not.
    package var forChat: AlertMessage {
        var message = self
        message.text = chatText ?? text
        return message
    }
}

package struct AlertsReport: Codable, Sendable {
    package enum State: String, Codable, CaseIterable, Sendable {
        case firing, invalid, pending, ok
        case noData = "no_data"
    }

    package struct Rule: Codable, Sendable {
        package let name: String
        package let severity: Severity
        package let state: State
        package let condition: String
        /// Why it fires or is invalid; empty otherwise.
        package let why: String
        package let advice: String
        /// 0 unless it is silenced.
        package let silencedUntilUs: Microseconds
        package let count: Int
        package let instances: [AlertInstance]
    }

    /// Those that fire come first.
    package let rules: [Rule]
    /// The newest first.
    package let messages: [AlertMessage]
}

extension AlertRule {
    private static let namedInstancesMax = 5

    var conditionText: String {
        "\(MetricKey(metric, labels)): \(condition)"
            + (condition.statistic == .value ? "" : " over \(short(window.seconds)) s")
            + (duration == 0 ? "" : " for \(short(duration.seconds)) s")
    }

    /// For example "A queue has dead letters: queue=mail (3). Rule: isthmus_queue_messages…".
    func why(_ instances: [AlertInstance], escape: (String) -> String = { $0 }) -> String {
        let named = instances.prefix(Self.namedInstancesMax).map { instance in
            let own = instance.labels.filter { labels[$0.key] == nil }.map { "\($0)=\(escape($1))" }.sorted()
            return own.isEmpty
                ? short(instance.value) : "\(own.joined(separator: " ")) (\(short(instance.value)))"
        }
        let more = instances.count > named.count ? " and \(instances.count - named.count) more" : ""
        let text =
            "\(summary.isEmpty ? name : summary): \(named.joined(separator: ", "))\(more) [\(conditionText)]."
        return text.withoutControls
    }
}

extension String {
    /// Slack makes links and mentions of `<…>`, and other chats of a word that begins with `@`.
    var escapedForChat: String {
        zip(unicodeScalars, (" " + self).unicodeScalars).map { scalar, before -> String in
            switch scalar {
            case "&": "&amp;"
            case "<": "&lt;"
            case ">": "&gt;"
            case "@" where !before.properties.isAlphabetic: "@\u{200B}"
            default: String(scalar)
            }
        }.joined()
    }

    /// A label must not begin a line of its own in a log or a mail, or end a variable with a zero.
    var withoutControls: String {
        unicodeScalars.map { $0.properties.generalCategory == .control ? $0.escaped(asASCII: true) : "\($0)" }
            .joined()
    }
}
