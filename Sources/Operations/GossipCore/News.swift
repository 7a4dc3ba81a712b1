// Whatever changes a member's table becomes a rumour, which rides on its next few packets. If not all
// rumours fit, those go first that were sent least often.

import TaskModel

struct Rumour {
    let claim: Claim
    let row: Int
    let hasProfile: Bool
    var sent = 0
}

extension Gossip {
    mutating func hear(_ packet: Packet, from source: Endpoint, _ actions: inout [GossipAction]) {
        for member in packet.members { merge(member, from: source, &actions) }
        for claim in packet.claims { merge(claim, &actions) }
    }

    mutating func merge(
        _ member: Member, from source: Endpoint, spreads: Bool = true, _ actions: inout [GossipAction]
    ) {
        var (claim, profile) = (member.claim, member.profile)
        profile.endpoint = profile.endpoint.seen(from: source)
        if let row = table.row(of: claim.member) {
            if row != ownRow, profile.revision > table.profile(row).revision {
                table.set(profile, at: row)
                claim = table.claim(row)
                spread(claim, at: row, withProfile: true)
                actions.append(.report(claim.member, claim.state, was: claim.state))
            }
        } else if !claim.state.isGone, table.liveCount < Limits.membersMax {
            // Those that are gone are not added, or members would remind each other of them for ever.
            claim = Claim(claim.member, .alive, incarnation: claim.incarnation)
            let row = table.add(Member(claim, profile), now: now)
            if spreads { spread(claim, at: row, withProfile: true) }
            actions.append(.report(claim.member, .alive, was: nil))
        }
        merge(member.claim, &actions)
    }

    mutating func merge(_ claim: Claim, _ actions: inout [GossipAction]) {
        guard let row = table.row(of: claim.member) else { return }
        let known = table.claim(row)
        if !claim.overrides(known) {
            guard claim.state == .suspected, claim.incarnation == known.incarnation,
                claim.accuser != known.accuser, confirmSuspicion(of: row, by: claim.accuser)
            else { return }
            rumours.append(Rumour(claim: claim, row: row, hasProfile: false))
        } else if row == ownRow {
            refute(claim)
        } else if claim.state == .dead, !known.state.isGone, policy.verifiesDeaths {
            merge(claim.asSuspicion, &actions)
            shortenSuspicion(of: row, confirmations: GossipPolicy.confirmations)
        } else {
            accept(claim, at: row, &actions)
        }
    }

    mutating func accept(_ claim: Claim, at row: Int, _ actions: inout [GossipAction]) {
        let was = table.claim(row).state
        table.set(claim, at: row, now: now)
        if was == .suspected { suspicions.removeAll { $0.row == row } }
        if claim.state == .suspected { beginSuspicion(of: row, by: claim.accuser) }
        // Those who joined while it was gone have never heard of it.
        spread(claim, at: row, withProfile: was.isGone && !claim.state.isGone)
        if was != claim.state { actions.append(.report(claim.member, claim.state, was: was)) }
    }

    private mutating func refute(_ claim: Claim) {
        guard claim.state != .left, claim.incarnation < .max else { return }
        let answer = Claim(id, .alive, incarnation: claim.incarnation + 1)
        table.set(answer, at: ownRow, now: now)
        spread(answer, at: ownRow, withProfile: false)
        counts.refutations += 1
        changeSlowness(by: 1)
    }

    /// Replaces the rumours about the same member.
    mutating func spread(_ claim: Claim, at row: Int, withProfile: Bool) {
        let hasProfile = withProfile || rumours.contains { $0.row == row && $0.hasProfile }
        rumours.removeAll { $0.row == row }
        rumours.append(Rumour(claim: claim, row: row, hasProfile: hasProfile))
    }

    mutating func send(_ message: Message, to row: Int, _ actions: inout [GossipAction]) {
        send(message, to: Peer(id: table.claim(row).member, endpoint: table.endpoint(row)), &actions)
    }

    mutating func send(_ message: Message, to peer: Peer, _ actions: inout [GossipAction]) {
        var packet = Packet(message, from: id, to: peer.id)
        packet.claims.reserveCapacity(2 + min(rumours.count, 64))
        packet.claims.append(table.claim(ownRow))
        // The accused hears of it first, however old the rumour is.
        if let row = table.row(of: peer.id) {
            let claim = table.claim(row)
            if claim.state == .dead || (claim.state == .suspected && policy.usesLifeguard) {
                packet.claims.append(claim)
            }
        }
        if !rumours.isEmpty { addRumours(to: &packet) }
        actions.append(.send(packet, to: peer.endpoint))
    }

    func sendBare(_ message: Message, to peer: Peer, _ actions: inout [GossipAction]) {
        actions.append(.send(Packet(message, from: id, to: peer.id), to: peer.endpoint))
    }

    /// The rumours are kept in order, with those at the end that were sent least often.
    private mutating func addRumours(to packet: inout Packet) {
        var room = Limits.gossipPacketBytesMax - packet.bytes
        for index in rumours.indices.reversed() {
            let rumour = rumours[index]
            if rumour.hasProfile {
                let member = Member(rumour.claim, table.profile(rumour.row))
                room -= member.bytes
                if room < 0 { break }
                packet.members.append(member)
            } else {
                room -= rumour.claim.bytes
                if room < 0 { break }
                packet.claims.append(rumour.claim)
            }
            rumours[index].sent += 1
        }
        if room < 0 { rumours.sort { $0.sent > $1.sent } }
        let enough = policy.transmissions(among: table.liveCount)
        rumours.removeFirst(rumours.firstIndex { $0.sent < enough } ?? rumours.count)
    }
}

extension Claim {
    var asSuspicion: Claim { Claim(member, .suspected, incarnation: incarnation) }
}
