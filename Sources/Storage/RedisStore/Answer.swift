// What the replies of Redis mean for the store, and how they are explained to an operator.

/// Why a request had no success. The text follows "Redis at HOST:PORT".
struct Fault: Error {
    enum Kind {
        /// It may end by itself.
        case passing
        /// The settings are wrong, if it happens at the start. Later, Redis may be being reconfigured.
        case settings
        /// Going on could serve a wrong state.
        case fatal
    }

    let kind: Kind
    let text: String
    /// That of the `ErrorReply`, if Redis has answered.
    let code: String?

    init(_ kind: Kind, _ text: String, code: String? = nil) {
        self.code = code
        self.kind = kind
        self.text = text
    }

    /// Explains an error reply.
    init(reply: String) {
        let code = ErrorReply(reply).code
        let known = Self.explanations.first { $0.code == code }
        self.init(known?.kind ?? .passing, known?.text ?? "answers: \(reply)", code: code)
    }

    private static let explanations: [(code: String, kind: Kind, text: String)] = [
        ("OOM", .passing, "is out of memory (OOM); raise its maxmemory"),
        ("READONLY", .passing, "is a replica (READONLY); the address must lead to the primary"),
        ("LOADING", .passing, "is loading its data (LOADING); this ends by itself"),
        ("NOREPLICAS", .passing, "has fewer replicas than min-replicas-to-write (NOREPLICAS); check them"),
        ("MISCONF", .passing, "cannot write to its disk (MISCONF); see its log"),
        ("NOAUTH", .settings, "needs a password; set ISTHMUS_REDIS_PASSWORD"),
        ("NOPERM", .settings, "denies access (NOPERM); allow the user scripts and the keys isthmus:*"),
        ("MOVED", .settings, "is part of a Redis Cluster (MOVED); name the node that has the keys"),
    ]

    static let malformed = Fault(
        .fatal, "holds a state that cannot be read; restore it from a backup, or choose another cluster=NAME")
}

/// The reply of a script: a word and values.
struct Answer {
    let word: String
    let values: [Reply]

    init(_ reply: Reply) throws(Fault) {
        if case .error(let text) = reply { throw Fault(reply: text) }
        guard case .array(let all) = reply, let word = all.first?.text else { throw .malformed }
        self.word = word
        values = Array(all.dropFirst())
        if word == "layout" {
            throw Fault(
                .fatal,
                "holds a state of layout \(text(0) ?? "?"), not of layout \(Scripts.layout); "
                    + "run the version of Isthmus that wrote it, or choose another cluster=NAME")
        }
        if word == "damaged" {
            throw Fault(
                .fatal,
                "has lost some keys of the state; set maxmemory-policy to noeviction, then restore the keys "
                    + "from a backup or choose another cluster=NAME")
        }
    }

    func text(_ index: Int) -> String? { index < values.count ? values[index].text : nil }

    func number(_ index: Int) -> Int64? {
        guard index < values.count, case .integer(let number) = values[index], number >= 0 else { return nil }
        return number
    }

    /// Why the leader has to resign, if it has to.
    var dismissal: String? {
        switch word {
        case "ok": nil
        case "lost": "Redis has lost writes that it had confirmed, in a restart or a change to a replica"
        default: "Redis does not accept this epoch: another scheduler has taken over, or Redis has lost data"
        }
    }
}

extension Reply {
    /// The content of a string.
    package var text: String? {
        switch self {
        case .bytes(let bytes): String(decoding: bytes, as: UTF8.self)
        case .status(let text): text
        case .error, .integer, .array, .null: nil
        }
    }
}

/// The settings with which a Redis server loses nothing that it has confirmed. Python's broker asks the same.
enum Persistence {
    private static let needed = [
        (name: "appendonly", value: "yes"), (name: "appendfsync", value: "always"),
        (name: "no-appendfsync-on-rewrite", value: "no"), (name: "maxmemory-policy", value: "noeviction"),
    ]
    static let questions = needed.map { command("CONFIG", "GET", $0.name) }

    /// Why the server is refused, given the replies to `questions`; nil if it is not.
    static func fault(_ replies: [Reply]) -> Fault? {
        let cure = "or accept the risk with allow_loss=yes in the URL"
        var changes: [String] = []
        for (setting, reply) in zip(needed, replies) {
            if case .error(let text) = reply, ErrorReply(text).isPassing { return Fault(reply: text) }
            guard case .array(let pair) = reply, let value = pair.last?.text else {
                return Fault(
                    .settings,
                    "does not show its setting \(setting.name), so it may lose what it has confirmed; allow "
                        + "the user +config|get, \(cure)")
            }
            if value != setting.value { changes.append("\(setting.name) \(setting.value)") }
        }
        if changes.isEmpty { return nil }
        return Fault(
            .settings, "can lose what it has confirmed; set \(changes.joined(separator: " and ")), \(cure)")
    }
}
