// How a primary gets its log to backups and learners. In each epoch, it first learns where a follower is.
// If the log still reaches back there, the rest follows. Otherwise the follower gets a copy of all entries.

import TaskModel

struct Follower {
    enum Phase { case asked, copying, following }

    let node: NodeID
    var phase = Phase.asked
    /// Whether a write waits for it.
    var counts = false
    /// It has the log up to here.
    var reached: UInt64 = 0
    var sent: UInt64 = 0
    var toldCommitted: UInt64 = 0
    /// When it last made progress, or was reminded.
    var since = Instant.origin
    /// While it is copying: the state at `sent`, and how many of the entries it has.
    var entries: [Item] = []
    var receipts: [WriteReceipt] = []
    var copied = 0
}

extension Replica {
    mutating func followPlacement(_ world: inout Surroundings) {
        let before = primary.followers
        primary.followers = (placement.members.dropFirst() + placement.learners).map { node in
            var follower = Follower(node: node)
            follower.counts = placement.members.contains(node)
            // A learner may have been left out of a map in between, and have dropped its entries.
            if follower.counts { follower.reached = before.first { $0.node == node }?.reached ?? 0 }
            return follower
        }
        for index in primary.followers.indices { remind(index, &world) }
    }

    func hasCaughtUp(_ node: NodeID) -> Bool {
        primary.followers.contains {
            $0.node == node && $0.counts && $0.reached >= max(log.committed, primary.termStart)
        }
    }

    mutating func takeAsPrimary(_ body: PeerMessage.Body, from sender: NodeID, _ world: inout Surroundings) {
        guard let index = primary.followers.firstIndex(where: { $0.node == sender }) else { return }
        if case .reached(let position) = body {
            note(position, ofFollower: index, &world)
        } else if case .copied(let position, let count) = body {
            guard primary.followers[index].phase == .copying, position == primary.followers[index].sent,
                count > primary.followers[index].copied, count < primary.followers[index].entries.count
            else { return }
            primary.followers[index].copied = count
            remind(index, &world)
        } else if case .shrink(let bytes) = body, mayEvict(world) {
            shrink(by: table.bytes - bytes, &world)
        } else if case .touch(let touched) = body {
            for key in touched { table.use(key, now: world.now) }
        }
    }

    private mutating func note(_ position: UInt64, ofFollower index: Int, _ world: inout Surroundings) {
        var follower = primary.followers[index]
        switch follower.phase {
        case .asked:
            guard position == log.position || primary.writes.contains(where: { $0.after == position }) else {
                return beginCopy(index, &world)
            }
            (follower.phase, follower.sent) = (.following, position)
        case .copying:
            guard position == follower.sent else { return }
            (follower.phase, follower.entries, follower.receipts) = (.following, [], [])
        case .following:
            guard position > follower.reached, position <= log.position else { return }
        }
        (follower.reached, follower.counts, follower.since) = (
            max(follower.reached, position), true, world.now
        )
        primary.followers[index] = follower
        if placement.learners.contains(follower.node) { world.hasNews = true }
    }

    private mutating func beginCopy(_ index: Int, _ world: inout Surroundings) {
        primary.followers[index].phase = .copying
        primary.followers[index].sent = log.position
        primary.followers[index].entries = table.oldest(bytes: .max)
        primary.followers[index].receipts = log.receipts.map(\.value.receipt)
        remind(index, &world)
    }

    /// Sends what the follower needs next, also if that was sent before.
    private mutating func remind(_ index: Int, _ world: inout Surroundings) {
        primary.followers[index].since = world.now
        let follower = primary.followers[index]
        switch follower.phase {
        case .asked:
            send(.append([], committed: 0, wantsPosition: true), to: follower.node, &world)
        case .copying:
            var step = CopyStep(
                position: follower.sent, offset: follower.copied, total: follower.entries.count)
            step.items = Array(follower.entries[follower.copied...].prefix(bytes: Limits.cacheCopyStepBytes))
            if step.offset + step.items.count == step.total { step.receipts = follower.receipts }
            send(.copy(step), to: follower.node, &world)
        case .following:
            primary.followers[index].sent = follower.reached
        }
    }

    mutating func resendOverdue(_ world: inout Surroundings) {
        for (index, follower) in primary.followers.enumerated()
        where follower.phase != .following || follower.reached < log.position {
            if world.isOverdue(sentAt: follower.since, to: follower.node) { remind(index, &world) }
        }
    }

    /// Commits what everybody has, and sends the followers what is new.
    mutating func replicate(_ world: inout Surroundings) {
        commit(&world)
        // Only the backups of these levels answer reads.
        let committed = settings.consistency == .strong ? 0 : log.committed
        for index in primary.followers.indices where primary.followers[index].phase == .following {
            let follower = primary.followers[index]
            guard follower.sent < log.position || follower.toldCommitted < committed else { continue }
            let writes = primary.writes.drop { $0.position <= follower.sent }
            send(
                .append(Array(writes), committed: committed, wantsPosition: false), to: follower.node, &world)
            if follower.sent == follower.reached { primary.followers[index].since = world.now }
            primary.followers[index].sent = log.position
            primary.followers[index].toldCommitted = committed
        }
    }

    private mutating func commit(_ world: inout Surroundings) {
        var (committed, needed) = (log.position, UInt64.max)
        for follower in primary.followers {
            if follower.counts { committed = min(committed, follower.reached) }
            if follower.phase == .copying { needed = min(needed, follower.sent) }
            if follower.phase == .following { needed = min(needed, follower.reached) }
        }
        let now = world.now
        primary.revocations.removeAll { $0.until <= now }
        if let first = primary.revocations.first { committed = min(committed, first.position - 1) }
        // Below the start of the term, a follower may have another history than this primary.
        if committed > log.committed, committed >= primary.termStart {
            log.committed = committed
            releaseReplies(&world)
            if placement.successor != 0 { world.hasNews = true }
        }
        let unneeded = min(needed, log.committed)
        guard let first = primary.writes.first, first.position <= unneeded else { return }
        // A slice would keep the values of the dropped writes alive.
        primary.writes = Array(primary.writes.drop { $0.position <= unneeded })
    }
}

extension ArraySlice<Item> {
    /// The first items, until they have so many bytes.
    func prefix(bytes: Int) -> ArraySlice<Item> {
        var total = 0
        return prefix { item in
            defer { total += item.bytes }
            return total < bytes
        }
    }
}
