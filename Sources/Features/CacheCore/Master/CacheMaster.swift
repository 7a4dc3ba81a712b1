// The configuration master, as in Vertical Paxos (Lamport, Malkhi and Zhou, 2009): it alone says which nodes
// have a shard, so the replicas need no consensus. It sees no keys and no values.
//
// It takes a shard from its primary only when that has released it, or when its lease has ended. The maps
// are its lasting state. A map must be stored before a grant contains it.

package import TaskModel

package enum MasterEvent: Sendable {
    /// A map that was stored, or the new one of a cache that was made or given other settings.
    case mapStored(CacheMap)
    case cacheDropped(name: String)
    /// The stored maps are complete, and their nodes are given time to return.
    case leadTaken
    /// The scheduler still waits for workers, so the nodes that have not returned get more time.
    case workersAwaited
    case renewed(Renewal)
    /// The session of its worker has ended. It may return before its lease ends.
    case disconnected(NodeID)
}

package enum MasterAction: Sendable {
    /// Store the map, and let later actions wait for that.
    case store(CacheMap)
    case grant(Grant, to: NodeID)
    /// All replicas of so many shards are gone.
    case warn(cache: String, lostShards: Int)
}

package struct CacheMaster: Sendable {
    private struct Node {
        let id: NodeID
        var leaseEnd: Instant
        /// The last one; nil until a node of the stored maps has returned.
        var renewal: Renewal?
        var renewedAt = Instant.origin
        var isConnected = false
        var isGrantDue = false
    }

    package private(set) var maps: [CacheMap] = []
    private var nodes: [Node] = []
    /// The totals of the nodes that have gone.
    private var pastFigures: [CacheID: CacheFigures] = [:]
    private var grants: UInt64 = 0
    private var hasNews = false
    private var needsReview = false

    package init() {}

    /// The nodes that are connected, and whether they drain.
    package var connected: [(node: Peer, isDraining: Bool)] {
        nodes.compactMap { node in node.renewal.flatMap { node.isConnected ? ($0.node, $0.isDraining) : nil }
        }
    }

    /// The nodes whose leases have not ended, also those that are away.
    package var leaseHolders: [NodeID] { nodes.map(\.id) }

    package var wakeUp: Instant {
        needsReview ? .origin : nodes.reduce(.distantFuture) { $1.isConnected ? $0 : min($0, $1.leaseEnd) }
    }

    package func figures(of cache: CacheID) -> CacheFigures {
        var total = pastFigures[cache] ?? CacheFigures()
        for node in nodes {
            if let state = node.renewal?.caches.first(where: { $0.id == cache }) { total.add(state.figures) }
        }
        return total
    }

    package mutating func absorb(_ event: MasterEvent, now: Instant) {
        switch event {
        case .mapStored(let map):
            guard let index = maps.firstIndex(where: { $0.name.exact == map.name.exact }) else {
                maps.append(map)
                return noteChange()
            }
            if maps[index] == map { return }
            maps[index] = map
            noteChange()
        case .cacheDropped(let name):
            for map in maps where map.name.exact == name.exact { pastFigures[map.id] = nil }
            maps.removeAll { $0.name.exact == name.exact }
            noteChange()
        case .leadTaken:
            let named = Set(maps.flatMap(\.shards).flatMap { $0.members + $0.learners })
            nodes = named.sorted().map { Node(id: $0, leaseEnd: now + Limits.cacheReturnTime) }
        case .workersAwaited:
            for index in nodes.indices where nodes[index].renewal == nil {
                nodes[index].leaseEnd = max(nodes[index].leaseEnd, now + Limits.cacheLease * 2)
            }
        case .renewed(let renewal): take(renewal, now: now)
        case .disconnected(let id):
            guard let index = nodes.firstIndex(where: { $0.id == id }) else { return }
            nodes[index].isConnected = false
            if !maps.contains(where: { $0.shards.contains { $0.names(id) } }) { nodes[index].leaseEnd = now }
            noteChange()
        }
    }

    private mutating func take(_ renewal: Renewal, now: Instant) {
        let index = nodes.firstIndex { $0.id == renewal.node.id } ?? nodes.count
        if index == nodes.count { nodes.append(Node(id: renewal.node.id, leaseEnd: now)) }
        if let last = nodes[index].renewal, last.sentAt > renewal.sentAt { return }
        if !nodes[index].isConnected || nodes[index].renewal?.isDraining != renewal.isDraining {
            noteChange()
        }
        if renewal.caches.contains(where: { !$0.reports.isEmpty }) { needsReview = true }
        nodes[index].leaseEnd = now + Limits.cacheLease
        nodes[index].renewal = renewal
        nodes[index].renewedAt = now
        (nodes[index].isConnected, nodes[index].isGrantDue) = (true, true)
    }

    /// The two nodes whose entries of the cache were used longest ago, the older first.
    private func oldestUses(of cache: CacheID, now: Instant) -> [(node: Int, age: UInt64)] {
        var uses: [(node: Int, age: UInt64)] = []
        for (index, node) in nodes.enumerated() where node.isConnected {
            guard let age = node.renewal?.caches.first(where: { $0.id == cache })?.oldestAge, age > 0 else {
                continue
            }
            uses.append((index, age &+ UInt64(clamping: (now - node.renewedAt).nanoseconds)))
        }
        return Array(uses.sorted { $0.age > $1.age }.prefix(2))
    }

    private mutating func noteChange() { (hasNews, needsReview) = (true, true) }

    package mutating func decide(now: Instant, into actions: inout [MasterAction]) {
        dropEndedLeases(now: now)
        if needsReview {
            needsReview = false
            for index in maps.indices { review(index, into: &actions) }
        }
        guard hasNews || nodes.contains(where: \.isGrantDue) else { return }
        let peers = connected.map(\.node)
        // A node that is away may return, and take over.
        let allDrain = nodes.allSatisfy { $0.renewal?.isDraining == true }
        let sizes = maps.map { figures(of: $0.id).bytes }
        let oldest = maps.map { oldestUses(of: $0.id, now: now) }
        for (index, map) in maps.enumerated() {
            let bytesMax = map.settings.bytesMax
            // The node that has to evict must not wait for its own renewal to learn that.
            guard Int(clamping: sizes[index]) - bytesMax > bytesMax / Limits.cacheExcessParts,
                let first = oldest[index].first
            else { continue }
            nodes[first.node].isGrantDue = true
        }
        for index in nodes.indices where nodes[index].isConnected && (hasNews || nodes[index].isGrantDue) {
            guard let renewal = nodes[index].renewal else { continue }
            nodes[index].isGrantDue = false
            grants += 1
            var grant = Grant(sentAt: renewal.sentAt, number: grants)
            grant.caches = maps.map(\.id)
            grant.bytesElsewhere = zip(maps, sizes).map { map, size in
                let own = renewal.caches.first { $0.id == map.id }?.figures ?? CacheFigures()
                return size - min(size, map.settings.consistency == .eventual ? own.heldBytes : own.bytes)
            }
            grant.agesElsewhere = oldest.map { uses in uses.first { $0.node != index }?.age ?? 0 }
            grant.maps = maps.filter { map in
                !renewal.caches.contains { $0.id == map.id && $0.version == map.version }
            }
            if renewal.peersDigest != peers.digest { grant.peers = peers }
            (grant.knowsDrain, grant.hasNoHeir) = (renewal.isDraining, allDrain)
            actions.append(.grant(grant, to: nodes[index].id))
        }
        hasNews = false
    }

    /// A node that is late but still connected keeps its shards: whether a worker is lost is the scheduler's
    /// decision.
    private mutating func dropEndedLeases(now: Instant) {
        for node in nodes where !node.isConnected && node.leaseEnd <= now {
            for state in node.renewal?.caches ?? [] where maps.contains(where: { $0.id == state.id }) {
                var totals = pastFigures[state.id] ?? CacheFigures()
                totals.add(state.figures)
                (totals.entries, totals.bytes, totals.heldBytes) = (0, 0, 0)
                pastFigures[state.id] = totals
            }
            nodes.removeAll { $0.id == node.id }
            noteChange()
        }
    }

    private mutating func review(_ index: Int, into actions: inout [MasterAction]) {
        var map = maps[index]
        let (known, connected) = (Set(nodes.map(\.id)), connected)
        let staying = connected.filter { !$0.isDraining }.map(\.node)
        // A node that is away may return, and its shards would move back.
        let mayMove = !staying.isEmpty && connected.count == nodes.count
        var lost = 0
        for (shard, old) in map.shards.enumerated() {
            var placement = old
            placement.remove { !known.contains($0) }
            if placement.members.isEmpty {
                if !old.members.isEmpty { lost += 1 }
                placement.members = targets(of: shard, in: map, among: staying)
                if !placement.members.isEmpty {
                    (placement.term, placement.origin) = (old.term + 1, map.version + 1)
                }
            } else if mayMove {
                let state = nodes.first { $0.id == old.primary }?.renewal?.caches.first { $0.id == map.id }
                placement.approach(
                    targets(of: shard, in: map, among: staying),
                    state?.reports.first { $0.shard == shard && $0.epoch == old.epoch },
                    isOrdered: map.settings.consistency != .eventual)
            } else {
                placement.successor = 0
            }
            if placement != old { placement.epoch += 1 }
            map.shards[shard] = placement
        }
        guard map != maps[index] else { return }
        map.version += 1
        map.losses += UInt64(lost)
        (maps[index], hasNews) = (map, true)
        actions.append(.store(map))
        if lost > 0 { actions.append(.warn(cache: map.name, lostShards: lost)) }
    }
}
