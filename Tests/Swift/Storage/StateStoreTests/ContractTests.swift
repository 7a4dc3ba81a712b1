import Posix
import StateStore
import TaskModel
import TestTraits
import Testing

/// What every store promises to its scheduler.
@Suite(.exclusive) struct ContractTests {
    @Test(arguments: StoreKind.available)
    func aNewStateIsEmptyAndConfirmsCommits(_ kind: StoreKind) throws {
        let fixture = try kind.makeFixture()
        defer { withExtendedLifetime(fixture) {} }
        let leader = try Follower.leader(fixture)
        defer { leader.store.close() }
        #expect(leader.state == [])
        #expect(!leader.store.wantsSnapshot)
        try leader.write(commits(0..<1))
        try leader.write(commits(1..<1_000))
        #expect(leader.written == 1_000)
    }

    @Test(arguments: StoreKind.available)
    func aSnapshotIsNotCounted(_ kind: StoreKind) throws {
        let fixture = try kind.makeFixture()
        defer { withExtendedLifetime(fixture) {} }
        let leader = try Follower.leader(fixture)
        defer { leader.store.close() }
        leader.append(commits(0..<3))
        leader.store.replace(with: commits(100..<110))
        try leader.write(commits(3..<5))
        #expect(leader.written == 5)
    }

    @Test(arguments: StoreKind.durable)
    func eachLeaderReadsAllCommitsAndHasALargerEpoch(_ kind: StoreKind) throws {
        let fixture = try kind.makeFixture()
        var last = Epoch(0)
        for round in 0..<4 {
            let leader = try Follower.leader(fixture)
            defer { leader.store.close() }
            #expect(leader.state == commits(0..<round * 10))
            #expect(try #require(leader.epoch) > last)
            last = try #require(leader.epoch)
            try leader.write(commits(round * 10..<round * 10 + 10))
        }
    }

    @Test(arguments: StoreKind.durable)
    func closingStoresWhatWasAppended(_ kind: StoreKind) throws {
        let fixture = try kind.makeFixture()
        let first = try Follower.leader(fixture)
        first.append(commits(0..<500))
        first.store.close()
        let second = try Follower.leader(fixture)
        defer { second.store.close() }
        #expect(second.state == commits(0..<500))
    }

    @Test(arguments: StoreKind.durable)
    func largeCommitsKeepTheirPlaceAmongSmallOnes(_ kind: StoreKind) throws {
        let fixture = try kind.makeFixture()
        let all = commits(0..<3) + commits(3..<5, bytes: 9 << 20) + [[0]] + commits(5..<60, bytes: 100_000)
        let first = try Follower.leader(fixture)
        try first.write(all)
        first.store.close()
        let second = try Follower.leader(fixture)
        defer { second.store.close() }
        let isSame = second.state == all
        #expect(isSame)
    }

    @Test(arguments: StoreKind.durable, [0, 3])
    func aSnapshotReplacesTheCommitsBeforeIt(_ kind: StoreKind, size: Int) throws {
        let fixture = try kind.makeFixture()
        let first = try Follower.leader(fixture)
        try first.write(commits(0..<5))
        first.append(commits(5..<10))
        first.store.replace(with: commits(100..<100 + size))
        #expect(!first.store.wantsSnapshot)
        try first.write(commits(10..<15))
        first.store.close()
        let second = try Follower.leader(fixture)
        defer { second.store.close() }
        #expect(second.state == commits(100..<100 + size) + commits(10..<15))
    }

    @Test(arguments: StoreKind.durable)
    func aStateThatGrowsWantsASnapshot(_ kind: StoreKind) throws {
        let fixture = try kind.makeFixture()
        defer { withExtendedLifetime(fixture) {} }
        let leader = try Follower.leader(fixture)
        defer { leader.store.close() }
        for _ in 0..<100 where !leader.store.wantsSnapshot {
            try leader.write(commits(0..<1, bytes: 1 << 20))
        }
        #expect(leader.store.wantsSnapshot)
        leader.store.replace(with: commits(0..<1))
        #expect(!leader.store.wantsSnapshot)
    }

    @Test(arguments: StoreKind.durable)
    func aStandbyTakesOverWithEverythingThatWasConfirmed(_ kind: StoreKind) throws {
        let fixture = try kind.makeFixture()
        defer { withExtendedLifetime(fixture) {} }
        let leader = try Follower.leader(fixture)
        try leader.write(commits(0..<10))
        let standby = try Follower(fixture)
        defer { standby.store.close() }
        try leader.write(commits(10..<20))
        try standby.wait("the events so far") { _ in true }
        #expect(standby.epoch == nil)
        leader.store.close()
        try standby.wait("the lead") { $0.epoch != nil }
        #expect(standby.state == commits(0..<20))
        #expect(try #require(standby.epoch) > #require(leader.epoch))
        #expect(standby.trouble == nil)
    }
}
