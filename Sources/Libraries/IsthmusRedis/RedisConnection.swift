import Isthmus
import RedisStore
import Synchronization
import TaskModel

/// Calls the script of a queue or a topic, and waits for entries on a connection of its own.
final class RedisConnection: StreamConnection {
    private let broker: RedisBroker
    private let script: String
    private let commands: ConnectionPool
    private let watcher: RedisClient
    private let kind: String
    private let wasPutOff = Atomic(false)

    private static let advice: [(reply: String, code: ServiceError.Code, text: String)] = [
        (
            "WRONGTYPE", .invalid,
            "has a key of this name, or with .dead, that is no stream; choose another name"
        ),
        ("OOM", .limit, "is out of memory (OOM); raise its maxmemory, or lower the bound of the queue"),
        (
            "NOPERM", .invalid,
            "denies access; allow the user scripts, the queue's keys and the keys isthmus:*"
        ),
        ("STREAMID", .invalid, "is too old; queues and topics need Redis 6.2 or later"),
        ("CROSSSLOT", .invalid, "is part of a Redis Cluster, which queues and topics do not support"),
        ("WRONGPASS", .invalid, refusesPassword), ("NOAUTH", .invalid, refusesPassword),
    ]
    private static let refusesPassword = "refuses the user or the password in the broker's URL"

    init(_ broker: RedisBroker, _ kind: StreamKind) {
        self.broker = broker
        script = BrokerScripts.common + (kind == .queue ? BrokerScripts.queue : BrokerScripts.topic)
        self.kind = kind.rawValue
        commands = .of(broker)
        watcher = RedisClient(broker.settings)
    }

    var hasDeclined: Bool { wasPutOff.load(ordering: .relaxed) }

    func run(keys: [String], arguments: [[UInt8]]) async throws(ServiceError) -> [StreamValue] {
        let words = (["\(keys.count)"] + keys).map { Array($0.utf8) } + arguments
        var reply: Reply?
        if let known = commands.digests.withLock({ $0[kind] }) {
            reply = try await send(command("EVALSHA") + [known] + words)
        }
        if case .error(let text) = reply, text.hasPrefix("NOSCRIPT") { reply = nil }
        if reply == nil {
            reply = try await send(command("SCRIPT", "LOAD", script))
            if case .bytes(let loaded) = reply {
                commands.digests.withLock { $0[kind] = loaded }
                reply = try await send(command("EVALSHA") + [loaded] + words)
            }
        }
        if case .error(let text) = reply {
            let error = ErrorReply(text)
            throw explain(
                "answers: \(text)", code: error.code, isPassing: error.isPassing || error.code == "NOSCRIPT")
        }
        guard case .array(let values) = reply, !values.isEmpty else {
            throw explain("sends a reply that cannot be read", code: nil, isPassing: false)
        }
        return values.map {
            switch $0 {
            case .bytes(let bytes): .bytes(bytes)
            case .integer(let number): .integer(Int(number))
            case .status, .error, .array, .null: .null
            }
        }
    }

    func watch(_ positions: [(key: String, entry: String)]) async -> Bool {
        let words = (positions.map(\.key) + positions.map(\.entry)).map { Array($0.utf8) }
        let read = command("XREAD", "COUNT", "1", "BLOCK", "\(Limits.streamWatchMilliseconds)", "STREAMS")
        switch try? await watcher.send(read + words, timeout: Limits.streamReplyTimeout) {
        case .array, .null: return true
        case .status, .error, .integer, .bytes, nil: return false
        }
    }

    func stopWatching() { watcher.interrupt() }

    private func send(_ command: Command) async throws(ServiceError) -> Reply {
        do {
            return try await commands.send(command)
        } catch {
            throw explain(error.text, code: error.code, isPassing: error.isPassing)
        }
    }

    private func explain(_ text: String, code: String?, isPassing: Bool) -> ServiceError {
        if code != nil, isPassing { wasPutOff.store(true, ordering: .relaxed) }
        guard let known = Self.advice.first(where: { $0.reply == code }) else {
            return ServiceError(isPassing ? .unreachable : .invalid, "\(broker) \(text)")
        }
        return ServiceError(known.code, "\(broker) \(known.text)")
    }
}
