// Keeps a value that was computed after a miss from undoing a later write, as the leases of memcached do
// (Nishtala et al., 2013). The miss grants a lease, each write to the key revokes it, and the computed value
// is stored only under a lease that still stands. A lease that is lost costs a miss, and nothing else.

import TaskModel

/// The leases of one shard, in its primary. Each is the position in the log at which its key was missed.
struct FillLeases {
    private var recent: [CacheKey: UInt64] = [:]
    /// A computation that fails never uses its lease, so the older half is dropped when the table is full.
    private var older: [CacheKey: UInt64] = [:]

    init() {}

    /// The leases that the previous primary has passed on in this write.
    init(passedOnIn write: LoggedWrite) {
        for item in write.items where item.stamp.writer != 0 { recent[item.key] = item.stamp.writer }
    }

    var isEmpty: Bool { recent.isEmpty && older.isEmpty }

    var sortedKeys: [CacheKey] { (recent.map(\.key) + older.map(\.key)).sorted() }

    /// The leases as a write for the next primary. Their keys are missing, so the write removes nothing.
    var passedOn: [Item] {
        sortedKeys.map { key in
            var item = Item(key)
            item.stamp.writer = self[key] ?? 0
            return item
        }
    }

    subscript(key: CacheKey) -> UInt64? { recent[key] ?? older[key] }

    /// All who miss a key share its lease until the next write, so the first of them to finish fills it.
    mutating func grant(_ key: CacheKey, at position: UInt64, halfCount: Int) -> UInt64 {
        let lease = self[key] ?? position
        revoke(key)
        if recent.count >= halfCount {
            older = recent
            recent = [:]
        }
        recent[key] = lease
        return lease
    }

    mutating func revoke(_ key: CacheKey) {
        recent[key] = nil
        older[key] = nil
    }
}

extension Replica {
    /// Adds to the reply to a read what its request asks about leases.
    mutating func addLeases(for request: CacheRequest, to reply: inout CacheReply) {
        guard request.wantsLeases, let key = request.items.first?.key else { return }
        if request.verb == .list {
            let leased = primary.leases.sortedKeys.filter { $0.bytes.starts(with: key.bytes) }
            reply.items += leased.map { Item($0) }
        } else if request.verb == .get, reply.items.isEmpty {
            let shards = settings.consistency == .sequential ? 1 : Limits.cacheShards
            let halfCount = Limits.cacheFillLeases / shards
            reply.number = version(ofLease: primary.leases.grant(key, at: log.position, halfCount: halfCount))
        }
    }

    /// Whether the key has not been written since a read has returned this version.
    func hasVersion(_ expected: Int64, _ key: CacheKey) -> Bool {
        if expected < 0 { return primary.leases[key].map { version(ofLease: $0) } == expected }
        return table[key]?.stamp.time ?? 0 == UInt64(expected)
    }

    /// - Parameter written: what the request has changed. A `delete` also counts for keys that are missing.
    mutating func revokeLeases(for request: CacheRequest, written: [Item]) {
        if primary.leases.isEmpty { return }
        if request.verb == .clear { primary.leases = FillLeases() }
        for item in request.verb == .delete ? request.items : written { primary.leases.revoke(item.key) }
    }

    /// It is negative, so no entry has it. A cache that is destroyed and made again repeats its positions,
    /// but has another id.
    private func version(ofLease position: UInt64) -> Int64 {
        Int64(bitPattern: position ^ cache) | Int64.min
    }
}
