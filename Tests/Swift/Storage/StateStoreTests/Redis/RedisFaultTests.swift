import Posix
import RedisStore
import StateStore
import TaskModel
import TestSupport
import TestTraits
import Testing

/// The rows of the table in docs/reference/guarantees.md: what happens when Redis fails.
@Suite(.exclusive, .needs(.redis)) struct RedisFaultTests {
    @Test func aRestartWithFsyncLosesNothing() throws {
        let redis = try RedisServer(RedisServer.durable)
        redis.allowsLoss = false
        let leader = try Follower.leader(redis)
        try leader.write(commits(0..<5))
        leader.store.replace(with: commits(100..<102))
        try leader.write(commits(5..<10))
        redis.kill()
        leader.append(commits(10..<15))
        try leader.wait("trouble") { $0.trouble != nil }
        try redis.start()
        try leader.wait("the waiting commits") { $0.written == 15 && $0.trouble == nil }
        #expect(leader.dismissals == [])
        #expect(redis.warnings.all == [])
        leader.store.close()
        #expect(try Follower.leader(redis).state == commits(100..<102) + commits(5..<15))
    }

    @Test func aRestartWithoutPersistenceIsNoticedAndTheEpochGrows() throws {
        let redis = try RedisServer(["--maxmemory-policy", "allkeys-lru"])
        redis.lease = .seconds(2)
        let leader = try Follower.leader(redis)
        try leader.write(commits(0..<5))
        let epoch = try #require(leader.epoch)
        redis.kill()
        try redis.start()
        try leader.wait("a new lead") { $0.epoch != nil && $0.epoch != epoch }
        #expect(try #require(leader.epoch) > epoch)
        #expect(leader.state == [])
    }

    @Test func aFullRedisThatEvictsTheLeaseCausesNoFailover() throws {
        let redis = try RedisServer(RedisServer.durable + ["--maxmemory-policy", "volatile-lru"])
        redis.lease = .seconds(2)
        let leader = try Follower.leader(redis)
        let standby = try Follower(redis)
        try redis.ask("CONFIG", "SET", "maxmemory", "1")
        let first = try #require(try redis.meta("until").flatMap { Int($0) })
        // Until the lease from before the eviction has ended, and has been renewed.
        try eventually(blocking: "renewals for more than a lease") {
            for follower in [leader, standby] {
                while let event = follower.store.next(now: MonotonicClock.now) { follower.absorb(event) }
            }
            let until = try redis.meta("until").flatMap { Int($0) } ?? 0
            return until > first + 3_000 || standby.epoch != nil || !leader.dismissals.isEmpty
        }
        #expect(try redis.ask("GET", redis.key("lease")).text == nil)
        #expect(try redis.meta("epoch") == "1")
        #expect(leader.dismissals == [])
    }

    @Test func aPauseEndsTheLeadAndLosesNothing() throws {
        let redis = try RedisServer()
        redis.lease = .seconds(1)
        let leader = try Follower.leader(redis)
        try leader.write(commits(0..<5))
        redis.pause()
        leader.append(commits(5..<6))
        try leader.wait("the end of the lead") { $0.epoch == nil }
        #expect(leader.written == 5)
        redis.resume()
        try leader.wait("a new lead") { $0.epoch != nil }
        #expect(leader.state == commits(0..<5) || leader.state == commits(0..<6))
    }

    @Test func aRoundWhoseReplyIsLostIsStoredOnce() throws {
        let redis = try RedisServer()
        let replica = try redis.makeReplica()
        redis.location += "?wait=1"
        let leader = try Follower.leader(redis)
        // The pipeline stops at WAIT, after its scripts have run.
        replica.pause()
        leader.append(commits(0..<5))
        leader.store.replace(with: commits(100..<102))
        leader.append(commits(5..<10))
        try eventually(blocking: "WAIT blocks") {
            try redis.ask("CLIENT", "LIST").text?.contains("flags=b") == true
        }
        try redis.ask("CLIENT", "KILL", "TYPE", "normal")
        try leader.wait("trouble") { $0.trouble != nil }
        #expect(leader.written == 0)
        replica.resume()
        try leader.write(commits(10..<11))
        leader.store.close()
        #expect(try Follower.leader(redis).state == commits(100..<102) + commits(5..<11))
    }

    @Test func connectionsThatAreCutAgainAndAgainChangeNothing() throws {
        let redis = try RedisServer()
        let leader = try Follower.leader(redis)
        let standby = try Follower(redis)
        let (snapshot, later) = (commits(100..<103, bytes: 3 << 20), commits(0..<30, bytes: 400_000))
        leader.store.replace(with: snapshot)
        leader.append(later)
        var seen: [Reply] = []
        try eventually(blocking: "everything is stored") {
            let progress = try ["log", "draft"].map { try redis.ask("LLEN", redis.key($0)) }
            if progress != seen { try redis.ask("CLIENT", "KILL", "TYPE", "normal") }
            seen = progress
            try leader.wait("the events so far") { _ in true }
            return leader.written == 30
        }
        try standby.wait("the last commit") { $0.state.last == later.last }
        let isWhole = standby.state == later || standby.state == snapshot + later
        #expect(isWhole)
        leader.store.close()
        standby.store.close()
        let isSame = try Follower.leader(redis).state == snapshot + later
        #expect(isSame)
        #expect(leader.dismissals == [])
    }

    /// An idle leader notices the loss when it renews, and a busy one when it writes.
    @Test(arguments: [false, true])
    func withoutWaitAReplicaLosesCommitsAndEverybodyNotices(isBusy: Bool) throws {
        let redis = try RedisServer()
        let replica = try redis.makeReplica()
        redis.lease = .seconds(isBusy ? 3_600 : 5)
        let leader = try Follower.leader(redis)
        let standby = try Follower(redis)
        try leader.write(commits(0..<5))
        try eventually(blocking: "the replica has the commits") {
            try replica.meta("last") == redis.meta("last")
        }
        try replica.ask("REPLICAOF", "NO", "ONE")
        try leader.write(commits(5..<10))
        try standby.wait("all commits") { $0.state == commits(0..<10) }
        try redis.failOver(to: replica)
        if isBusy { leader.append(commits(10..<11)) }
        try leader.wait("the end of the lead") { !$0.dismissals.isEmpty }
        #expect(leader.dismissals[0].contains("lost writes"))
        try leader.wait("what is left") { $0.state == commits(0..<5) }
        try standby.wait("what is left") { $0.state == commits(0..<5) && $0.resets == 1 }
    }

    @Test func aStandbyNoticesAnotherHistoryOfTheSameLengthAndEpoch() throws {
        let (redis, other) = (try RedisServer(), try RedisServer())
        let first = try Follower.leader(redis)
        try first.write(commits(0..<1))
        let standby = try Follower(redis)
        try standby.wait("the commit") { $0.state == commits(0..<1) }
        try Follower.leader(other).write(commits(7..<8))
        try redis.failOver(to: other)
        try standby.wait("the other history") { $0.state == commits(7..<8) }
        first.append(commits(1..<2))
        try first.wait("the end of the lead") { !$0.dismissals.isEmpty }
    }

    @Test func withWaitAReplicaHasAllThatWasConfirmed() throws {
        let redis = try RedisServer()
        let replica = try redis.makeReplica()
        redis.location += "?wait=1"
        let leader = try Follower.leader(redis)
        try leader.write(commits(0..<5))
        try replica.ask("REPLICAOF", "NO", "ONE")
        leader.append(commits(5..<10))
        try leader.wait("trouble") { $0.trouble?.contains("wait=1") == true }
        #expect(leader.written == 5)
        try redis.failOver(to: replica)
        let next = try replica.makeReplica()
        try leader.wait("the waiting commits") { $0.written == 10 }
        leader.store.close()
        try replica.failOver(to: next)
        #expect(try Follower.leader(next).state == commits(0..<10))
    }

    @Test(arguments: [
        ("OOM", ["CONFIG", "SET", "maxmemory", "1"], ["CONFIG", "SET", "maxmemory", "0"]),
        ("READONLY", ["REPLICAOF", "127.0.0.1", "1"], ["REPLICAOF", "NO", "ONE"]),
    ])
    func refusedWritesWaitUntilTheTroubleEnds(code: String, cause: [String], cure: [String]) throws {
        let redis = try RedisServer()
        let leader = try Follower.leader(redis)
        _ = try redis.ask(cause.map { Array($0.utf8) })
        leader.append(commits(0..<5))
        try leader.wait("trouble") { $0.trouble?.contains("(\(code))") == true }
        #expect(leader.written == 0)
        _ = try redis.ask(cure.map { Array($0.utf8) })
        try leader.wait("the commits") { $0.written == 5 && $0.trouble == nil }
        leader.store.close()
        #expect(try Follower.leader(redis).state == commits(0..<5))
    }

    @Test(arguments: [(["HSET", "meta", "layout", "2"], "layout 2"), (["DEL", "log"], "lost some keys")])
    func aStateThatCannotBeReadIsRefused(damage: [String], text: String) throws {
        let redis = try RedisServer()
        let leader = try Follower.leader(redis)
        try leader.write(commits(0..<5))
        leader.store.close()
        _ = try redis.ask(([damage[0], redis.key(damage[1])] + damage[2...]).map { Array($0.utf8) })
        #expect(try failure(of: redis).contains(text))
    }

    @Test func tlsAndPasswordsAreChecked() throws {
        let files = Machine.repository + "/Tests/Swift/Operations/ControlServerTests/Certificates/server"
        let redis = try RedisServer(
            [
                "--port", "0", "--tls-port", "PORT", "--tls-cert-file", files + ".crt", "--tls-key-file",
                files + ".key", "--tls-auth-clients", "no", "--requirepass", "sesame",
            ] + "--user ann on >hers ~isthmus:* +@all -@admin".split(separator: " ").map(String.init))
        redis.location = "rediss://127.0.0.1:PORT?ca=\(files).crt"
        #expect(try failure(of: redis).contains("ISTHMUS_REDIS_PASSWORD"))
        redis.password = "mistaken"
        let text = try failure(of: redis)
        #expect(text.contains("refuses the password") && !text.contains("mistaken"))
        redis.password = "sesame"
        let leader = try Follower.leader(redis)
        try leader.write(commits(0..<3, bytes: 100_000))
        leader.store.close()
        for (rest, text) in [
            ("", "check of certificates"), ("?ca=/missing", "/missing"),
            ("/99?ca=\(files).crt", "database 99"),
        ] {
            redis.location = "rediss://127.0.0.1:PORT" + rest
            #expect(try failure(of: redis).contains(text))
        }
        (redis.location, redis.password) = ("rediss://ann@localhost:PORT?ca=\(files).crt", "hers")
        #expect(try Follower.leader(redis).state.count == 3)
        redis.allowsLoss = false
        #expect(try failure(of: redis).contains("+config|get, or accept the risk with allow_loss=yes"))
    }

    private func failure(of redis: RedisServer) throws -> String {
        let follower = try Follower(redis)
        try follower.wait("a failure") { $0.failure != nil }
        return try #require(follower.failure)
    }
}
