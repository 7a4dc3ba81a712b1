import StateStore
import TaskModel
import TestTraits
import Testing

@Suite(.exclusive) struct LeaseTests {
    private func at(_ milliseconds: Int64) -> Instant { .origin + .milliseconds(milliseconds) }

    @Test func aStandbyAsksWhenTheLeaseOfAnotherEnds() {
        var lease = Lease(duration: .seconds(1))
        lease.observed(remaining: .milliseconds(300), now: at(100))
        #expect(lease.step(now: at(399)) == .wait(until: at(400)))
        #expect(lease.step(now: at(400)) == .acquire)
    }

    @Test func aLeaderCountsFromItsRequestAndStopsEarly() {
        var lease = Lease(duration: .seconds(1))
        lease.granted(askedAt: at(0))
        #expect(lease.step(now: at(200)) == .renew)
        lease.renewing(now: at(200))
        #expect(lease.step(now: at(201)) == .wait(until: at(400)))
        lease.renewed(askedAt: at(200), now: at(800))
        #expect(lease.end == at(1_100))
        #expect(lease.step(now: at(1_100)) == .resign)
    }

    @Test func aLateAnswerDoesNotBringTheLeaseBack() {
        var lease = Lease(duration: .seconds(1))
        lease.granted(askedAt: at(0))
        lease.renewed(askedAt: at(800), now: at(900))
        #expect(lease.step(now: at(900)) == .resign)
    }
}
