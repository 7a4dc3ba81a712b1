// In each period a member pings one other. After half a period without an answer it asks some helpers to
// ping it too, and at the end of the period it suspects it.
//
// If even the helpers are silent, the fault is probably the prober's own. It then takes longer for each
// probe, and so accuses fewer healthy members.

import TaskModel

struct Probing {
    struct Relay {
        let number: UInt32
        let prober: Peer
        let proberNumber: UInt32
        var nackAt: Instant
        let endAt: Instant
    }

    /// What was known of the target when it was pinged; nil after its answer.
    var target: Claim?
    var number: UInt32 = 0
    var missingNacks = 0
    var helpAt = Instant.distantFuture
    var nextAt = Instant.origin
    var relays: [Relay] = []
    private var lastNumber: UInt32 = 0
    private var walk = (place: 0, step: 0, left: 0, count: 0)

    var wakeUp: Instant { relays.reduce(min(helpAt, nextAt)) { min($0, $1.nackAt) } }

    mutating func newNumber() -> UInt32 {
        lastNumber &+= 1
        return lastNumber
    }

    /// Visits each place once before any is repeated, which bounds the time until a death is noticed. A
    /// random step without a divisor in common with the count does that without a shuffled list.
    mutating func nextPlace(of count: Int, _ dice: inout SplitMix64) -> Int {
        while walk.left == 0 || walk.count != count {
            let step = 1 + dice.below(count)
            var (divisor, rest) = (count, step)
            while rest != 0 { (divisor, rest) = (rest, divisor % rest) }
            if divisor == 1 { walk = (dice.below(count), step, count, count) }
        }
        (walk.place, walk.left) = ((walk.place + walk.step) % count, walk.left - 1)
        return walk.place
    }
}

extension Gossip {
    mutating func tendProbes(_ actions: inout [GossipAction]) {
        for index in probing.relays.indices where now >= probing.relays[index].nackAt {
            probing.relays[index].nackAt = .distantFuture
            let relay = probing.relays[index]
            send(.nack(number: relay.proberNumber), to: relay.prober, &actions)
        }
        probing.relays.removeAll { [now] in now >= $0.endAt }
        if now >= probing.helpAt { askHelpers(&actions) }
        guard now >= probing.nextAt else { return }
        if let target = probing.target.take() {
            counts.probes += 1
            counts.failedProbes += 1
            changeSlowness(by: max(0, probing.missingNacks))
            merge(Claim(target.member, .suspected, incarnation: target.incarnation, accuser: id), &actions)
        }
        beginProbe(&actions)
    }

    private mutating func beginProbe(_ actions: inout [GossipAction]) {
        if table.liveCount == 1 { slowness = 1 }
        probing.nextAt = now + policy.period * Int64(slowness)
        guard table.liveCount > 1 else { return }
        var row = ownRow
        while row == ownRow { row = table.live[probing.nextPlace(of: table.liveCount, &dice)] }
        probing.target = table.claim(row)
        probing.number = probing.newNumber()
        probing.helpAt = now + policy.pingTimeout * Int64(slowness)
        send(.ping(number: probing.number), to: row, &actions)
    }

    private mutating func askHelpers(_ actions: inout [GossipAction]) {
        // If this process was paused, the helpers still get their time.
        probing.nextAt = now + (probing.nextAt - probing.helpAt)
        probing.helpAt = .distantFuture
        guard let target = probing.target?.member else { return }
        let helpers = choose(policy.helpers, except: table.row(of: target))
        probing.missingNacks = max(1, helpers.count)
        for row in helpers { send(.pingRequest(number: probing.number, target: target), to: row, &actions) }
    }

    mutating func relay(
        _ number: UInt32, to target: MemberID, for prober: Peer, _ actions: inout [GossipAction]
    ) {
        guard let row = table.row(of: target), probing.relays.count < Limits.relayedPingsMax else {
            return send(.nack(number: number), to: prober, &actions)
        }
        let relay = Probing.Relay(
            number: probing.newNumber(), prober: prober, proberNumber: number,
            nackAt: policy.usesLifeguard ? now + policy.pingTimeout.scaled(0.8) : .distantFuture,
            endAt: now + policy.pingTimeout * Int64(GossipPolicy.slownessMax))
        probing.relays.append(relay)
        send(.ping(number: relay.number), to: row, &actions)
    }

    mutating func acknowledged(_ number: UInt32, _ actions: inout [GossipAction]) {
        if number == probing.number, probing.target.take() != nil {
            probing.helpAt = .distantFuture
            counts.probes += 1
            changeSlowness(by: -1)
        } else if let index = probing.relays.firstIndex(where: { $0.number == number }) {
            let relay = probing.relays.remove(at: index)
            send(.ack(number: relay.proberNumber), to: relay.prober, &actions)
        }
    }

    mutating func changeSlowness(by change: Int) {
        if policy.usesLifeguard { slowness = min(max(slowness + change, 1), GossipPolicy.slownessMax) }
    }
}
