// What the gateway and all replicas of a node share: its clocks, its lease, and the way out.

import TaskModel

struct Surroundings {
    let me: NodeID
    var now = Instant.origin
    /// The hybrid logical clock (Kulkarni et al., 2014), in microseconds since 1970.
    var clock: UInt64 = 0
    /// When the renewal was sent whose grant came last. The maps were true at some time after it.
    var grantedAt: Instant?
    /// When a long message to or from each peer last made progress.
    var busyAt: [NodeID: Instant] = [:]
    /// The counters that guard near copies. The server keeps the same in shared memory.
    private(set) var counters = [UInt32](repeating: 0, count: Limits.cacheCounters)
    /// Whether the master should hear from this node soon.
    var hasNews = false
    var actions: [NodeAction] = []
    /// What this node has sent to itself.
    var loopback: [PeerMessage] = []

    init(me: NodeID) { self.me = me }

    var leaseEnd: Instant { grantedAt.map { $0 + Limits.cacheLease.safePart } ?? .origin }

    mutating func send(_ message: PeerMessage, to node: NodeID) {
        if node == me { loopback.append(message) } else { actions.append(.send(message, to: node)) }
    }

    /// Whether the answer to a message is overdue. A link that carries a large value is given its time.
    func isOverdue(sentAt: Instant, to node: NodeID) -> Bool {
        now >= max(sentAt, busyAt[node] ?? sentAt) + Limits.cacheResendTime
    }

    /// Makes the near copies of a key, or of all keys, invalid in the clients of this node.
    mutating func invalidate(_ key: CacheKey?, in cache: CacheID) {
        let first = key?.counter(in: cache)
        let range = first.map { $0..<$0 + 1 } ?? counters.indices
        for counter in range { counters[counter] &+= 1 }
        actions.append(.increment(counters: range))
    }
}
