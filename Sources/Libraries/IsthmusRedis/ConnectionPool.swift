import RedisStore
import Synchronization
import TaskModel

extension Limits {
    /// Connections for the calls of one process to one broker. Redis runs one script at a time, so they only
    /// have to hide the round trip.
    static let streamConnectionsMax = 32
}

/// The connections that all queues and topics of a broker share, so that a name costs no descriptor.
actor ConnectionPool {
    private struct Reference { weak var pool: ConnectionPool? }

    private static let all = Mutex<[String: Reference]>([:])

    /// The names under which Redis keeps the scripts, by their kind.
    nonisolated let digests = Mutex<[String: [UInt8]]>([:])
    private var idle: [RedisClient]
    private var waiting: ArraySlice<CheckedContinuation<RedisClient, Never>> = []

    /// Each connects when it is first used.
    private init(_ settings: RedisSettings) {
        idle = (0..<Limits.streamConnectionsMax).map { _ in RedisClient(settings) }
    }

    /// Its connections are closed when it has no user left.
    static func of(_ broker: RedisBroker) -> ConnectionPool {
        all.withLock { all in
            if let known = all[broker.identity]?.pool { return known }
            let pool = ConnectionPool(broker.settings)
            all = all.filter { $0.value.pool != nil }
            all[broker.identity] = Reference(pool: pool)
            return pool
        }
    }

    func send(_ command: Command) async throws(RedisFailure) -> Reply {
        let client = await take()
        defer {
            if let next = waiting.popFirst() { next.resume(returning: client) } else { idle.append(client) }
        }
        return try await client.send(command, timeout: Limits.streamReplyTimeout)
    }

    private func take() async -> RedisClient {
        if let client = idle.popLast() { return client }
        return await withCheckedContinuation { waiting.append($0) }
    }
}
