// The primary of an ordered shard, as in PacificA (Lin et al., 2008). It applies a write at once, and holds
// every reply that shows the write until all members have it, and all near copies of the old value are gone.
// It answers only under its lease, so there is no newer primary at that moment.

import TaskModel

/// What every replica of an ordered shard knows of the log.
struct LogState {
    /// The last write that was applied, and the last one of which it is known that all members have it.
    var position: UInt64 = 0
    var committed: UInt64 = 0
    /// No key has been removed after this position.
    var lastRemoval: UInt64 = 0
    var receipts: [UInt64: (receipt: WriteReceipt, at: Instant)] = [:]
    /// The leases that the last write has passed on. Any later write may have revoked some.
    var passedLeases = FillLeases()

    mutating func dropOldReceipts(now: Instant) {
        let age = Limits.cacheTimeoutMax * 2
        guard receipts.contains(where: { $0.value.at + age < now }) else { return }
        receipts = receipts.filter { $0.value.at + age >= now }
    }
}

struct PrimaryState {
    /// A gateway whose clients may have near copies until this time.
    struct Reader {
        let node: NodeID
        let until: Instant
    }

    /// The write at this position waits for a gateway, or for the end of its lease.
    struct Revocation {
        let node: NodeID
        let position: UInt64
        let until: Instant
    }

    /// The first position of this term. The entries of earlier terms count as confirmed when it is.
    var termStart: UInt64 = 0
    /// The writes that some follower may lack.
    var writes: [LoggedWrite] = []
    var followers: [Follower] = []
    var heldReplies: [(position: UInt64, asker: Asker, reply: CacheReply)] = []
    var readers: [CacheKey: [Reader]] = [:]
    var revocations: [Revocation] = []
    var leases = FillLeases()

    mutating func dropEndedLeases(now: Instant) {
        if readers.isEmpty { return }
        readers = readers.filter { $0.value.contains { $0.until > now } }
    }
}

extension Replica {
    /// A position has the term in its high bits, so no two primaries ever use the same one.
    private static let termShift: UInt64 = 40

    mutating func lead(isNewTerm: Bool, _ world: inout Surroundings) {
        if isNewTerm {
            primary.leases = log.passedLeases
            primary.termStart = placement.term << Self.termShift
            append(LoggedWrite(after: log.position, position: primary.termStart), &world)
        }
        followPlacement(&world)
        guard placement.successor != 0 else { return }
        write(primary.leases.passedOn, &world)
        // The successor will not know who has near copies.
        revoke(nil, &world)
        world.invalidate(nil, in: cache)
    }

    func isServing(_ world: Surroundings) -> Bool {
        placement.primary == world.me && placement.successor == 0 && world.now < world.leaseEnd
    }

    mutating func serve(_ request: CacheRequest, term: UInt64, _ asker: Asker, _ world: inout Surroundings) {
        guard isServing(world), term == placement.term else {
            return send(.reply(ticket: asker.ticket, CacheReply(.moved)), to: asker.node, &world)
        }
        prepare(for: request, &world)
        if request.verb.writes { return change(request, asker, &world) }
        var (reply, since) = read(request, now: world.now)
        addLeases(for: request, to: &reply)
        since = max(since, primary.termStart)
        reply.seen = max(since, log.committed)
        if settings.consistency == .strong {
            lend(request, &reply, to: asker.node, world)
        } else {
            let time = settings.consistency == .weak ? settings.staleness : Limits.cacheNearCopyTime
            allowCopy(for: time, request, &reply, now: world.now)
        }
        answer(asker, reply, after: since, &world)
    }

    /// Grants a read lease. It ends before the primary's own, so the next primary need not know of it.
    private mutating func lend(
        _ request: CacheRequest, _ reply: inout CacheReply, to node: NodeID, _ world: Surroundings
    ) {
        let time = min(Limits.cacheReadLease, world.leaseEnd - world.now)
        allowCopy(for: time, request, &reply, now: world.now)
        // The copies of this node's own clients end with each write.
        guard reply.lease > .zero, node != world.me else { return }
        let key = request.items[0].key
        let others = (primary.readers[key] ?? []).filter { $0.node != node && $0.until > world.now }
        primary.readers[key] = others + [PrimaryState.Reader(node: node, until: world.now + time)]
    }

    private mutating func answer(
        _ asker: Asker, _ reply: CacheReply, after position: UInt64, _ world: inout Surroundings
    ) {
        guard position > log.committed else {
            return send(.reply(ticket: asker.ticket, reply), to: asker.node, &world)
        }
        primary.heldReplies.removeAll { $0.asker.node == asker.node && $0.asker.ticket == asker.ticket }
        primary.heldReplies.append((position, asker, reply))
    }

    mutating func releaseReplies(_ world: inout Surroundings) {
        let committed = log.committed
        for held in primary.heldReplies where held.position <= committed {
            send(.reply(ticket: held.asker.ticket, held.reply), to: held.asker.node, &world)
        }
        primary.heldReplies.removeAll { $0.position <= committed }
    }

    // MARK: Writes

    /// A request that changes nothing is logged too, because a late copy of it might.
    private mutating func change(_ request: CacheRequest, _ asker: Asker, _ world: inout Surroundings) {
        var receipt = WriteReceipt(
            client: request.client, sequence: request.sequence, status: .done, number: 0)
        if let last = log.receipts[request.client]?.receipt, last.sequence >= request.sequence {
            guard last.sequence == request.sequence else { return }
            receipt = last
        } else {
            let items = effect(of: request, &receipt, now: world.now)
            revokeLeases(for: request, written: items)
            write(items, clears: request.verb == .clear, receipt: receipt, &world)
        }
        let reply = CacheReply(receipt.status, number: receipt.number, seen: log.position)
        answer(asker, reply, after: log.position, &world)
    }

    private func effect(of request: CacheRequest, _ receipt: inout WriteReceipt, now: Instant) -> [Item] {
        if request.isRepeat, request.since < placement.origin {
            receipt.status = .uncertain
            return request.verb == .put || request.verb == .delete ? request.items.map(\.withoutValue) : []
        }
        var items = request.items
        for index in items.indices { items[index].expiry = request.expiry(now: now) }
        switch request.verb {
        case .put: return items
        case .delete:
            items = Set(items.map(\.key)).filter { table[$0] != nil }.sorted().map { Item($0) }
            receipt.number = Int64(items.count)
            return items
        case .swap:
            guard hasVersion(request.number, items[0].key) else { return [] }
            receipt.number = 1
            return items
        case .increment:
            let old = table[items[0].key]
            guard let number = old == nil ? 0 : old?.value?.integer else {
                receipt.status = .notInteger
                return []
            }
            let (sum, overflows) = number.addingReportingOverflow(request.number)
            (receipt.status, receipt.number) = overflows ? (.overflow, number) : (.done, sum)
            (items[0].value, items[0].expiry) = (CacheValue(integer: sum), old?.expiry ?? items[0].expiry)
            return overflows ? [] : items
        case .clear, .get, .contains, .list, .count, .timeLeft, .renew: return []
        }
    }

    mutating func write(
        _ items: [Item], clears: Bool = false, receipt: WriteReceipt? = nil, _ world: inout Surroundings
    ) {
        var write = LoggedWrite(after: log.position, position: log.position + 1)
        (write.items, write.clears, write.receipt) = (items, clears, receipt)
        for index in items.indices { write.items[index].stamp.time = write.position }
        append(write, &world)
        if !primary.readers.isEmpty { revoke(clears ? nil : items.map(\.key), &world) }
    }

    private mutating func append(_ write: LoggedWrite, _ world: inout Surroundings) {
        apply(write, &world)
        primary.writes.append(write)
    }

    /// The same on every replica. The expiry of the items is by this node's clock.
    mutating func apply(_ write: LoggedWrite, _ world: inout Surroundings) {
        log.position = write.position
        log.passedLeases = FillLeases(passedOnIn: write)
        if write.clears {
            (table, log.lastRemoval) = (EntryTable(), write.position)
            world.invalidate(nil, in: cache)
        }
        for item in write.items {
            table.set(item, now: world.now)
            if item.value == nil { log.lastRemoval = write.position }
            world.invalidate(item.key, in: cache)
        }
        if let receipt = write.receipt { log.receipts[receipt.client] = (receipt, world.now) }
    }

    // MARK: Near copies

    /// Lets the last write wait until these keys have no near copies; all keys for nil.
    private mutating func revoke(_ keys: [CacheKey]?, _ world: inout Surroundings) {
        var lent: [NodeID: (revoked: [CacheKey], until: Instant)] = [:]
        for key in keys ?? primary.readers.map(\.key) {
            for reader in primary.readers.removeValue(forKey: key) ?? [] where reader.until > world.now {
                var copies = lent.removeValue(forKey: reader.node) ?? ([], .origin)
                copies.revoked.append(key)
                lent[reader.node] = (copies.revoked, max(copies.until, reader.until))
            }
        }
        for (node, copies) in lent.sorted(by: { $0.key < $1.key }) {
            primary.revocations.append(.init(node: node, position: log.position, until: copies.until))
            send(.revoke(keys == nil ? [] : copies.revoked, position: log.position), to: node, &world)
        }
    }
}
