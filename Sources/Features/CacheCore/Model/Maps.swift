// What the master and the nodes tell each other. A node renews its lease a few times a second, and says all
// that the master has to know. The grant has all that the node lacks. So a lost message needs no repetition.

package import TaskModel

package enum Consistency: String, CaseIterable, Sendable {
    case strong, sequential, weak, eventual
}

package struct CacheSettings: Hashable, Sendable {
    package var consistency: Consistency
    /// 0 stands for all workers.
    package var replicas: Int
    /// For one copy of each entry.
    package var bytesMax: Int
    package var staleness: Interval

    package init(_ consistency: Consistency, replicas: Int, bytesMax: Int, staleness: Interval) {
        self.consistency = consistency
        self.replicas = replicas
        self.bytesMax = bytesMax
        self.staleness = staleness
    }
}

/// Where a shard is.
package struct ShardPlacement: Hashable, Sendable {
    /// Grows with each change. Replicas only listen to those of the same epoch.
    package var epoch: UInt64 = 0
    /// Grows with each new primary.
    package var term: UInt64 = 0
    /// The version of the map in which it last began empty.
    package var origin: UInt64 = 0
    /// Those that have every confirmed write, the primary first. Empty while there is no worker.
    package var members: [NodeID] = []
    /// Those that are getting a copy.
    package var learners: [NodeID] = []
    /// The member to which the primary has to hand over; 0 for none.
    package var successor: NodeID = 0

    package init() {}

    package var primary: NodeID { members.first ?? 0 }

    package func names(_ node: NodeID) -> Bool { members.contains(node) || learners.contains(node) }
}

package struct CacheMap: Hashable, Sendable {
    package let id: CacheID
    package let name: String
    package var settings: CacheSettings
    package var version: UInt64 = 1
    /// How often a shard has lost all its replicas.
    package var losses: UInt64 = 0
    package var shards: [ShardPlacement]

    package init(id: CacheID, name: String, settings: CacheSettings) {
        self.id = id
        self.name = name
        self.settings = settings
        // Orders of several shards do not add up to one order.
        let count = settings.consistency == .sequential ? 1 : Limits.cacheShards
        shards = Array(repeating: ShardPlacement(), count: count)
    }
}

/// A node, as others know it.
package struct Peer: Hashable, Sendable {
    package var id: NodeID
    package var name = ""
    package var host = ""
    package var zone = ""
    /// For all its replicas.
    package var bytesMax: Int
    /// How another node connects to it, which only the servers understand.
    package var contact = ""

    package init(id: NodeID, bytesMax: Int) {
        self.id = id
        self.bytesMax = bytesMax
    }
}

package struct CacheFigures: Hashable, Sendable {
    /// Of the shards whose primary the node is.
    package var entries: UInt64 = 0
    package var bytes: UInt64 = 0
    /// Of all its replicas.
    package var heldBytes: UInt64 = 0
    /// Totals.
    package var hits: UInt64 = 0
    package var misses: UInt64 = 0
    package var evictions: UInt64 = 0

    package init() {}

    package mutating func add(_ other: CacheFigures) {
        entries &+= other.entries
        bytes &+= other.bytes
        heldBytes &+= other.heldBytes
        hits &+= other.hits
        misses &+= other.misses
        evictions &+= other.evictions
    }
}

/// A step that a primary has completed, and that the master waits for.
package struct ShardReport: Hashable, Sendable {
    package var shard: Int
    package var epoch: UInt64
    /// The learners that have every confirmed write, and are asked for each further one.
    package var caughtUp: [NodeID] = []
    /// Whether it has stopped serving, and its successor has everything.
    package var isReleased = false

    package init(shard: Int, epoch: UInt64) {
        self.shard = shard
        self.epoch = epoch
    }
}

package struct Renewal: Sendable {
    package struct Cache: Sendable {
        package var id: CacheID
        package var version: UInt64
        package var figures = CacheFigures()
        package var reports: [ShardReport] = []
        /// The nanoseconds since the use of the oldest entry that the node may evict; 0 if it has none.
        package var oldestAge: UInt64 = 0

        package init(id: CacheID, version: UInt64) {
            self.id = id
            self.version = version
        }
    }

    package var node: Peer
    /// By the node's clock. The lease counts from here, however long the grant takes.
    package var sentAt: Instant
    package var isDraining = false
    package var peersDigest: UInt64 = 0
    package var caches: [Cache] = []

    package init(_ node: Peer, sentAt: Instant) {
        self.node = node
        self.sentAt = sentAt
    }
}

package struct Grant: Sendable {
    /// That of the last renewal.
    package var sentAt: Instant
    /// Orders the grants for one renewal.
    package var number: UInt64
    /// All caches, and the maps that the node lacked.
    package var caches: [CacheID] = []
    package var maps: [CacheMap] = []
    /// For each of `caches`, the size of the shards that count against other nodes.
    package var bytesElsewhere: [UInt64] = []
    /// For each of `caches`, the highest `oldestAge` of the other nodes.
    package var agesElsewhere: [UInt64] = []
    /// Empty if the node has them.
    package var peers: [Peer] = []
    /// Whether the master knows that the node drains, and whether no other one could take its shards.
    package var knowsDrain = false
    package var hasNoHeir = false

    package init(sentAt: Instant, number: UInt64) {
        self.sentAt = sentAt
        self.number = number
    }
}

extension [Peer] {
    /// Nothing about a node changes, so the ids are enough.
    var digest: UInt64 { reduce(0) { $0 ^ mix($1.id) } }
}
