// One member of a cluster: SWIM (Das, Gupta and Motivala, 2002) with Lifeguard (Dadgar, Phillips and Currey,
// 2018).
//
// `Probes.swift` finds members that do not answer, and `Suspicions.swift` gives them time to object.
// `News.swift` spreads each change, and `Exchange.swift` repairs what the news has missed. Packets may be
// lost, late or out of order. The server has dropped those that are forged, repeated or for another member.

package import TaskModel

package enum GossipEvent: Sendable {
    case received(Packet, from: Endpoint)
    /// The addresses that the operator has named. They replace the earlier ones.
    case seedsResolved([Endpoint])
    /// This scheduler leads in that epoch, or no longer does (0).
    case epochChanged(UInt64)
    case leaveRequested
}

package enum GossipAction: Sendable {
    case send(Packet, to: Endpoint)
    /// Tell the users of the table that a member is new (`was` is nil), or has another state or profile.
    case report(MemberID, MemberState, was: MemberState?)
}

package struct GossipCounts: Sendable {
    /// Probes that have ended, and those of them without an answer.
    package var probes = 0
    package var failedProbes = 0
    package var refutations = 0
    package var exchanges = 0

    package init() {}
}

package struct Gossip: Sendable {
    package let id: MemberID
    package internal(set) var table: MemberTable
    package internal(set) var counts = GossipCounts()
    /// Lifeguard's local health multiplier: 1 while this member hears the others in time.
    package internal(set) var slowness = 1

    let policy: GossipPolicy
    let ownRow: Int
    var dice: SplitMix64
    var now: Instant
    var probing = Probing()
    var suspicions: [Suspicion] = []
    var rumours: [Rumour] = []
    var exchanging = Exchanging()
    private var roundAt: Instant

    /// - Parameter table: those that it knows from the start.
    package init(
        _ id: MemberID, _ profile: Profile, policy: GossipPolicy, knowing table: MemberTable = MemberTable(),
        seed: UInt64, now: Instant
    ) {
        var table = table
        ownRow = table.row(of: id) ?? table.add(Member(Claim(id, .alive, incarnation: 0), profile), now: now)
        (self.id, self.table, self.policy, self.now) = (id, table, policy, now)
        dice = SplitMix64(seed: mix(seed))
        // Members that start together should not act in step.
        let phase = Double(dice.below(1_000)) / 1_000
        roundAt = now + policy.round.scaled(phase)
        probing.nextAt = now + policy.period.scaled(phase)
        exchanging.knockAt = probing.nextAt
        exchanging.pause = policy.longestComparisonPause(among: table.liveCount)
        exchanging.compareAt = now + exchanging.pause.scaled(phase)
    }

    package var hasLeft: Bool { table.claim(ownRow).state == .left }

    /// When `decide` has to be called, even if nothing arrives.
    package var wakeUp: Instant {
        if hasLeft { return .distantFuture }
        let isQuiet = rumours.isEmpty && suspicions.isEmpty
        return min(min(probing.wakeUp, exchanging.wakeUp), isQuiet ? .distantFuture : roundAt)
    }

    package mutating func absorb(_ event: GossipEvent, now: Instant, into actions: inout [GossipAction]) {
        if hasLeft { return }
        self.now = now
        // Rounds keep their rhythm through quiet times.
        if rumours.isEmpty, suspicions.isEmpty { skipPastRounds() }
        switch event {
        case .received(let packet, let source):
            if packet.sender != id { receive(packet, from: source, &actions) }
        case .seedsResolved(let endpoints):
            let seeds = endpoints.filter { $0 != table.endpoint(ownRow) }
            if exchanging.seeds.isEmpty { exchanging.knockAt = now }
            exchanging.seeds = seeds
        case .epochChanged(let epoch):
            var profile = table.profile(ownRow)
            if profile.epoch == epoch { return }
            (profile.epoch, profile.revision) = (epoch, profile.revision + 1)
            table.set(profile, at: ownRow)
            spread(table.claim(ownRow), at: ownRow, withProfile: true)
            actions.append(.report(id, .alive, was: .alive))
        case .leaveRequested:
            // All transmissions at once, so that the process need not wait.
            table.set(Claim(id, .left, incarnation: table.claim(ownRow).incarnation), at: ownRow, now: now)
            for row in choose(policy.transmissions(among: table.liveCount)) { send(.news, to: row, &actions) }
        }
    }

    package mutating func decide(now: Instant, into actions: inout [GossipAction]) {
        if hasLeft { return }
        self.now = now
        if now >= probing.wakeUp { tendProbes(&actions) }
        if now >= exchanging.wakeUp { tendExchange(&actions) }
        guard now >= roundAt else { return }
        skipPastRounds()
        tendSuspicions(&actions)
        if table.liveCount == 1 { rumours.removeAll() }
        if rumours.isEmpty { return }
        for row in choose(GossipPolicy.fanout) where !rumours.isEmpty { send(.news, to: row, &actions) }
    }

    private mutating func skipPastRounds() {
        guard now >= roundAt else { return }
        roundAt = roundAt + policy.round * ((now - roundAt).nanoseconds / policy.round.nanoseconds + 1)
    }

    private mutating func receive(_ packet: Packet, from source: Endpoint, _ actions: inout [GossipAction]) {
        let peer = Peer(id: packet.sender, endpoint: source)
        switch packet.message {
        // A knock may be an old one that was meant for somebody else, so it changes nothing.
        case .knock: sendBare(.digest(table.digest, isReturn: false), to: peer, &actions)
        case .digest(let digest, let isReturn): compare(digest, of: peer, isReturn: isReturn, &actions)
        case .page(let row, let next): takePage(packet.members, row: row, next: next, from: peer, &actions)
        case .news: hear(packet, from: source, &actions)
        case .pull(let row):
            hear(packet, from: source, &actions)
            sendPage(from: row, to: peer, &actions)
        case .ping(let number):
            hear(packet, from: source, &actions)
            send(.ack(number: number), to: peer, &actions)
        case .ack(let number):
            hear(packet, from: source, &actions)
            acknowledged(number, &actions)
        case .pingRequest(let number, let target):
            hear(packet, from: source, &actions)
            relay(number, to: target, for: peer, &actions)
        case .nack(let number):
            hear(packet, from: source, &actions)
            if number == probing.number { probing.missingNacks -= 1 }
        }
    }

    /// The rows of up to `count` different live members other than this one.
    mutating func choose(_ count: Int, except other: Int? = nil) -> [Int] {
        var chosen: [Int] = []
        if table.liveCount <= count + 2 {
            chosen = table.live.filter { $0 != ownRow && $0 != other }
            while chosen.count > count { chosen.remove(at: dice.below(chosen.count)) }
            return chosen
        }
        chosen.reserveCapacity(count)
        while chosen.count < count {
            let row = table.live[dice.below(table.liveCount)]
            if row != ownRow, row != other, !chosen.contains(row) { chosen.append(row) }
        }
        return chosen
    }
}

/// The other end of a packet, which need not be in the table.
struct Peer {
    let id: MemberID
    let endpoint: Endpoint
}
