package import TaskModel

/// What is wrong with the URL or the settings. It never quotes a password.
package struct RedisSettingsError: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// Where the state of a cluster is kept in Redis, and how this scheduler takes part.
package struct RedisSettings: Sendable, CustomStringConvertible {
    package private(set) var host = ""
    package private(set) var port = 6379
    package private(set) var database = 0
    package private(set) var user: String?
    package let usesTLS: Bool
    /// The file with the certificates to trust; nil for those of the system.
    package private(set) var caFile: String?
    /// Schedulers with the same name share one state.
    package private(set) var cluster = "default"
    /// How many replicas must have a commit before it is confirmed.
    package private(set) var replicas = 0
    /// Whether the server may have settings with which it loses what it has confirmed.
    package var allowsLoss = false
    package let lease: Interval
    /// The name of this scheduler, for people who look at the lease.
    package let holder: String
    /// The growth of the log in bytes below which no snapshot is wanted.
    package var snapshotAfterBytes = Limits.redisSnapshotAfterBytes
    /// How long the scheduler's thread may hang before the lease is given up.
    package var stallMax = Limits.redisStallMax
    let password: String?

    private static let form =
        "redis://[USER@]HOST[:PORT][/DATABASE][?cluster=NAME&wait=N&ca=FILE&allow_loss=yes]"

    /// - Parameter url: see `form`, or the same with `rediss://` for TLS. The user and the options may
    ///   contain percent escapes.
    package init(url: String, password: String?, lease: Interval, holder: String) throws(RedisSettingsError) {
        self.password = password == "" ? nil : password
        self.lease = lease
        self.holder = holder
        usesTLS = url.hasPrefix("rediss://")
        guard usesTLS || url.hasPrefix("redis://") else { throw Self.malformed("scheme") }
        var rest = url.dropFirst(usesTLS ? 9 : 8)
        // A password may contain any character, so everything before the last @ is taken for credentials.
        if let at = rest.lastIndex(of: "@") {
            guard !rest[..<at].contains(":") else { throw Self.passwordInURL }
            guard at > rest.startIndex, !rest[..<at].contains("?") else { throw Self.malformed("user") }
            user = try Self.unescaped(rest[..<at])
            rest = rest[at...].dropFirst()
        }
        let (location, query) = Self.split(rest, at: "?")
        let (address, path) = Self.split(location, at: "/")
        try read(address: address)
        if !path.isEmpty {
            guard let number = UInt16(path) else { throw Self.malformed("database") }
            database = Int(number)
        }
        for option in query.split(separator: "&") { try read(option: option) }
        guard user == nil || self.password != nil else {
            throw RedisSettingsError("the Redis URL names a user; set ISTHMUS_REDIS_PASSWORD to its password")
        }
        guard lease >= Limits.redisLeaseMin else {
            throw RedisSettingsError(
                "the leader's lease must last at least \(Limits.redisLeaseMin.wholeMilliseconds) ms")
        }
    }

    /// The URL without the password.
    package var description: String {
        "\(usesTLS ? "rediss" : "redis")://\(user.map { $0 + "@" } ?? "")\(address)/\(database)"
            + "?cluster=\(cluster)\(replicas > 0 ? "&wait=\(replicas)" : "")"
    }

    var address: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    private mutating func read(address: Substring) throws(RedisSettingsError) {
        var (name, digits) = Self.split(address, at: ":")
        if address.hasPrefix("[") {
            (name, digits) = Self.split(address.dropFirst(), at: "]")
            guard address.contains("]"), digits.popFirst() ?? ":" == ":" else { throw Self.malformed("host") }
        }
        guard !name.isEmpty else { throw Self.malformed("host") }
        host = String(name)
        guard !digits.isEmpty else { return }
        guard let number = UInt16(digits), number > 0 else { throw Self.malformed("port") }
        port = Int(number)
    }

    private mutating func read(option: Substring) throws(RedisSettingsError) {
        let (name, escaped) = Self.split(option, at: "=")
        let value = try Self.unescaped(escaped)
        switch name {
        case "cluster":
            let isPlain = value.allSatisfy {
                $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0))
            }
            guard isPlain, !value.isEmpty else {
                throw RedisSettingsError("cluster= in the Redis URL takes letters, digits, '-', '_' and '.'")
            }
            cluster = value
        case "wait":
            guard let count = UInt8(value) else {
                throw RedisSettingsError("wait= in the Redis URL takes a number of replicas, such as 1")
            }
            replicas = Int(count)
        case "ca":
            guard usesTLS, !value.isEmpty else {
                throw RedisSettingsError("ca= in the Redis URL takes a file, and needs rediss:// for TLS")
            }
            caFile = value
        case "allow_loss":
            guard value == "yes" || value == "no" else {
                throw RedisSettingsError("allow_loss= in the Redis URL takes yes or no")
            }
            allowsLoss = value == "yes"
        case "password": throw Self.passwordInURL
        default: throw RedisSettingsError("the Redis URL has an unknown option; write \(Self.form)")
        }
    }

    private static let passwordInURL = RedisSettingsError(
        "the Redis URL contains a password, which other users can see in the list of processes; "
            + "remove it and set ISTHMUS_REDIS_PASSWORD")

    private static func malformed(_ part: String) -> RedisSettingsError {
        RedisSettingsError("the \(part) of the Redis URL is not valid; write \(form), or rediss:// for TLS")
    }

    private static func split(_ text: Substring, at separator: Character) -> (Substring, Substring) {
        guard let index = text.firstIndex(of: separator) else { return (text, "") }
        return (text[..<index], text[index...].dropFirst())
    }

    package static func unescaped(_ text: Substring) throws(RedisSettingsError) -> String {
        let pieces = text.split(separator: "%", omittingEmptySubsequences: false)
        var bytes = Array(pieces[0].utf8)
        for piece in pieces.dropFirst() {
            guard piece.count >= 2, let byte = UInt8(piece.prefix(2), radix: 16) else {
                throw malformed("percent escape")
            }
            bytes += [byte] + piece.dropFirst(2).utf8
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
