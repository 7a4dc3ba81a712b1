import CacheCore
import TaskModel
import Wire

extension Limits {
    /// The keys of one request for many, whose values could otherwise make a huge reply.
    fileprivate static let cacheBatchItems = 512
    fileprivate static let cacheTimeoutDefault = Duration.seconds(30)
}

extension Client {
    /// The cache of this name, which is made if it does not exist. Each setting that is given replaces the
    /// cache's present one, for all clients.
    ///
    /// - Parameters:
    ///   - type: the type of the values. Python reads and writes them as it does the arguments of tasks.
    ///   - consistency: how fresh a read must be; at first `strong`. It cannot be changed.
    ///   - replicas: how many workers keep each entry; at first 2, or all for an eventual cache.
    ///   - maxBytes: beyond this size, the least recently used entries are evicted; at first 1 GiB.
    ///   - maxStaleness: how old a read of a weak cache may be; at first 1 s.
    ///   - timeout: how long each operation of this handle may wait, at most 300 s.
    public func cache<Value>(
        _ name: String, of type: Value.Type = Value.self, consistency: CacheConsistency? = nil,
        replicas: CacheReplicas? = nil, maxBytes: Int? = nil, maxStaleness: Duration? = nil,
        timeout: Duration? = nil
    ) async throws -> ClusterCache<Value> {
        if let count = replicas?.count, count < 1 {
            throw ServiceError(.invalid, "replicas is at least 1, or .all, not \(count)")
        }
        let settings: ServiceArguments = [
            "consistency": consistency.map { .string($0.rawValue) },
            "replicas": replicas.map { NeutralValue($0.count ?? 0) },
            "max_bytes": maxBytes.map { NeutralValue($0) },
            "max_staleness_us": maxStaleness?.microsecondsArgument,
        ]
        let patience = try (timeout ?? Limits.cacheTimeoutDefault).interval(
            "timeout", atMost: Limits.cacheTimeoutMax)
        let link = CacheLink(name, settings: settings, timeout: patience, of: self)
        try await link.open()
        return ClusterCache(link: link)
    }
}

/// How fresh a read of a cache must be.
public enum CacheConsistency: String, Sendable {
    /// A read shows every write that was confirmed before it began.
    case strong
    /// All clients see the writes in one order, which keeps the order of each client.
    case sequential
    /// A read is no older than `maxStaleness`.
    case weak
    /// Any replica answers, and all come to agree.
    case eventual
}

/// How many workers keep each entry of a cache: a number, or `all`.
public struct CacheReplicas: Sendable, Hashable, ExpressibleByIntegerLiteral {
    fileprivate let count: Int?

    /// Every worker, also those that join later.
    public static let all = CacheReplicas(count: nil)

    /// So many workers.
    public init(_ count: Int) { self.count = count }

    /// So many workers.
    public init(integerLiteral count: Int) { self.count = count }

    private init(count: Int?) { self.count = count }
}

/// Values by key, which the workers of a cluster keep for all clients and tasks.
///
///     let prices = try await client.cache("prices", of: Double.self)
///     try await prices.put("tea", 4.2, ttl: .seconds(60))
///     let tea = try await prices.get("tea")
///
/// As an argument of a task, it is its name. Its methods throw `ServiceError`; after the code `timedOut`, a
/// write may still take effect.
public struct ClusterCache<Value: Codable & Sendable>: Sendable {
    fileprivate let link: CacheLink
    private let coding = CacheCoding<Value>()

    /// The name of the cache.
    public var name: String { link.name }

    /// The value of a key; nil if it was never written, or has been deleted, evicted or lost, or has expired.
    public func get(_ key: String) async throws -> Value? {
        reportRead()
        return try await lookUp(key)
    }

    /// A cached function does not notice when an entry changes. `getOrCompute` only saves it work.
    private func reportRead() {
        if !name.hasPrefix("isthmus.") { CachedCall.computing?.note(unseen: "reads the cache \"\(name)\"") }
    }

    private func lookUp(_ key: String) async throws -> Value? {
        let item = Item(try coding.key(key))
        var stored = try await link.memory().nearCopy(of: item.key)
        if stored == nil {
            stored = try await link.ask(.get, [item]) { $0.keepsCopy = true }.items.first?.value
        }
        return try stored.map { try coding.value($0, of: key) }
    }

    /// The values of those keys that exist. Each is read by itself, not all at one moment.
    public func get(_ keys: some Sequence<String>) async throws -> [String: Value] {
        reportRead()
        var values: [String: Value] = [:]
        for item in try await ask(.get, keys.map { Item(try coding.key($0)) }).flatMap(\.items) {
            if let known = values.index(forKey: item.key.text), values[known].key.exact != item.key.text.exact
            {
                throw ServiceError(
                    .invalid,
                    "the cache has two Unicode spellings of the key \(item.key.text), which one dictionary "
                        + "cannot hold: get them one by one")
            }
            values[item.key.text] = try item.value.map { try coding.value($0, of: item.key.text) }
        }
        return values
    }

    /// Whether the key exists.
    public func contains(_ key: String) async throws -> Bool {
        reportRead()
        return try await link.ask(.contains, [Item(try coding.key(key))]).number > 0
    }

    /// The time until the key expires: nil if it has no limit, and zero if the key is missing.
    public func ttl(_ key: String) async throws -> Duration? {
        reportRead()
        let reply = try await link.ask(.timeLeft, [Item(try coding.key(key))])
        return reply.number == .max ? nil : .nanoseconds(reply.number)
    }

    /// Lets the key expire after `ttl` from now, or never for nil, and returns whether it exists.
    ///
    /// The value is read and written back, unless it has changed meanwhile.
    @discardableResult public func touch(_ key: String, ttl: Duration?) async throws -> Bool {
        let time = try Self.interval(ttl)
        if try await link.memory().consistency == .eventual {
            return try await link.ask(.renew, [Item(try coding.key(key))]) { $0.ttl = time }.number > 0
        }
        while true {
            let present = try await link.ask(.get, [Item(try coding.key(key))]) { $0.isFresh = true }
            if present.items.isEmpty { return false }
            let reply = try await link.ask(.swap, present.items) {
                $0.number = present.number
                $0.ttl = time
            }
            if reply.number == 1 { return true }
        }
    }

    /// Writes a value, which expires after `ttl`.
    public func put(_ key: String, _ value: Value, ttl: Duration? = nil) async throws {
        try await put([key: value], ttl: ttl)
    }

    /// Writes many values. Each is written by itself, not all at one moment.
    public func put(_ values: [String: Value], ttl: Duration? = nil) async throws {
        _ = try await ask(.put, values.map { try coding.item($0, $1) }, ttl: ttl)
    }

    /// Removes a key, and returns whether it existed.
    @discardableResult public func delete(_ key: String) async throws -> Bool { try await delete([key]) > 0 }

    /// Removes keys, and returns how many existed.
    @discardableResult public func delete(_ keys: some Sequence<String>) async throws -> Int {
        try await ask(.delete, keys.map { Item(try coding.key($0)) }).reduce(0) { $0 + Int($1.number) }
    }

    /// Adds to an integer in one step, and returns the sum. A missing key is 0, and gets the `ttl`.
    @discardableResult
    public func increment(_ key: String, by amount: Int = 1, ttl: Duration? = nil) async throws -> Int {
        try await requireOrder(for: "increment")
        let time = try Self.interval(ttl)
        let reply = try await link.ask(.increment, [Item(try coding.key(key))]) {
            ($0.number, $0.ttl) = (Int64(amount), time)
        }
        return Int(reply.number)
    }

    /// The value of a key. If it is missing, one caller in the cluster computes it, and the others wait.
    ///
    /// If the key is written, deleted or cleared during the computation, that write stays: the computed value
    /// is returned to this caller, but not stored.
    nonisolated(nonsending) public func getOrCompute(
        _ key: String, ttl: Duration? = nil, _ compute: () async throws -> Value
    ) async throws -> Value {
        try await requireOrder(for: "getOrCompute")
        _ = try Self.interval(ttl)
        if let value = try await lookUp(key) { return value }
        // Python makes the same name, with FNV-1a.
        let digest = key.utf8.reduce(UInt64(0xcbf2_9ce4_8422_2325)) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
        let lock = try await "cache:\(link.memory().id):\(digest)"
        guard !Computations.locks.contains(lock) else {
            throw ServiceError(
                .invalid, "the computation of \"\(key)\" asks for its own value, and would wait forever")
        }
        return try await link.client().lock(lock).withLock { _ in
            let present = try await read(key, leasing: true)
            if let value = present.value { return value }
            let value = try await Computations.$locks.withValue(Computations.locks + [lock]) {
                try await compute()
            }
            _ = try await fill(key, value, version: present.version, ttl: ttl)
            return value
        }
    }

    /// The keys that begin with a prefix, sorted by their bytes.
    public func keys(prefix: String = "") async throws -> [String] {
        reportRead()
        return try await link.ask(.list, [Item(try coding.key(prefix))]).items.map(\.key).sorted().map(\.text)
    }

    /// The number of entries.
    public func count() async throws -> Int {
        reportRead()
        return Int(try await link.ask(.count, []).number)
    }

    /// Removes all entries.
    public func clear() async throws {
        _ = try await link.ask(.clear, [])
        // A client may have made a new token, and read an old result from a shard that was cleared later.
        if name == CachedTasks.cacheName { try await delete(CachedTasks.token) }
    }

    /// Removes the cache with its settings. A handle that is used afterwards makes it again.
    public func destroy() async throws {
        try await link.endpoint().call("drop")
        link.forget()
    }

    /// The value at the primary, and its version.
    /// - Parameter leasing: gives a missing key a version too, which ends with the next write to the key.
    func read(_ key: String, leasing: Bool = false) async throws -> (value: Value?, version: Int64) {
        let reply = try await link.ask(.get, [Item(try coding.key(key))]) {
            $0.isFresh = true
            $0.wantsLeases = leasing
        }
        return (try reply.items.first?.value.map { try coding.value($0, of: key) }, reply.number)
    }

    /// Stores a computed value, unless its key has been written since `read` has returned this version.
    /// - Returns: whether it is stored.
    func fill(_ key: String, _ value: Value, version: Int64, ttl: Duration? = nil) async throws -> Bool {
        let time = try Self.interval(ttl)
        do {
            let reply = try await link.ask(.swap, [try coding.item(key, value)]) {
                $0.number = version
                $0.ttl = time
            }
            return reply.number == 1
        } catch let error as ServiceError where error.code == .lost {
            return false
        }
    }

    /// Removes the keys that begin with a prefix, and keeps computations that are under way from storing one.
    /// - Returns: how many keys existed.
    func deleteAll(prefix: String) async throws -> Int {
        let listed = try await link.ask(.list, [Item(try coding.key(prefix))]) { $0.wantsLeases = true }
        return try await delete(listed.items.map(\.key.text))
    }

    private func ask(_ verb: CacheRequest.Verb, _ items: [Item], ttl: Duration? = nil) async throws
        -> [CacheReply]
    {
        let time = try Self.interval(ttl)
        var replies: [CacheReply] = []
        for start in stride(from: 0, to: items.count, by: Limits.cacheBatchItems) {
            let batch = Array(items[start...].prefix(Limits.cacheBatchItems))
            replies.append(try await link.ask(verb, batch) { $0.ttl = time })
        }
        return replies
    }

    private func requireOrder(for operation: String) async throws {
        guard try await link.memory().consistency == .eventual else { return }
        throw ServiceError(
            .unsupported,
            "\(operation) needs one order of writes, and the cache \"\(name)\" is eventual: use a strong, "
                + "sequential or weak one")
    }

    private static func interval(_ ttl: Duration?) throws -> Interval {
        try ttl?.interval("ttl", atMost: .seconds(100 * 365 * 86_400)) ?? .zero
    }
}

extension ClusterCache where Value: Equatable {
    /// Writes the value if the present one is equal to `expected`, in one step. Nil expects a missing key.
    /// - Returns: whether it has written.
    public func compareAndSet(_ key: String, expected: Value?, _ value: Value, ttl: Duration? = nil)
        async throws -> Bool
    {
        try await requireOrder(for: "compareAndSet")
        let (item, time) = (try coding.item(key, value), try Self.interval(ttl))
        // Equal values may have different bytes, so they are compared here, and the node compares versions.
        while true {
            let present = try await read(key)
            guard present.value == expected else { return false }
            let reply = try await link.ask(.swap, [item]) { ($0.number, $0.ttl) = (present.version, time) }
            if reply.number == 1 { return true }
        }
    }
}

extension ClusterCache: Codable {
    /// Reads the name of a cache. The handle uses the client of the task that calls it.
    public init(from decoder: any Decoder) throws {
        let timeout = try Limits.cacheTimeoutDefault.interval("timeout", atMost: Limits.cacheTimeoutMax)
        self.init(link: CacheLink(try String(from: decoder), settings: [:], timeout: timeout, of: nil))
    }

    /// Writes the name.
    public func encode(to encoder: any Encoder) throws { try name.encode(to: encoder) }
}

extension CacheKey {
    fileprivate var text: String { String(decoding: bytes, as: UTF8.self) }
}

extension Duration {
    fileprivate func interval(_ what: String, atMost longest: Interval) throws -> Interval {
        guard self > .zero, self <= .nanoseconds(longest.nanoseconds) else {
            throw ServiceError(
                .invalid,
                "\(what) is above 0 and at most \(longest.nanoseconds / 1_000_000_000) seconds, not \(self)")
        }
        return Interval(nanoseconds: max(1, Int64(self / .nanoseconds(1))))
    }
}

private enum Computations {
    /// Those of the calls of `getOrCompute` around the running code.
    @TaskLocal static var locks: [String] = []
}
