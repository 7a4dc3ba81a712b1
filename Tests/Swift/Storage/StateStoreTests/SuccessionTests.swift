import StateStore
import TaskModel
import TestTraits
import Testing

@Suite(.exclusive) struct SuccessionTests {
    /// What a leader answers to reports, given when it has last heard peers and listened, in seconds.
    private func answers(_ reach: Reach, _ times: (near: Int64, far: Int64, now: Int64)...) -> [Bool] {
        var succession = Succession(now: .origin)
        func at(_ second: Int64) -> Instant { .origin + .seconds(second) }
        return times.map {
            let own = Audience(nearAt: at($0.near), farAt: at($0.far), asOf: at($0.now))
            return succession.givesWay(to: reach, own, lease: .seconds(2))
        }
    }

    @Test func aLeaderGivesWayOnlyToAStandbyThatHearsFurther() {
        #expect(answers(.otherMachines, (6, 5, 6), (7, 5, 7), (8, 5, 8)) == [false, false, true])
        #expect(answers(.otherMachines, (0, 7, 7), (0, 8, 8)) == [false, false])
        #expect(answers(.ownMachine, (0, 0, 7), (0, 0, 8)) == [false, true])
        #expect(answers(.ownMachine, (7, 0, 7), (8, 0, 8)) == [false, false])
    }

    @Test func peersOnTheirWayToTheLeaderAreNoReason() {
        #expect(answers(.otherMachines, (0, 0, 7), (0, 8, 20), (0, 8, 500)) == [false, false, false])
    }

    @Test func aNewOrBusyLeaderStays() {
        #expect(answers(.otherMachines, (0, 0, 0), (0, 0, 1)) == [false, false])
        #expect(answers(.otherMachines, (0, 0, 7), (0, 0, 7)) == [false, false])
    }
}
