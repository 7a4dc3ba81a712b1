import Glibc
import Posix
import RedisStore
import StateStore
import Synchronization
import TaskModel
import TestSupport
import TestTraits
import Testing

/// Several stores with one state: who leads, who may write, and what standbys see.
@Suite(.exclusive, .needs(.redis)) struct RedisLeaseTests {
    @Test func oneStandbyTakesOverFromADeadLeader() throws {
        let redis = try RedisServer()
        redis.lease = .seconds(1)
        var leader: Follower? = try Follower.leader(redis)
        try leader?.write(commits(0..<10))
        redis.lease = .seconds(20)
        let standbys = [try Follower(redis), try Follower(redis)]
        leader = nil
        try eventually(blocking: "a standby leads") {
            try standbys.contains { standby in
                try standby.wait("the commits") { $0.state == commits(0..<10) }
                return standby.epoch != nil
            }
        }
        let winner = try #require(standbys.first { $0.epoch != nil })
        let other = try #require(standbys.first { $0 !== winner })
        try winner.write(commits(10..<20))
        try other.wait("the new leader's commits") { $0.state == commits(0..<20) }
        #expect(other.epoch == nil)
        #expect(other.resets == 0)
    }

    @Test func aLeaderRenewsItsLease() throws {
        let redis = try RedisServer()
        redis.lease = .seconds(3)
        let leader = try Follower.leader(redis)
        let firstEnd = MonotonicClock.now + redis.lease
        let standby = try Follower(redis)
        try eventually(blocking: "the first lease is over") { MonotonicClock.now > firstEnd }
        try leader.write(commits(0..<1))
        try standby.wait("the commit") { $0.state == commits(0..<1) }
        #expect(leader.dismissals == [])
        #expect(standby.epoch == nil)
    }

    @Test func onlyALeaderThatHangsForLongGivesUpItsLease() throws {
        let redis = try RedisServer()
        (redis.lease, redis.stallMax) = (.seconds(3), .milliseconds(3_500))
        let leader = try Follower.leader(redis)
        redis.stallMax = nil
        let standby = try Follower(redis)
        // The idle leader looks at its store only when it is woken.
        let end = MonotonicClock.now + .seconds(4)
        try leader.wait("longer than a leader may hang") { _ in MonotonicClock.now > end }
        try leader.write(commits(0..<1))
        #expect(leader.dismissals == [])

        try standby.wait("the lead") { $0.epoch != nil }
        #expect(redis.warnings.all.contains { $0.contains("thread hangs") })
        try leader.wait("the dismissal") { !$0.dismissals.isEmpty && $0.state == commits(0..<1) }
        #expect(leader.epoch == nil)
    }

    @Test func theCallersClockEndsTheLeadAtOnce() throws {
        let redis = try RedisServer()
        let leader = try Follower.leader(redis)
        try leader.write(commits(0..<3))
        let event = leader.store.next(now: MonotonicClock.now + redis.lease)
        leader.absorb(try #require(event))
        #expect(leader.dismissals.count == 1)
        leader.store.append([1])
        try leader.wait("the lead") { $0.epoch != nil }
        #expect(leader.state == commits(0..<3))
        #expect(leader.epoch == Epoch(2))
    }

    @Test(arguments: ["append", "replace", "close"])
    func aLeaderWhoseLeaseWasTakenChangesNothing(_ action: String) throws {
        let redis = try RedisServer()
        // Neither store renews during the test, so the old one believes that it leads.
        redis.lease = .seconds(3_600)
        let old = try Follower.leader(redis)
        try old.write(commits(0..<3))
        try redis.ask("DEL", redis.key("lease"))
        try redis.ask("HDEL", redis.key("meta"), "until")
        let new = try Follower.leader(redis)
        let before = try redis.contents()
        switch action {
        case "append": old.append(commits(3..<4))
        case "replace": old.store.replace(with: commits(100..<101))
        default: old.store.close()
        }
        if action != "close" { try old.wait("the end of the lead") { $0.epoch == nil || $0.written > 3 } }
        #expect(old.written == 3)
        #expect(try redis.contents() == before)
        try new.write(commits(3..<5))
    }

    /// Each call is one that the current term may make, so only the check of the epoch can refuse it.
    @Test func everyScriptRefusesAnOldEpoch() throws {
        let redis = try RedisServer()
        redis.lease = .seconds(3_600)
        let first = try Follower.leader(redis)
        let old = try #require(try redis.meta("term"))
        first.store.close()
        let second = try Follower.leader(redis)
        defer { second.store.close() }
        let current = try #require(try redis.meta("term"))
        let scripts = Scripts(cluster: "default")
        let calls: [(String) -> Command] = [
            { scripts.renew(term: $0, holder: "test", milliseconds: 60_000, confirmed: 0, trimmable: 0) },
            { scripts.append(term: $0, index: 0, parts: [[1]]) },
            { scripts.draft(term: $0, serial: 1, index: 0, parts: [[2]]) },
            { scripts.adopt(term: $0, serial: 1, parts: 1, base: 1, baseBytes: 1, size: 1) },
            { scripts.release(term: $0) },
        ]
        for call in calls {
            let before = try redis.contents()
            #expect(try redis.ask(call(old)) == .array([.bytes(Array("fenced".utf8))]))
            #expect(try redis.contents() == before)
            #expect(try redis.ask(call(current)) == .array([.bytes(Array("ok".utf8))]))
            #expect(try redis.contents() != before)
        }
    }

    @Test func aSnapshotResetsOnlyAStandbyThatIsBehind() throws {
        let redis = try RedisServer()
        redis.lease = .seconds(5)
        let leader = try Follower.leader(redis)
        let (current, behind) = (try Follower(redis), try Follower(redis))
        try leader.write(commits(0..<1))
        try behind.wait("the first commit") { $0.state.count == 1 }
        // More than a store reads ahead.
        try leader.write(commits(1..<17, bytes: 1 << 20))
        try current.wait("all commits") { $0.state.count == 17 }
        leader.store.replace(with: commits(100..<103))
        try leader.write(commits(17..<18))
        try current.wait("the commit after the snapshot") { $0.state.count == 18 }
        try eventually(blocking: "the log is trimmed") {
            try redis.ask("LLEN", redis.key("log")) == .integer(1)
        }
        try leader.write(commits(18..<19))
        try current.wait("the last commit") { $0.state.count == 19 }
        try behind.wait("the snapshot") { $0.state == commits(100..<103) + commits(17..<19) }
        #expect(current.resets == 0)
        #expect(behind.resets == 1)
    }

    @Test func aStandbyThatHasMuchToReplayLeavesTheLeaseToAnother() throws {
        let redis = try RedisServer()
        let leader = try Follower.leader(redis)
        let slow = try Follower(redis)
        try leader.write(commits(0..<3, bytes: 1 << 20))
        leader.store.close()
        let next = try Follower.leader(redis)
        try slow.wait("the commits") { $0.state.count == 3 }
        #expect(next.epoch == Epoch(2))
        #expect(slow.epoch == nil)
    }

    @Test func aStandbyThatStopsWhileItsTimerIsDueNeverLeads() throws {
        let redis = try RedisServer()
        let leader = try Follower.leader(redis)
        try leader.write(commits(0..<1))
        var standby: Follower? = try Follower(redis)
        try standby?.wait("the commit") { $0.state.count == 1 }
        // A new store reads its certificates on the thread that all stores share.
        let location = redis.location
        let pipe = redis.folder + "/ca"
        let made = unsafe mkfifo(pipe, 0o600)
        try #require(made == 0)
        redis.location = "rediss://127.0.0.1:PORT?ca=\(pipe)"
        let holder = try Follower(redis)
        redis.location = location
        var held: Int32 = -1
        try eventually(blocking: "the thread reads the pipe") {
            held = unsafe Glibc.open(pipe, O_WRONLY | O_NONBLOCK | O_CLOEXEC)
            return held >= 0
        }
        let due = MonotonicClock.now + .milliseconds(100)
        try eventually(blocking: "the standby's next read is due") { MonotonicClock.now > due }
        standby = nil
        _ = Glibc.close(held)

        let later = try Follower(redis)
        try later.wait("the commit") { $0.state.count == 1 }
        for follower in [later, holder, leader] { follower.store.close() }
        try eventually(blocking: "no store is connected") {
            try redis.ask("CLIENT", "LIST").text?.contains("addr=127.0.0.1") == false
        }
        #expect(try redis.meta("epoch") == "1")
    }

    @Test func theUnfinishedCommitOfADeadLeaderIsDropped() throws {
        let redis = try RedisServer()
        let first = try Follower.leader(redis)
        try first.write(commits(0..<2))
        let term = try #require(try redis.meta("term"))
        let index = try #require(try redis.meta("last").flatMap { Int64($0) })
        let half = Array("\(term)\n".utf8) + [4, 0, 0, 0, 0, 0, 0, 0, 1, 2]
        _ = try redis.ask(Scripts(cluster: "default").append(term: term, index: index, parts: [half]))
        first.store.close()
        let second = try Follower.leader(redis)
        try second.write(commits(2..<4))
        second.store.close()
        #expect(try Follower.leader(redis).state == commits(0..<4))
    }

    @Test func clustersAndDatabasesAreSeparate() throws {
        let redis = try RedisServer()
        for suffix in ["", "/1", "?cluster=other"] {
            redis.location = "redis://127.0.0.1:PORT" + suffix
            let leader = try Follower.leader(redis)
            #expect(leader.state == [])
            try leader.write(commits(0..<1))
        }
    }
}
