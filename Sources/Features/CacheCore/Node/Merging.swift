// A replica of an eventual shard. Each member takes writes, and passes them on once. The later stamp wins,
// and a removal wins against a value with the same stamp. What was lost on the way is found by comparing
// digests (anti-entropy; Demers et al., 1987):
//
//     digest ─▶ buckets ─▶ stamps ─▶ wanted ─▶ merge ─▶ merged ─▶ merge ─▶ …
//
// After such a round, the other replica has all that this one had at its beginning. Digests cover only live
// entries, so each replica may forget removals by itself.

import TaskModel

struct MergingState {
    struct Round {
        var number: UInt64 = 0
        /// 0 if no round is under way.
        var peer: NodeID = 0
        var sentAt = Instant.origin
        var owed: ArraySlice<CacheKey> = []
    }

    /// Everything up to this stamp was cleared.
    var floor = Stamp()
    var digests = [UInt64](repeating: 0, count: Limits.cacheBuckets)
    /// The removed keys, in two generations.
    var removed: [CacheKey: Stamp] = [:]
    var removedEarlier: [CacheKey: Stamp] = [:]
    var unsent: [Item] = []
    var isFloorUnsent = false
    var changedAt = Instant.origin
    var round = Round()
    var nextPeer = 0
    /// The learners that have completed a round in this epoch.
    var supplied: [NodeID] = []
    /// Whether the map has left this node out, while it may have writes that nobody else has.
    var isHandingOver = false

    var digest: UInt64 { digests.reduce(0, ^) }

    func removal(of key: CacheKey) -> Stamp? { removed[key] ?? removedEarlier[key] }

    mutating func toggle(_ item: Item) {
        digests[item.key.bucket] ^= mix(item.key.digest ^ mix(item.stamp.time ^ mix(item.stamp.writer)))
    }
}

extension Replica {
    mutating func followMerging(from old: ShardPlacement, _ world: inout Surroundings) {
        (merging.supplied, merging.round.peer) = ([], 0)
        merging.isHandingOver = !placement.names(world.me) && (old.names(world.me) || merging.isHandingOver)
        compareIfDue(&world)
    }

    /// - Parameter request: its `seen` is the time of its writes, so a repetition has the same stamps.
    mutating func serveMerging(_ request: CacheRequest, _ asker: Asker, _ world: inout Surroundings) {
        var reply = CacheReply(.moved)
        defer { send(.reply(ticket: asker.ticket, reply), to: asker.node, &world) }
        guard placement.members.contains(world.me) else { return }
        prepare(for: request, &world)
        if request.verb == .renew {
            reply = CacheReply(number: renew(request, &world) ? 1 : 0)
            return
        }
        guard request.verb.writes else {
            (reply, reply.seen) = read(request, now: world.now)
            noteUses(of: request, &world)
            return allowCopy(for: Limits.cacheNearCopyTime, request, &reply, now: world.now)
        }
        let stamp = Stamp(time: request.seen, writer: request.client)
        reply = CacheReply(seen: request.seen)
        if request.verb == .clear {
            merging.isFloorUnsent = true
            return raiseFloor(to: stamp, &world)
        }
        // Of two values for one key, the last one counts, as on the other levels.
        var items = request.items.reversed().map { request.verb == .put ? $0 : $0.withoutValue }
        for index in items.indices {
            (items[index].stamp, items[index].expiry) = (stamp, request.expiry(now: world.now))
        }
        let before = table.count
        mergeAndPush(items, &world)
        if request.verb == .delete { reply.number = Int64(before - table.count) }
    }

    /// Gives an entry a new expiry, and returns whether it exists.
    private mutating func renew(_ request: CacheRequest, _ world: inout Surroundings) -> Bool {
        guard let key = request.items.first?.key, var item = table[key] else { return false }
        // With the very next stamp, it loses against every later write, also one that has not arrived yet.
        item.stamp.writer &+= 1
        if item.stamp.writer == 0 { item.stamp.time += 1 }
        item.expiry = request.expiry(now: world.now)
        mergeAndPush([item], &world)
        return true
    }

    /// Each member evicts for all, so each has to know what is read from the others.
    private mutating func noteUses(of request: CacheRequest, _ world: inout Surroundings) {
        guard placement.members.count > 1, !request.verb.concernsAllShards else { return }
        var isLarge = false
        for asked in request.items {
            guard let bytes = table[asked.key]?.bytes else { continue }
            if backup.touched.count < Limits.cacheTouchesMax { backup.touched.insert(asked.key) }
            if bytes > settings.bytesMax / Limits.cacheExcessParts { isLarge = true }
        }
        // A few writes of such entries replace the whole cache, perhaps before the next sweep.
        if isLarge { reportTouches(&world) }
    }

    mutating func mergeAndPush(_ items: [Item], _ world: inout Surroundings) {
        for item in items where merge(item, &world) { merging.unsent.append(item) }
    }

    mutating func pushWrites(_ world: inout Surroundings) {
        guard merging.isFloorUnsent || !merging.unsent.isEmpty else { return }
        for node in placement.members + placement.learners where node != world.me {
            send(.merge(merging.unsent, floor: merging.floor, round: 0), to: node, &world)
        }
        (merging.unsent, merging.isFloorUnsent) = ([], false)
    }

    private func isNews(_ item: Item, isRemoval: Bool) -> Bool {
        guard item.stamp > merging.floor else { return false }
        if let entry = table[item.key] {
            return isRemoval ? item.stamp >= entry.stamp : item.stamp > entry.stamp
        }
        return merging.removal(of: item.key).map { item.stamp > $0 } ?? true
    }

    /// Returns whether the item was news.
    @discardableResult private mutating func merge(_ item: Item, _ world: inout Surroundings) -> Bool {
        world.clock = max(world.clock, item.stamp.time)
        guard isNews(item, isRemoval: item.value == nil) else { return false }
        if let old = table.set(item, now: world.now) { merging.toggle(old) }
        if item.value != nil {
            merging.toggle(item)
            (merging.removed[item.key], merging.removedEarlier[item.key]) = (nil, nil)
        } else {
            if merging.removed.count >= Limits.cacheTombstones {
                (merging.removedEarlier, merging.removed) = (merging.removed, [:])
            }
            merging.removed[item.key] = item.stamp
        }
        merging.changedAt = world.now
        world.invalidate(item.key, in: cache)
        return true
    }

    private mutating func raiseFloor(to floor: Stamp, _ world: inout Surroundings) {
        guard floor > merging.floor else { return }
        merging.floor = floor
        world.clock = max(world.clock, floor.time)
        for item in table.items.filter({ $0.stamp <= floor }) {
            table.set(item.withoutValue, now: world.now)
            merging.toggle(item)
        }
        world.invalidate(nil, in: cache)
    }

    // MARK: Rounds

    mutating func compareIfDue(_ world: inout Surroundings) {
        let round = merging.round
        guard isHeld(by: world.me), round.peer == 0 || world.isOverdue(sentAt: round.sentAt, to: round.peer)
        else { return }
        var peers = placement.learners.filter {
            placement.primary == world.me && !merging.supplied.contains($0)
        }
        if peers.isEmpty {
            let isBusy = world.now < merging.changedAt + Limits.cacheResendTime
            let pause = isBusy ? Limits.cacheBusyComparisonInterval : Limits.cacheSweepInterval
            guard merging.isHandingOver || world.now >= round.sentAt + pause else { return }
            peers = placement.members.filter { $0 != world.me }
        }
        if peers.isEmpty { return }
        merging.nextPeer += 1
        // Each node begins somewhere else in the list.
        let peer = peers[(merging.nextPeer + Int(world.me % UInt64(peers.count))) % peers.count]
        merging.round = MergingState.Round(number: round.number + 1, peer: peer, sentAt: world.now)
        send(.digest(merging.digest, floor: merging.floor, round: merging.round.number), to: peer, &world)
    }

    mutating func takeMerging(_ message: PeerMessage, from sender: NodeID, _ world: inout Surroundings) {
        guard placement.names(world.me) else { return continueRound(message.body, with: sender, &world) }
        switch message.body {
        case .merge(let items, let floor, let round):
            raiseFloor(to: floor, &world)
            for item in items { merge(item.received(sentAt: message.sentAt, now: world.now), &world) }
            if round != 0 { send(.merged(round: round), to: sender, &world) }
        case .digest(let digest, let floor, let round):
            raiseFloor(to: floor, &world)
            let isEqual = digest == merging.digest
            send(
                isEqual ? .wanted([], round: round) : .buckets(merging.digests, round: round), to: sender,
                &world)
        case .stamps(let live, let removed, let round):
            for item in removed where table[item.key] != nil { merge(item.withoutValue, &world) }
            let wanted = live.filter { isNews($0, isRemoval: false) }.map(\.key)
            send(.wanted(wanted, round: round), to: sender, &world)
        case .buckets, .wanted, .merged: continueRound(message.body, with: sender, &world)
        case .touch(let keys): for key in keys { table.use(key, now: world.now) }
        case .request, .reply, .revoke, .revoked, .append, .reached, .copy, .copied, .shrink: return
        }
    }

    private mutating func continueRound(
        _ body: PeerMessage.Body, with peer: NodeID, _ world: inout Surroundings
    ) {
        let number = merging.round.number
        guard peer == merging.round.peer else { return }
        if case .buckets(let digests, number) = body, digests.count == Limits.cacheBuckets {
            let differs = zip(digests, merging.digests).map { $0 != $1 }
            let live = table.items.filter { differs[$0.key.bucket] }.map(\.withoutValue)
            let removed = merging.removed.merging(merging.removedEarlier, uniquingKeysWith: max)
                .filter { differs[$0.key.bucket] }.sorted { $0.key < $1.key }
                .map { key, stamp in
                    var item = Item(key)
                    item.stamp = stamp
                    return item
                }
            merging.round.sentAt = world.now
            send(.stamps(live: live, removed: removed, round: number), to: peer, &world)
        } else if case .wanted(let wanted, number) = body {
            merging.round.owed = wanted[...]
            sendOwed(&world)
        } else if case .merged(number) = body {
            sendOwed(&world)
        }
    }

    /// Each step has a number of its own, so that a repeated answer does not stand for a lost one.
    private mutating func sendOwed(_ world: inout Surroundings) {
        var (items, bytes) = ([Item](), 0)
        while bytes < Limits.cacheCopyStepBytes, let key = merging.round.owed.popFirst() {
            guard let item = table[key] else { continue }
            items.append(item)
            bytes += item.bytes
        }
        let peer = merging.round.peer
        merging.round.number += 1
        merging.round.sentAt = world.now
        guard items.isEmpty else {
            return send(.merge(items, floor: merging.floor, round: merging.round.number), to: peer, &world)
        }
        merging.round.peer = 0
        if merging.isHandingOver {
            (table, merging, world.hasNews) = (EntryTable(), MergingState(), true)
        } else if placement.learners.contains(peer), !merging.supplied.contains(peer) {
            merging.supplied.append(peer)
            world.hasNews = true
        }
    }
}
