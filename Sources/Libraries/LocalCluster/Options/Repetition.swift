/// Rejects options that are given twice. The parser would silently use the last value.
package enum Repetition {
    /// Options that may be repeated according to their help text.
    private static let repeatable: Set = [
        "--listen", "--expect", "--label", "--resource", "--stream", "--backend", "--join",
        "--dashboard-host",
    ]
    /// Options without a value, for which a repetition makes no difference.
    private static let flags: Set = [
        "--json", "--watch", "--metrics", "--embedded", "--no-python", "--help", "--version", "--wait",
        "--forget", "--mine", "--state-repair", "--purge", "--refill", "--remove", "--once", "--follow",
        "--dashboard", "--add-gossip", "--commands", "--no-state",
    ]
    /// By verb, the names that may be repeated only there. Other verbs take one value for them.
    private static let repeatableInVerb: [String: Set<String>] = [
        "tasks": ["--state"], "bindings": ["--check"],
        "run": ["--include", "--exclude", "--env", "--package", "--detach"],
    ]

    package static func check(_ arguments: [String]) throws {
        var given: [String: String] = [:]
        var index = 0
        while index < arguments.count, arguments[index] != "--" {
            let word =
                arguments[index] == "-o" && arguments.first == "bindings" ? "--output" : arguments[index]
            index += 1
            guard word.hasPrefix("--") else { continue }
            let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let option = String(parts[0])
            guard !repeatable.contains(option), !flags.contains(option) else { continue }
            if repeatableInVerb[arguments[0], default: []].contains(option) { continue }
            let next = index < arguments.count ? arguments[index] : ""
            let value = parts.count == 2 ? String(parts[1]) : next
            guard let before = given.updateValue(value, forKey: option) else { continue }
            throw CommandFailure(
                "\(option) is given twice, as \(OptionChecks.quoted(before)) and "
                    + "\(OptionChecks.quoted(value)): give it once", code: .usage)
        }
    }
}
