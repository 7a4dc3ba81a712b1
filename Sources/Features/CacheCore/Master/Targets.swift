// Which nodes should have a shard: rendezvous hashing (Thaler and Ravishankar, 1998). Each node draws a
// number for each shard, and the highest ones get it. When a node comes or goes, no other number changes, so
// only the shards that it gains or loses move.

import TaskModel

/// The nodes for a shard, its primary first. They are in as many zones as possible, then on as many machines.
func targets(of shard: Int, in map: CacheMap, among nodes: [Peer]) -> [NodeID] {
    let seed = mix(map.id &+ UInt64(shard))
    var ranked = nodes.map { (rank: mix(seed ^ $0.id), node: $0) }.sorted { $0.rank > $1.rank }.map(\.node)
    guard map.settings.replicas > 0, map.settings.replicas < ranked.count else { return ranked.map(\.id) }
    var chosen: [Peer] = []
    while chosen.count < map.settings.replicas {
        let zones = Set(chosen.map(\.zone))
        let hosts = Set(chosen.map(\.host))
        let next =
            ranked.firstIndex { !zones.contains($0.zone) } ?? ranked.firstIndex { !hosts.contains($0.host) }
        chosen.append(ranked.remove(at: next ?? 0))
    }
    return chosen.map(\.id)
}

extension ShardPlacement {
    /// Takes one step towards the target. A shard first gains its new members, then changes its primary, and
    /// drops old members last, so it never has fewer replicas than before.
    /// - Parameter report: what the primary has reported for this epoch.
    mutating func approach(_ target: [NodeID], _ report: ShardReport?, isOrdered: Bool) {
        members += learners.filter { report?.caughtUp.contains($0) == true }
        learners = target.filter { !members.contains($0) }
        let released = report?.isReleased == true ? successor : 0
        successor = 0
        guard learners.isEmpty, let wanted = target.first else { return }
        if wanted == primary {
            members.removeAll { !target.contains($0) }
        } else if wanted == released || !isOrdered {
            members = target
            term += 1
        } else {
            successor = wanted
        }
    }

    /// Leaves out nodes whose leases have ended. Any member has all confirmed writes, and can take over.
    mutating func remove(where isGone: (NodeID) -> Bool) {
        if primary != 0, isGone(primary) { (term, successor) = (term + 1, 0) }
        members.removeAll(where: isGone)
        learners.removeAll(where: isGone)
        if successor != 0, isGone(successor) { successor = 0 }
        if members.isEmpty { learners = [] }
    }
}
