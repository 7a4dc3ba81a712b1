internal import Logging

/// Runs the operator's own commands.
package actor CommandProvider: NodeProvider {
    private let commands: (start: CommandTemplate, stop: CommandTemplate, list: CommandTemplate)
    private let values: [String: String]
    private let hosts: [String]
    /// What each host has listed last. It stands while the host does not answer.
    private var listed: [String: [String]] = [:]
    private var failures: [any Error] = []
    /// The hosts whose last listing has failed.
    private var silent: Set<String> = []

    /// - Parameter hosts: one for each place, or none.
    package init(
        start: CommandTemplate, stop: CommandTemplate, list: CommandTemplate, values: [String: String],
        hosts: [String]
    ) {
        commands = (start, stop, list)
        self.values = values
        self.hosts = hosts
    }

    package func start(_ node: NodeOrder) async throws { try await run(commands.start, node) }
    package func stop(_ node: NodeOrder) async throws { try await run(commands.stop, node) }

    package func list() async throws -> [String] {
        let asked = commands.list.placeholders.contains("host") ? Set(hosts) : [""]
        failures = []
        await runProviderCalls(Array(asked)) { await self.list(at: $0) }
        if failures.count == asked.count { throw failures[0] }
        return Array(listed.values.joined())
    }

    private func list(at host: String) async {
        do {
            let words = try await runProviderCommand(
                commands.list.filled(values.merging(["host": host]) { $1 }))
            // A name may be part of a word, as in pod/NAME or NAME.service.
            listed[host] = words.flatMap { $0.split { !NodeNames.isAllowed($0) } }.map(String.init)
            silent.remove(host)
        } catch {
            failures.append(error)
            if !host.isEmpty, !Task.isCancelled, silent.insert(host).inserted {
                Logger(label: "autoscaler").warning(
                    "a host cannot be listed, so its last answer is used",
                    metadata: ["host": "\(host)", "why": "\(error)"])
            }
        }
    }

    private func run(_ command: CommandTemplate, _ node: NodeOrder) async throws {
        var values = values
        values["name"] = node.name
        values["index"] = "\(node.place)"
        if !hosts.isEmpty {
            // The hosts may have been in another order when the node was started.
            let found = hosts.first { listed[$0]?.contains(node.name) == true }
            values["host"] = found ?? hosts[node.place % hosts.count]
        }
        try await runProviderCommand(command.filled(values, arguments: node.arguments))
    }
}

/// A list of arguments with placeholders such as `{name}`. Other braces, as in JSON, stay as they are, and
/// so does `${name}`.
package struct CommandTemplate: Sendable {
    /// These stand for several arguments. The second is for programs like ssh, which pass them to a shell.
    package static let lists = ["arguments", "quoted_arguments"]

    private let words: [String]

    package init(_ words: [String]) { self.words = words }

    package var placeholders: [String] {
        var names: [String] = []
        for word in words {
            _ = Self.replacing(in: word) {
                names.append($0)
                return ""
            }
        }
        return names
    }

    func filled(_ values: [String: String], arguments: [String] = []) -> [String] {
        words.flatMap { word -> [String] in
            switch word {
            case "{arguments}": arguments
            case "{quoted_arguments}": arguments.map(Self.quoted)
            default: [Self.replacing(in: word) { values[$0] ?? "" }]
            }
        }
    }

    private static func quoted(_ word: String) -> String {
        "'" + word.unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
    }

    private static func replacing(in word: String, by value: (String) -> String) -> String {
        let parts = word.split(separator: "{", omittingEmptySubsequences: false)
        return zip(parts, parts.dropFirst()).reduce(into: String(parts[0])) { text, pair in
            let name = pair.1.prefix { $0.isLowercase || $0 == "_" }
            let rest = pair.1.dropFirst(name.count)
            let isPlaceholder = !name.isEmpty && rest.first == "}" && pair.0.last != "$"
            text += isPlaceholder ? value(String(name)) + rest.dropFirst() : "{\(pair.1)"
        }
    }
}
