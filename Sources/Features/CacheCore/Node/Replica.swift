// One shard of one cache in a node. A node has one for every shard, and most of them are empty.
//
//     Replica.swift     what all have in common, and which messages go where
//     Primary.swift     ordered shards (strong, sequential, weak): the one that answers and orders
//     Followers.swift   how it gets its log to the others
//     Backup.swift      the others
//     Merging.swift     eventual shards

import TaskModel

struct Replica {
    let cache: CacheID
    let shard: Int
    var settings: CacheSettings
    private(set) var placement = ShardPlacement()
    /// Whether its entries count against this node's share of the cache's size. Stored, because each turn
    /// reads it of all replicas, and a method would copy them.
    private(set) var isOwned = false
    var table = EntryTable()
    var log = LogState()
    var primary = PrimaryState()
    var backup = BackupState()
    var merging = MergingState()
    var evictions: UInt64 = 0
    private var sweptAt = Instant.origin

    init(cache: CacheID, shard: Int, settings: CacheSettings) {
        self.cache = cache
        self.shard = shard
        self.settings = settings
    }

    var isOrdered: Bool { settings.consistency != .eventual }

    /// Whether this node still has a part in it.
    func isHeld(by node: NodeID) -> Bool { placement.names(node) || merging.isHandingOver }

    func send(_ body: PeerMessage.Body, to node: NodeID, _ world: inout Surroundings) {
        let message = PeerMessage(cache: cache, shard: shard, epoch: placement.epoch, sentAt: world.now, body)
        world.send(message, to: node)
    }

    mutating func follow(_ new: ShardPlacement, _ world: inout Surroundings) {
        let old = placement
        guard new.epoch != old.epoch else { return }
        placement = new
        isOwned = isOrdered ? mayEvict(world) : new.names(world.me)
        guard isOrdered else { return followMerging(from: old, &world) }
        if new.origin != old.origin || !new.names(world.me) { (table, log) = (EntryTable(), LogState()) }
        if new.term != old.term { primary = PrimaryState() }
        backup = BackupState()
        if new.primary == world.me {
            lead(isNewTerm: new.term != old.term, &world)
        } else if new.names(world.me) {
            send(.reached(position: log.position), to: new.primary, &world)
        }
    }

    mutating func take(_ message: PeerMessage, from sender: NodeID, _ world: inout Surroundings) {
        if case .request(let ticket, let term, let request) = message.body {
            let asker = Asker(node: sender, ticket: ticket)
            return isOrdered
                ? serve(request, term: term, asker, &world) : serveMerging(request, asker, &world)
        }
        guard isOrdered else { return takeMerging(message, from: sender, &world) }
        // A gateway's epoch may be any. Positions are never used twice, so this cannot be mistaken.
        if case .revoked(let position) = message.body {
            return primary.revocations.removeAll { $0.node == sender && $0.position == position }
        }
        guard message.epoch == placement.epoch else { return }
        if placement.primary == world.me {
            takeAsPrimary(message.body, from: sender, &world)
        } else if placement.names(world.me) {
            takeAsBackup(message, from: sender, &world)
        }
    }

    /// Sends what has gathered in this turn.
    mutating func flush(_ world: inout Surroundings) {
        guard isOrdered else { return pushWrites(&world) }
        if placement.primary == world.me { replicate(&world) }
    }

    mutating func tick(_ world: inout Surroundings) {
        if !isOrdered {
            compareIfDue(&world)
        } else if placement.primary == world.me {
            resendOverdue(&world)
        }
        if world.now >= sweptAt + Limits.cacheSweepInterval {
            sweptAt = world.now
            removeExpired(&world)
            log.dropOldReceipts(now: world.now)
            primary.dropEndedLeases(now: world.now)
            reportTouches(&world)
        }
        flush(&world)
    }

    /// Whether this node may remove entries by its own decision.
    func mayEvict(_ world: Surroundings) -> Bool {
        !isOrdered || placement.primary == world.me && placement.successor == 0
    }

    /// Evicts the least recently used entries, or asks the primary to.
    mutating func shrink(by bytes: Int, _ world: inout Surroundings) {
        guard mayEvict(world) else {
            if placement.primary == world.me { return }
            return send(.shrink(toBytes: max(0, table.bytes - bytes)), to: placement.primary, &world)
        }
        let victims = table.oldest(bytes: bytes)
        evictions += UInt64(victims.count)
        remove(victims, &world)
    }

    mutating func removeExpired(_ world: inout Surroundings) {
        if mayEvict(world) { remove(table.expired(now: world.now), &world) }
    }

    /// The removal is replicated like a write, or an entry that one client has missed could come back.
    mutating func remove(_ items: [Item], _ world: inout Surroundings) {
        if items.isEmpty { return }
        let removals = items.map(\.withoutValue)
        if isOrdered { write(removals, &world) } else { mergeAndPush(removals, &world) }
    }

    /// Answers a request that only reads.
    /// - Returns: the reply, and the position in the log from which it has been true.
    mutating func read(_ request: CacheRequest, now: Instant) -> (reply: CacheReply, since: UInt64) {
        var reply = CacheReply()
        if request.verb == .count { return (CacheReply(number: Int64(table.count)), log.position) }
        if request.verb == .list {
            let prefix = request.items[0].key.bytes
            reply.items = table.items.filter { $0.key.bytes.starts(with: prefix) }.map(\.withoutValue)
            return (reply, log.position)
        }
        var since: UInt64 = 0
        for asked in request.items {
            guard let item = table.use(asked.key, now: now) else {
                since = max(since, log.lastRemoval)
                continue
            }
            since = max(since, item.stamp.time)
            if request.verb == .timeLeft {
                reply.number = item.expiry == .distantFuture ? .max : max(1, (item.expiry - now).nanoseconds)
            } else if request.verb == .contains {
                reply.number += 1
            } else {
                reply.items.append(item)
                reply.number = Int64(bitPattern: item.stamp.time)
            }
        }
        return (reply, since)
    }

    /// The entries of a request whose time is up.
    func expired(among request: CacheRequest, now: Instant) -> [Item] {
        if table.earliestExpiry > now { return [] }
        return request.items.compactMap { table[$0.key] }.filter { $0.expiry <= now }
    }

    /// Removes what has expired among the entries that a request concerns.
    mutating func prepare(for request: CacheRequest, _ world: inout Surroundings) {
        if request.verb.concernsAllShards { return removeExpired(&world) }
        remove(expired(among: request, now: world.now), &world)
    }

    /// Allows a near copy for at most this time, and not beyond the life of the entry.
    func allowCopy(for time: Interval, _ request: CacheRequest, _ reply: inout CacheReply, now: Instant) {
        guard request.keepsCopy, request.verb == .get, request.items.count == 1, let item = reply.items.first
        else { return }
        reply.lease = min(time, item.expiry - now).safePart
    }

    /// What the master waits for, if this is the primary.
    func report(of node: NodeID) -> ShardReport? {
        guard placement.primary == node else { return nil }
        var report = ShardReport(shard: shard, epoch: placement.epoch)
        report.caughtUp = placement.learners.filter {
            isOrdered ? hasCaughtUp($0) : merging.supplied.contains($0)
        }
        report.isReleased = placement.successor != 0 && log.committed == log.position
        return report.caughtUp.isEmpty && !report.isReleased ? nil : report
    }
}

/// The gateway that waits for a reply.
struct Asker {
    let node: NodeID
    let ticket: UInt64
}

extension CacheRequest {
    /// When what it writes now expires.
    func expiry(now: Instant) -> Instant { ttl > .zero ? now + ttl : .distantFuture }
}
