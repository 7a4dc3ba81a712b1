// A backup or a learner of an ordered shard. It applies the primary's log. In a sequential or a weak cache, a
// member also answers the reads of its own node's clients, unless their keys have unconfirmed writes (as in
// CRAQ, Terrace and Freedman, 2009).

import TaskModel

struct BackupState {
    /// A copy replaces the entries only when it is whole, because this replica may become the primary before.
    var copy = EntryTable()
    var copyPosition: UInt64 = 0
    var touched: Set<CacheKey> = []
}

extension Replica {
    mutating func takeAsBackup(_ message: PeerMessage, from sender: NodeID, _ world: inout Surroundings) {
        if case .append(let writes, let committed, let wantsPosition) = message.body {
            for var write in writes where write.after == log.position {
                write.items = write.items.map { $0.received(sentAt: message.sentAt, now: world.now) }
                apply(write, &world)
            }
            // The primary says what is committed only to a follower whose history is its own.
            log.committed = max(log.committed, min(committed, log.position))
            if wantsPosition || !writes.isEmpty { send(.reached(position: log.position), to: sender, &world) }
        } else if case .copy(let step) = message.body {
            take(step, sentAt: message.sentAt, &world)
            let isWhole = log.position >= step.position
            let progress = PeerMessage.Body.copied(position: backup.copyPosition, count: backup.copy.count)
            send(isWhole ? .reached(position: log.position) : progress, to: sender, &world)
        }
    }

    private mutating func take(_ step: CopyStep, sentAt: Instant, _ world: inout Surroundings) {
        guard step.position > log.position, step.position >= backup.copyPosition else { return }
        if step.position > backup.copyPosition {
            (backup.copy, backup.copyPosition) = (EntryTable(), step.position)
        }
        guard step.offset == backup.copy.count else { return }
        for item in step.items {
            backup.copy.set(item.received(sentAt: sentAt, now: world.now), now: world.now)
        }
        guard backup.copy.count == step.total else { return }
        (table, backup) = (backup.copy, BackupState())
        (log.position, log.lastRemoval, log.receipts) = (step.position, step.position, [:])
        log.passedLeases = FillLeases()
        for receipt in step.receipts { log.receipts[receipt.client] = (receipt, world.now) }
    }

    /// Answers a read without the primary; nil if the level does not allow that now.
    mutating func readAsMember(_ request: CacheRequest, _ world: Surroundings) -> CacheReply? {
        let verb = request.verb
        guard verb == .get || verb == .contains || verb == .timeLeft, !request.isFresh, !isServing(world),
            placement.members.contains(world.me), expired(among: request, now: world.now).isEmpty
        else { return nil }
        let time: Interval
        switch settings.consistency {
        case .strong, .eventual: return nil
        case .sequential:
            guard log.committed >= request.seen else { return nil }
            time = Limits.cacheNearCopyTime
        case .weak:
            // No write is confirmed without a member, and this node was one after that time.
            guard let grantedAt = world.grantedAt else { return nil }
            time = grantedAt + settings.staleness.safePart - world.now
            guard time > .zero else { return nil }
        }
        var (reply, since) = read(request, now: world.now)
        guard since <= log.committed else { return nil }
        reply.seen = log.committed
        allowCopy(for: time, request, &reply, now: world.now)
        for item in reply.items where backup.touched.count < Limits.cacheTouchesMax {
            backup.touched.insert(item.key)
        }
        return reply
    }

    mutating func reportTouches(_ world: inout Surroundings) {
        if backup.touched.isEmpty { return }
        let keys = backup.touched.sorted()
        for node in isOrdered ? [placement.primary] : placement.members.filter({ $0 != world.me }) {
            send(.touch(keys), to: node, &world)
        }
        backup.touched = []
    }
}
