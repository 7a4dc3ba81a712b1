// The full exchange. A member knocks at an address and gets a digest. If that differs from its own, it pulls
// the other's table page by page, and then offers its own digest, so that the other can do the same.
//
// It knocks at its seeds, which is how it joins; at live members, to repair missed news; and at those that
// have died, which ends a partition. Some of their addresses are kept for ever, so a partition may have any
// length.

import TaskModel

struct Exchanging {
    struct Pull {
        let peer: Peer
        let isReturn: Bool
        /// What a newcomer learns is news to nobody else.
        let spreads: Bool
    }

    /// A page is asked for so often before the exchange is given up.
    static let triesMax = 8
    static let periodsBetweenKnocks: Int64 = 3
    /// All members together knock at one silent address about so often in that time.
    static let knocksPerEndpoint = 4

    var seeds: [Endpoint] = []
    var lost: [Endpoint] = []
    var knockAt = Instant.origin
    /// The next comparison with a live member. The pause is short after joining, and then doubles.
    var compareAt = Instant.origin
    var pause = Interval.zero
    var pull: Pull?
    var row: UInt32 = 0
    var tries = 0
    var retryAt = Instant.distantFuture

    var wakeUp: Instant { min(knockAt, retryAt) }

    mutating func endPull() { (pull, row, tries, retryAt) = (nil, 0, 0, .distantFuture) }
}

extension Gossip {
    mutating func tendExchange(_ actions: inout [GossipAction]) {
        if now >= exchanging.retryAt { askForPage(&actions) }
        guard now >= exchanging.knockAt else { return }
        let isAlone = table.liveCount == 1
        exchanging.knockAt = now + policy.period * (isAlone ? 1 : Exchanging.periodsBetweenKnocks)
        forgetOldMembers()
        // Most machines of a long list may be switched off.
        knock(atUpTo: isAlone ? 32 : 1, of: exchanging.seeds, &actions)
        knock(atUpTo: 1, of: table.gone.filter(mayReturn).map(table.endpoint), &actions)
        knock(atUpTo: 1, of: exchanging.lost, &actions)
        if now >= exchanging.compareAt, let row = choose(1).first {
            sendBare(.knock, to: Peer(id: 0, endpoint: table.endpoint(row)), &actions)
        }
    }

    private mutating func knock(atUpTo count: Int, of endpoints: [Endpoint], _ actions: inout [GossipAction])
    {
        guard dice.below(table.liveCount) < Exchanging.knocksPerEndpoint * endpoints.count else { return }
        let first = dice.below(endpoints.count)
        for place in first..<first + min(count, endpoints.count) {
            sendBare(.knock, to: Peer(id: 0, endpoint: endpoints[place % endpoints.count]), &actions)
        }
    }

    /// A scheduler that is restarted has its old address, and often no seed.
    private func mayReturn(_ row: Int) -> Bool {
        table.claim(row).state == .dead || table.profile(row).role == .scheduler
    }

    private mutating func forgetOldMembers() {
        while let row = table.gone.first,
            table.gone.count > Limits.goneMembersMax || now >= table.since(row) + Limits.goneMemberKept
        {
            if mayReturn(row), !exchanging.lost.contains(table.endpoint(row)) {
                if exchanging.lost.count == Limits.lostEndpointsMax {
                    // By chance, so that the members keep different ones.
                    exchanging.lost.remove(at: dice.below(Limits.lostEndpointsMax))
                }
                exchanging.lost.append(table.endpoint(row))
            }
            rumours.removeAll { $0.row == row }
            table.forgetOldestGone()
        }
    }

    mutating func compare(_ digest: UInt64, of peer: Peer, isReturn: Bool, _ actions: inout [GossipAction]) {
        let isStranger = table.row(of: peer.id).map { table.claim($0).state.isGone } ?? true
        if !isStranger { exchanging.lost.removeAll { $0 == peer.endpoint } }
        guard exchanging.pull == nil, isStranger || isReturn || now >= exchanging.compareAt else { return }
        if !isReturn {
            let longest = policy.longestComparisonPause(among: table.liveCount)
            exchanging.pause = isStranger ? policy.period * 2 : min(exchanging.pause * 2, longest)
            exchanging.compareAt = now + exchanging.pause
        }
        guard digest != table.digest else { return }
        exchanging.pull = Exchanging.Pull(peer: peer, isReturn: isReturn, spreads: table.liveCount > 1)
        askForPage(&actions)
    }

    private mutating func askForPage(_ actions: inout [GossipAction]) {
        guard let peer = exchanging.pull?.peer, exchanging.tries < Exchanging.triesMax else {
            exchanging.compareAt = now
            return exchanging.endPull()
        }
        exchanging.tries += 1
        exchanging.retryAt = now + policy.round
        var packet = Packet(.pull(row: exchanging.row), from: id, to: peer.id)
        if exchanging.row == 0 { packet.members = [table.member(ownRow)] }
        actions.append(.send(packet, to: peer.endpoint))
    }

    func sendPage(from first: UInt32, to peer: Peer, _ actions: inout [GossipAction]) {
        var (members, row, room) = ([Member](), Int(first), Limits.gossipPacketBytesMax - Packet.emptyBytes)
        while row < table.rowCount {
            if table.isUsed(row) {
                let member = table.member(row)
                room -= member.bytes
                if room < 0 { break }
                members.append(member)
            }
            row += 1
        }
        var packet = Packet(.page(row: first, next: room < 0 ? UInt32(row) : 0), from: id, to: peer.id)
        packet.members = members
        actions.append(.send(packet, to: peer.endpoint))
    }

    mutating func takePage(
        _ members: [Member], row: UInt32, next: UInt32, from peer: Peer, _ actions: inout [GossipAction]
    ) {
        guard let pull = exchanging.pull, pull.peer.id == peer.id, row == exchanging.row else { return }
        for member in members {
            let known = table.row(of: member.claim.member)
            // After a partition each side takes the other for dead, so the accused must get time to object.
            if let known, member.claim.state == .dead, !table.claim(known).state.isGone {
                merge(member.claim.asSuspicion, &actions)
                continue
            }
            merge(member, from: peer.endpoint, spreads: pull.spreads, &actions)
            if let known, member.claim.state == .alive, table.claim(known).state == .dead {
                send(.ping(number: probing.newNumber()), to: known, &actions)
            }
        }
        if next > row {
            (exchanging.row, exchanging.tries) = (next, 0)
            return askForPage(&actions)
        }
        exchanging.endPull()
        counts.exchanges += 1
        // The peer spreads it too, but may have known hardly anybody.
        if !pull.spreads { spread(table.claim(ownRow), at: ownRow, withProfile: true) }
        if !pull.isReturn { sendBare(.digest(table.digest, isReturn: true), to: peer, &actions) }
    }
}
