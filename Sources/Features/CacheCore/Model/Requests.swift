// What a client asks of a node, and what it gets. A client has one open request for each of its ids.

package import TaskModel

package struct CacheRequest: Sendable {
    package enum Verb: UInt8, Sendable {
        case get = 1
        /// The reply's number is how many of the keys exist.
        case contains
        case put
        /// The reply's number is how many of the keys existed.
        case delete
        /// Writes the item if its key has the version in `number`, 0 for none. The reply's number is 1 or 0.
        case swap
        /// Adds `number`. The reply's number is the sum.
        case increment
        /// Lists the keys that begin with that of the item.
        case list
        case count
        case clear
        /// The reply's number is the nanoseconds that its key has left: `Int64.max` for no limit, and 0 if
        /// the key is missing.
        case timeLeft
        /// Gives its key the `ttl`, in an eventual cache. The reply's number is 1 if the key exists.
        case renew

        package var writes: Bool { [.put, .delete, .swap, .increment, .clear].contains(self) }
        var concernsAllShards: Bool { self == .list || self == .count || self == .clear }
    }

    package var cache: CacheID
    package var client: UInt64
    /// Ascending for each client. A request that is repeated keeps its number.
    package var sequence: UInt64
    package var verb: Verb
    package var items: [Item]
    package var number: Int64 = 0
    /// The time to live of what is written; zero for no limit.
    package var ttl = Interval.zero
    package var timeout = Limits.cacheTimeoutMax
    /// The highest `seen` of the client's replies.
    package var seen: UInt64 = 0
    /// A version of the cache's map from before the request was first sent.
    package var since: UInt64 = 0
    /// Whether it may have been sent before.
    package var isRepeat = false
    /// Whether only the primary may answer.
    package var isFresh = false
    /// Whether the client would keep a near copy of the one value that it gets.
    package var keepsCopy = false
    /// For a `get`: if the key is missing, its version is a fill lease instead of 0. For a `list`: missing
    /// keys that have such a lease are listed too.
    package var wantsLeases = false
    /// The reads that near copies have answered since the client's last request.
    package var nearHits: UInt32 = 0

    package init(cache: CacheID, client: UInt64, sequence: UInt64, verb: Verb, items: [Item]) {
        self.cache = cache
        self.client = client
        self.sequence = sequence
        self.verb = verb
        self.items = items
    }

    /// Whether it has the items that its verb needs.
    var isWellFormed: Bool {
        guard items.count <= Limits.cacheItemsMax,
            items.allSatisfy({ $0.key.bytes.count <= Limits.cacheKeyBytesMax })
        else { return false }
        switch verb {
        case .get, .contains, .delete, .count, .clear: return true
        case .put: return items.allSatisfy { $0.value != nil }
        case .swap, .increment, .list, .timeLeft, .renew: return items.count == 1
        }
    }
}

package struct CacheReply: Sendable {
    package enum Status: UInt8, Sendable {
        case done = 0
        /// All replicas were lost while a write was under way, so it may have been seen before. Writing
        /// again could bring an old value back, so its keys were removed instead.
        case uncertain
        /// A write may or may not take effect.
        case timedOut
        case unknownCache
        /// The cache's level cannot honour the verb.
        case unsupported
        /// The number is the size of the largest entry that the cache takes.
        case tooLarge
        case notInteger
        case overflow
        case malformed
        /// Only between nodes: this one cannot answer now.
        case moved
    }

    package var client: UInt64 = 0
    package var sequence: UInt64 = 0
    package var status: Status
    /// For a `get` of one key, its version.
    package var number: Int64 = 0
    /// The keys that were found, with their values for a `get`.
    package var items: [Item] = []
    /// The position in the log, or the time of the hybrid clock, that the client has now observed.
    package var seen: UInt64 = 0
    /// The version of the cache's map.
    package var since: UInt64 = 0
    /// A near copy is valid for so long after the request was sent, while this counter has this count.
    package var lease = Interval.zero
    package var counter: UInt32 = 0
    package var count: UInt32 = 0

    package init(_ status: Status = .done, number: Int64 = 0, seen: UInt64 = 0) {
        self.status = status
        self.number = number
        self.seen = seen
    }
}
