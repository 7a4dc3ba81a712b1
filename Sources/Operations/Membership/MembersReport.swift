import GossipCore
import MetricStore
import Posix
import TaskModel

/// The view `members`.
package struct MembersReport: Codable, Sendable {
    package struct Row: Codable, Sendable {
        package let id: String
        package let name: String
        /// `leader`, `standby` or `worker`; `scheduler` for one that is gone.
        package let role: String
        package let state: String
        package let stateUs: UInt64
        package let incarnation: UInt32
        package let gossip: String
        package let addresses: [String]
        package let offer: String
        package let version: String
        /// Whether it is a connected worker that gets no new tasks.
        package let withheld: Bool
    }

    package let members: [Row]
    package let dropped: [String: Int]

    init(_ snapshot: GossipSnapshot, withheld: Set<MemberID>) {
        let (all, now) = (snapshot.table.all, MonotonicClock.now)
        // A leader that was killed cannot take its word back.
        let newest = all.filter { !$0.member.claim.state.isGone }.map(\.member.profile.epoch).max()
        members = all.map { member, since in
            let (claim, profile) = (member.claim, member.profile)
            let rank = profile.epoch > 0 && profile.epoch == newest ? "leader" : "standby"
            return Row(
                id: String(claim.member, radix: 16), name: profile.name,
                role: profile.role == .worker || claim.state.isGone ? "\(profile.role)" : rank,
                state: "\(claim.state)", stateUs: UInt64(clamping: (now - since).nanoseconds / 1_000),
                incarnation: claim.incarnation, gossip: profile.endpoint.text,
                addresses: profile.sessionAddresses, offer: profile.offer, version: profile.version,
                withheld: withheld.contains(claim.member))
        }.sorted { ($0.role, $0.name, $0.id) < ($1.role, $1.name, $1.id) }
        dropped = Dictionary(
            uniqueKeysWithValues: Drop.allCases.map { ($0.rawValue, snapshot.drops[$0] ?? 0) })
    }
}

extension GossipSnapshot {
    var metrics: [Metric] {
        func counter(_ name: String, _ count: Int, _ labels: [String: String] = [:]) -> Metric {
            Metric("isthmus_gossip_\(name)_total", labels, .counter(Double(count)))
        }
        var metrics = [
            Metric("isthmus_gossip_slowness", [:], .gauge(Double(slowness))),
            counter("probes", counts.probes - counts.failedProbes, ["result": "answered"]),
            counter("probes", counts.failedProbes, ["result": "failed"]),
            counter("refutations", counts.refutations), counter("exchanges", counts.exchanges),
        ]
        let states = table.all.map(\.member.claim.state)
        for state in MemberState.allCases {
            let count = states.count { $0 == state }
            metrics.append(Metric("isthmus_members", ["state": "\(state)"], .gauge(Double(count))))
        }
        for (direction, traffic) in [("sent", sent), ("received", received)] {
            metrics.append(counter("packets", traffic.packets, ["direction": direction]))
            metrics.append(counter("bytes", traffic.bytes, ["direction": direction]))
        }
        return metrics + Drop.allCases.map { counter("dropped", drops[$0] ?? 0, ["reason": $0.rawValue]) }
    }
}
