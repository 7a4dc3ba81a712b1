// The part of the cache in one worker: a gateway for clients, and the replicas that the master has given it.
// It decides, and does no IO. Call `absorb` for each input of a turn, then `decide`, and perform the actions
// in their order.

package import TaskModel

package enum NodeEvent: Sendable {
    case requested(CacheRequest, by: UInt64)
    case received(PeerMessage, from: NodeID)
    case granted(Grant)
    /// A long message to or from this peer has made progress, so answers may be late.
    case linkProgressed(NodeID)
    /// Its worker has a new session, whose master does not know this node yet.
    case masterChanged
    case drainRequested
}

package enum NodeAction: Sendable {
    case reply(CacheReply, to: UInt64)
    /// The message may be lost.
    case send(PeerMessage, to: NodeID)
    case renew(Renewal)
    /// Add 1 to these shared counters, before any later action.
    case increment(counters: Range<Int>)
    /// These are all nodes now.
    case meet([Peer])
}

struct LocalCache {
    var map: CacheMap
    var replicas: [Replica]
    /// What the replicas held after the last turn that concerned them.
    var heldBytes = 0
    /// The size of its own shards then, and when it last renewed.
    var ownedBytes = 0
    var reportedBytes = 0
    /// See `Grant.bytesElsewhere`.
    var bytesElsewhere = 0
    /// Until then, that figure may still count shards that have moved to this node.
    var settlesAt = Instant.origin
    /// When the oldest entry of the other nodes was used; nil if they have none, or if that is unknown.
    var oldestUseElsewhere: Instant?
    var hits: UInt64 = 0
    var misses: UInt64 = 0

    init(_ map: CacheMap) {
        self.map = map
        replicas = map.shards.indices.map { Replica(cache: map.id, shard: $0, settings: map.settings) }
    }

    /// What the other nodes leave of the cache's size.
    var roomLeft: Int { map.settings.bytesMax - bytesElsewhere }

    /// The shard with the least recently used entry that this node may evict.
    var oldest: (shard: Int, usedAt: Instant)? {
        var oldest: (shard: Int, usedAt: Instant)?
        for shard in replicas.indices where replicas[shard].isOwned {
            guard let usedAt = replicas[shard].table.oldestUse else { continue }
            if usedAt < oldest?.usedAt ?? .distantFuture { oldest = (shard, usedAt) }
        }
        return oldest
    }
}

package struct CacheNode {
    var world: Surroundings
    var caches: [LocalCache] = []
    var requests: [UInt64: OpenRequest] = [:]
    var lastTicket: UInt64 = 0
    var retryAt = Instant.distantFuture
    /// The largest entry for which every worker has room.
    private(set) var entryBytesMax = Limits.cacheValueBytesMax
    /// The replicas that have had input in this turn, by the places of their caches.
    private var touched: [(cache: Int, shard: Int)] = []
    private var bounds = MemoryBounds()

    private let description: Peer
    private var peersDigest: UInt64 = 0
    private var lastGrant: Grant?
    private var renewedAt: Instant?
    private var tickAt = Instant.origin
    private var isDraining = false

    package init(_ description: Peer) {
        self.description = description
        world = Surroundings(me: description.id)
    }

    /// Whether it drains, and has nothing that another node could take over.
    package var mayStop: Bool {
        guard let grant = lastGrant, grant.knowsDrain else { return false }
        return grant.hasNoHeir || !caches.contains { $0.replicas.contains { $0.isHeld(by: world.me) } }
    }

    package var wakeUp: Instant { min(min(renewalDue, tickAt), min(retryAt, bounds.due)) }

    private var renewalDue: Instant {
        renewedAt.map { $0 + (world.hasNews ? Limits.cacheRetryTime : Limits.cacheRenewalInterval) }
            ?? .origin
    }

    package func id(ofCache name: String) -> CacheID? {
        caches.first { $0.map.name.exact == name.exact }?.map.id
    }

    func place(of cache: CacheID) -> Int? { caches.firstIndex { $0.map.id == cache } }

    /// - Parameter timeOfDay: since 1970. It only orders the writes to eventual caches.
    package mutating func absorb(_ event: NodeEvent, now: Instant, timeOfDay: Interval) {
        world.now = now
        world.clock = max(world.clock, UInt64(clamping: timeOfDay.nanoseconds / 1_000))
        switch event {
        case .requested(let request, let caller): accept(request, from: caller)
        case .received(let message, let sender): take(message, from: sender)
        case .granted(let grant): take(grant)
        case .linkProgressed(let peer): world.busyAt[peer] = now
        case .masterChanged: renewedAt = nil
        case .drainRequested: (isDraining, world.hasNews) = (true, true)
        }
        takeLoopback()
    }

    package mutating func decide(now: Instant, into actions: inout [NodeAction]) {
        world.now = now
        if now >= tickAt { tick() }
        if now >= retryAt { retry() }
        takeLoopback()
        while !touched.isEmpty || now >= bounds.due {
            bounds.enforce(on: &caches, touched: &touched, bytesMax: description.bytesMax, &world)
            for (cache, shard) in touched { caches[cache].replicas[shard].flush(&world) }
            touched.removeAll(keepingCapacity: true)
            takeLoopback()
        }
        if now >= renewalDue { renew() }
        actions += world.actions
        world.actions.removeAll(keepingCapacity: true)
    }

    private mutating func tick() {
        tickAt = world.now + Limits.cacheTick
        for cache in caches.indices {
            for shard in caches[cache].replicas.indices
            where caches[cache].replicas[shard].isHeld(by: world.me) {
                caches[cache].replicas[shard].tick(&world)
            }
        }
        takeLoopback()
        retry()
    }

    private mutating func takeLoopback() {
        var next = 0
        while next < world.loopback.count {
            take(world.loopback[next], from: world.me)
            next += 1
        }
        world.loopback.removeAll(keepingCapacity: true)
    }

    private mutating func take(_ message: PeerMessage, from sender: NodeID) {
        var answer = message
        if case .reply(let ticket, let reply) = message.body {
            return take(reply, ticket: ticket, shard: message.shard, from: sender)
        } else if case .revoke(let revoked, let position) = message.body {
            for key in revoked { world.invalidate(key, in: message.cache) }
            if revoked.isEmpty { world.invalidate(nil, in: message.cache) }
            answer.body = .revoked(position: position)
            return world.send(answer, to: sender)
        }
        if case .request(_, _, let request) = message.body, !request.isWellFormed { return }
        guard let cache = place(of: message.cache), caches[cache].replicas.indices.contains(message.shard)
        else {
            guard case .request(let ticket, _, _) = message.body else { return }
            answer.body = .reply(ticket: ticket, CacheReply(.moved))
            return world.send(answer, to: sender)
        }
        caches[cache].replicas[message.shard].take(message, from: sender, &world)
        touched.append((cache, message.shard))
    }

    // MARK: The master

    private mutating func take(_ grant: Grant) {
        if let last = lastGrant, (grant.sentAt, grant.number) <= (last.sentAt, last.number) { return }
        (lastGrant, world.grantedAt) = (grant, grant.sentAt)
        if !grant.peers.isEmpty { meet(grant.peers) }
        var hasChanged = caches.contains { !grant.caches.contains($0.map.id) }
        if hasChanged {
            for cache in caches where !grant.caches.contains(cache.map.id) {
                world.invalidate(nil, in: cache.map.id)
            }
            caches.removeAll { !grant.caches.contains($0.map.id) }
        }
        for map in grant.maps where map.version > place(of: map.id).map({ caches[$0].map.version }) ?? 0 {
            if let index = place(of: map.id) {
                caches[index].settlesAt = world.now + Limits.cacheLease
            } else {
                caches.append(LocalCache(map))
            }
            guard let index = place(of: map.id) else { continue }
            caches[index].map = map
            for (shard, placement) in zip(caches[index].replicas.indices, map.shards) {
                caches[index].replicas[shard].settings = map.settings
                caches[index].replicas[shard].follow(placement, &world)
            }
            hasChanged = true
        }
        for (id, (bytes, oldestAge)) in zip(grant.caches, zip(grant.bytesElsewhere, grant.agesElsewhere)) {
            guard let index = place(of: id) else { continue }
            let age = Int64(clamping: oldestAge)
            caches[index].oldestUseElsewhere = age == 0 ? nil : world.now + Interval(nanoseconds: -age)
            caches[index].bytesElsewhere = world.now < caches[index].settlesAt ? 0 : Int(clamping: bytes)
            // Other nodes may need the room that this one has borrowed.
            if caches[index].ownedBytes > caches[index].roomLeft { touched.append((index, 0)) }
        }
        if hasChanged {
            world.hasNews = true
            touched = caches.indices.flatMap { cache in caches[cache].replicas.indices.map { (cache, $0) } }
        }
        retry()
    }

    private mutating func meet(_ peers: [Peer]) {
        guard peers.digest != peersDigest else { return }
        peersDigest = peers.digest
        entryBytesMax = peers.reduce(Limits.cacheValueBytesMax) { min($0, $1.bytesMax / 2) }
        world.busyAt = [:]
        world.actions.append(.meet(peers))
    }

    private mutating func renew() {
        var renewal = Renewal(description, sentAt: world.now)
        (renewal.isDraining, renewal.peersDigest) = (isDraining, peersDigest)
        renewal.caches = caches.map { cache in
            var state = Renewal.Cache(id: cache.map.id, version: cache.map.version)
            (state.figures.hits, state.figures.misses) = (cache.hits, cache.misses)
            if let usedAt = cache.oldest?.usedAt {
                state.oldestAge = UInt64(max(1, (world.now - usedAt).nanoseconds))
            }
            for replica in cache.replicas {
                state.figures.evictions += replica.evictions
                state.figures.heldBytes += UInt64(replica.table.bytes)
                guard replica.placement.primary == world.me else { continue }
                state.figures.entries += UInt64(replica.table.count)
                state.figures.bytes += UInt64(replica.table.bytes)
                if let report = replica.report(of: world.me) { state.reports.append(report) }
            }
            return state
        }
        for index in caches.indices { caches[index].reportedBytes = caches[index].ownedBytes }
        (renewedAt, world.hasNews) = (world.now, false)
        world.actions.append(.renew(renewal))
    }
}
