package import TaskModel

/// A table of a TOML file. A getter returns nil for a missing key, and throws for a value of the wrong type.
/// All errors name the file and the line.
package struct SettingsTable: Sendable {
    private let document: SettingsDocument
    private let path: [SettingsDocument.Step]
    private var values: [String: SettingsDocument.Value] = [:]

    package init(path: String) throws(SettingsError) {
        let document = try SettingsDocument(path: path)
        self.init(document, [], document.root)
    }

    /// - Parameter name: stands for the file in errors.
    package init(text: String, name: String) throws(SettingsError) {
        let document = try SettingsDocument(Array(text.utf8), name: name)
        self.init(document, [], document.root)
    }

    private init(
        _ document: SettingsDocument, _ path: [SettingsDocument.Step], _ value: SettingsDocument.Value
    ) {
        (self.document, self.path) = (document, path)
        if case .table(let values) = value { self.values = values }
    }

    package var keys: [String] { values.keys.sorted() }

    /// An error at the line of the key, or at that of the table if it has no such key.
    package func error(at key: String? = nil, _ message: String) -> SettingsError {
        let step = key.flatMap { values[$0] == nil ? nil : [SettingsDocument.Step.key($0)] } ?? []
        return SettingsError(description: "\(document.name):\(document.line(of: path + step)): \(message)")
    }

    /// Refuses other keys, because a misspelt one would be ignored silently.
    package func allow(_ known: [String]) throws(SettingsError) {
        guard let key = keys.first(where: { !known.contains($0) }) else { return }
        throw error(at: key, "`\(key)` is unknown here; use \(known.joined(separator: ", "))")
    }

    package func text(_ key: String) throws(SettingsError) -> String? {
        try read(key, "a text in quotes") { if case .text(let text) = $0 { text } else { nil } }
    }

    package func requiredText(_ key: String) throws(SettingsError) -> String {
        guard let text = try text(key), !text.isEmpty else { throw error(at: key, "`\(key)` is missing") }
        return text
    }

    package func number(_ key: String) throws(SettingsError) -> Double? {
        try read(key, "a number") {
            if case .number(let number) = $0, number.isFinite { number } else { nil }
        }
    }

    package func flag(_ key: String) throws(SettingsError) -> Bool? {
        try read(key, "true or false") { if case .flag(let flag) = $0 { flag } else { nil } }
    }

    package func choice<Choice: CaseIterable & RawRepresentable<String>>(
        _ key: String, of type: Choice.Type
    ) throws(SettingsError) -> Choice? {
        try read(key, "one of " + Choice.allCases.map { "\"\($0.rawValue)\"" }.joined(separator: ", ")) {
            if case .text(let text) = $0 { Choice(rawValue: text) } else { nil }
        }
    }

    package func duration(_ key: String) throws(SettingsError) -> Interval? {
        try read(key, Interval.typedForms) {
            switch $0 {
            case .text(let text): Interval(typed: text)
            case .number(let seconds): Interval(typed: "\(seconds)")
            default: nil
            }
        }
    }

    package func texts(_ key: String) throws(SettingsError) -> [String]? {
        try read(key, "a list of texts, such as [\"a\", \"b\"]") { value -> [String]? in
            guard case .list(let list) = value else { return nil }
            let texts: [String] = list.compactMap { if case .text(let text) = $0 { text } else { nil } }
            return texts.count == list.count ? texts : nil
        }
    }

    package func table(_ key: String) throws(SettingsError) -> SettingsTable? {
        try read(key, "a table, such as { name = \"value\" }") {
            if case .table = $0 { SettingsTable(document, path + [.key(key)], $0) } else { nil }
        }
    }

    /// A table whose values are all texts; empty if it is missing.
    package func textTable(_ key: String) throws(SettingsError) -> [String: String] {
        guard let table = try table(key) else { return [:] }
        var texts: [String: String] = [:]
        for name in table.keys { texts[name] = try table.text(name) }
        return texts
    }

    /// The tables that begin with `[[key]]`.
    package func tables(_ key: String) throws(SettingsError) -> [SettingsTable] {
        let tables = try read(key, "written as [[\(key)]]") { value -> [SettingsTable]? in
            guard case .list(let list) = value,
                list.allSatisfy({ if case .table = $0 { true } else { false } })
            else { return nil }
            return list.enumerated().map { SettingsTable(document, path + [.key(key), .index($0)], $1) }
        }
        return tables ?? []
    }

    private func read<Result>(
        _ key: String, _ expected: String, _ convert: (SettingsDocument.Value) -> Result?
    ) throws(SettingsError) -> Result? {
        guard let value = values[key] else { return nil }
        guard let result = convert(value) else { throw error(at: key, "`\(key)` must be \(expected)") }
        return result
    }
}

extension Interval {
    package static let typedForms = "a duration of up to a year, such as \"30s\", \"5m\", \"2h\" or \"1d\""

    /// Reads a number with a unit. Without one, it means seconds.
    package init?(typed text: String) {
        guard let seconds = typedSeconds(text), (0...366 * 86_400).contains(seconds) else { return nil }
        self.init(nanoseconds: Int64((seconds * 1e9).rounded()))
    }
}
