import CacheCore
import TaskModel
import TestTraits
import Testing

/// A master whose nodes do at once what it waits for.
private struct Rig {
    var master = CacheMaster()
    var nodes: [Peer] = []
    var now = Instant.origin
    var lostShards = 0

    init(replicas: Int) {
        let settings = CacheSettings(.strong, replicas: replicas, bytesMax: 1 << 20, staleness: .zero)
        master.absorb(.mapStored(CacheMap(id: 1, name: "c", settings: settings)), now: now)
    }

    var shards: [ShardPlacement] { master.maps[0].shards }

    mutating func add(_ id: NodeID, host: String = "", zone: String = "") {
        var node = Peer(id: id, bytesMax: 1 << 20)
        (node.host, node.zone) = (host, zone)
        nodes.append(node)
    }

    mutating func kill(_ id: NodeID) {
        nodes.removeAll { $0.id == id }
        master.absorb(.disconnected(id), now: now)
    }

    /// - Parameter lag: how many epochs the reports of the primaries are behind.
    mutating func run(for time: Interval, lag: UInt64 = 0) {
        let end = now + time
        while now < end {
            now = now + .milliseconds(400)
            for node in nodes { master.absorb(.renewed(renewal(of: node, lag: lag)), now: now) }
            var actions: [MasterAction] = []
            master.decide(now: now, into: &actions)
            for case .warn(_, let count) in actions { lostShards += count }
        }
    }

    private func renewal(of node: Peer, lag: UInt64) -> Renewal {
        var cache = Renewal.Cache(id: 1, version: master.maps[0].version)
        for (index, shard) in shards.enumerated() where shard.primary == node.id {
            var report = ShardReport(shard: index, epoch: shard.epoch - lag)
            (report.caughtUp, report.isReleased) = (shard.learners, shard.successor != 0)
            cache.reports.append(report)
        }
        var renewal = Renewal(node, sentAt: now)
        renewal.caches = [cache]
        return renewal
    }
}

@Suite(.clockless) struct MasterTests {
    @Test func `Only the shards move that a node gains or loses`() {
        var rig = Rig(replicas: 2)
        for id in NodeID(1)...7 { rig.add(id) }
        rig.run(for: .seconds(2))
        let before = rig.shards
        rig.add(8)
        rig.run(for: .seconds(2))
        let moved = zip(before, rig.shards).filter { $0 != $1 }.map(\.1.members)
        #expect((8...28).contains(moved.count) && moved.allSatisfy { $0.contains(8) && $0.count == 2 })
        rig.kill(8)
        rig.run(for: .seconds(5))
        #expect(rig.shards.map(\.members) == before.map(\.members) && rig.lostShards == 0)
    }

    @Test func `Replicas are in different zones, then on different machines`() {
        var rig = Rig(replicas: 3)
        for id in NodeID(1)...8 { rig.add(id, host: "\((id - 1) / 2)", zone: id <= 6 ? "a" : "b") }
        rig.run(for: .seconds(2))
        for shard in rig.shards {
            #expect(shard.members.contains { $0 > 6 } && Set(shard.members.map { ($0 - 1) / 2 }).count == 3)
        }
    }

    @Test func `A primary keeps its shards until its lease has ended`() {
        var rig = Rig(replicas: 1)
        for id in NodeID(1)...2 { rig.add(id) }
        rig.run(for: .seconds(2))
        let before = rig.shards
        rig.kill(1)
        rig.run(for: .milliseconds(1_600))
        #expect(rig.shards == before)
        rig.run(for: .milliseconds(400))
        #expect(rig.shards.allSatisfy { $0.members == [2] })
        #expect(rig.lostShards == before.count { $0.primary == 1 })
    }

    @Test func `A report of an earlier epoch promotes no learner`() {
        var rig = Rig(replicas: 2)
        rig.add(1)
        rig.run(for: .seconds(1))
        rig.add(2)
        rig.run(for: .seconds(2), lag: 1)
        #expect(rig.shards.allSatisfy { $0.members == [1] && $0.learners == [2] })
    }
}
