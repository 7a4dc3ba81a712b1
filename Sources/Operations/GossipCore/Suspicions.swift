// A suspect that does not object in time is dead. The time is long while there is one accuser, who may
// itself be at fault, and shrinks with each further one.
//
// Beyond Lifeguard, deaths are verified. A large lossy cluster refutes thousands of suspicions in an hour,
// and now and then one member misses a refutation. So whoever has had a suspicion for long pings the suspect,
// and the news of a death counts only as a fully confirmed suspicion.

import TaskModel

struct Suspicion {
    let row: Int
    let since: Instant
    var accusers = InlineArray<3, MemberID>(repeating: 0)
    var accuserCount = 0
    var deadline: Instant
    var pingAt: Instant
}

extension Gossip {
    /// Bounds the pings of one round when half of a cluster fails.
    private static let verificationsMax = 8

    mutating func beginSuspicion(of row: Int, by accuser: MemberID) {
        let shortest = policy.shortestSuspicion(among: table.liveCount)
        suspicions.append(
            Suspicion(
                row: row, since: now,
                deadline: now + policy.suspicion(among: table.liveCount, confirmations: 0),
                pingAt: policy.verifiesDeaths ? now + shortest.scaled(0.5) : .distantFuture))
        _ = confirmSuspicion(of: row, by: accuser)
    }

    /// Returns whether the accuser is news.
    mutating func confirmSuspicion(of row: Int, by accuser: MemberID) -> Bool {
        guard policy.usesLifeguard, accuser != 0, let index = suspicions.firstIndex(where: { $0.row == row })
        else { return false }
        let count = suspicions[index].accuserCount
        guard count <= GossipPolicy.confirmations,
            !(0..<count).contains(where: { suspicions[index].accusers[$0] == accuser })
        else { return false }
        suspicions[index].accusers[count] = accuser
        suspicions[index].accuserCount += 1
        if count > 0 { shortenSuspicion(of: row, confirmations: count) }
        return true
    }

    mutating func shortenSuspicion(of row: Int, confirmations: Int) {
        guard let index = suspicions.firstIndex(where: { $0.row == row }) else { return }
        let time = policy.suspicion(among: table.liveCount, confirmations: confirmations)
        suspicions[index].deadline = min(suspicions[index].deadline, suspicions[index].since + time)
    }

    mutating func tendSuspicions(_ actions: inout [GossipAction]) {
        var pings = 0
        // Backwards, because a death removes its suspicion.
        for index in suspicions.indices.reversed() {
            let row = suspicions[index].row
            if now >= suspicions[index].deadline {
                let suspect = table.claim(row)
                accept(Claim(suspect.member, .dead, incarnation: suspect.incarnation), at: row, &actions)
            } else if now >= suspicions[index].pingAt, pings < Self.verificationsMax {
                pings += 1
                suspicions[index].pingAt = now + policy.shortestSuspicion(among: table.liveCount).scaled(0.1)
                send(.ping(number: probing.newNumber()), to: row, &actions)
            }
        }
    }
}
