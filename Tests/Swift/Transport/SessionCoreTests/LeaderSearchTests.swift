import SessionCore
import TaskModel
import TestTraits
import Testing

/// How the connecting side finds the leader among its addresses.
@Suite(.clockless) struct LeaderSearchTests {
    /// What happens to a hello at an address.
    private enum Scheduler {
        case down, paused, standby, deposed
        case leader(epoch: UInt64, begun: UInt64, answersAfter: Interval = .zero)
    }

    private final class Peer {
        var session: Session
        var now = Instant.origin
        var actions: [SessionAction] = []
        var isDurable = true

        init(addresses: Int, keepsID: Bool = true) {
            session = Session(
                SessionID(7), side: .connecting, epoch: Epoch(0), policy: .init(),
                search: LeaderSearch(addresses: addresses, keepsID: keepsID), now: now)
            absorb(.opened)
        }

        var isEstablished: Bool { session.isEstablished }
        var lease: Interval { session.policy.lease }
        var epoch: Epoch { session.epoch }
        var delay: Interval { session.wakeUp - now }

        func absorb(_ event: SessionEvent) { session.absorb(event, now: now, into: &actions) }

        /// Searches until a leader has answered or the time is over. Returns how long that took.
        @discardableResult func search(_ schedulers: [Scheduler], for limit: Interval) -> Interval {
            let start = now
            actions = []
            while !session.isEstablished, !session.hasEnded, now < start + limit {
                now = max(now, session.wakeUp)
                session.decide(now: now, into: &actions)
                if session.isGreeting { answer(schedulers[session.search.place]) }
            }
            return now - start
        }

        private func answer(_ scheduler: Scheduler) {
            switch scheduler {
            case .down: absorb(.connectionLost)
            case .paused: return
            case .standby: absorb(.notLeader(isEpochOld: false))
            case .deposed: absorb(.notLeader(isEpochOld: true))
            case .leader(let epoch, let begun, let delay):
                guard now + delay < session.wakeUp else { return }
                now = now + delay
                guard Epoch(epoch) >= session.epoch else { return answer(.deposed) }
                absorb(.termsReceived(heartbeat: .zero, lease: .zero, silence: .zero, isDurable: isDurable))
                absorb(.welcomeReceived(epoch: Epoch(epoch), received: 0, begun: begun))
            }
        }
    }

    private static let first = Scheduler.leader(epoch: 5, begun: 1)

    @Test func `Schedulers that do not lead cost no time, and a paused one costs one short timeout`() {
        let peer = Peer(addresses: 5)
        let time = peer.search([.standby, .down, .paused, .standby, Self.first], for: .seconds(9))
        #expect(peer.isEstablished && time == Limits.searchTimeoutMin)
    }

    @Test func `A standby is found soon after it has replaced a paused leader`() {
        let peer = Peer(addresses: 2)
        peer.search([.paused, .standby], for: Limits.leaderLease)
        let time = peer.search([.paused, Self.first], for: .seconds(9))
        #expect(peer.isEstablished && time <= Limits.searchTimeoutMin + Limits.searchDelayMax)
    }

    @Test(arguments: [true, false]) func `A distant leader is found`(hasStandby: Bool) {
        let peer = Peer(addresses: 2)
        let distant = Scheduler.leader(epoch: 1, begun: 1, answersAfter: .milliseconds(700))
        peer.search([hasStandby ? .standby : .down, distant], for: .seconds(hasStandby ? 20 : 3))
        #expect(peer.isEstablished)
    }

    @Test func `The session resumes at the old leader after refusals of others`() {
        let peer = Peer(addresses: 3)
        peer.search([Self.first, .standby, .deposed], for: .seconds(1))
        peer.absorb(.connectionLost)
        peer.search([Self.first, .standby, .deposed], for: .seconds(1))
        #expect(peer.actions.contains(.established(resumed: true)))
    }

    @Test(arguments: [true, false]) func `One address is tried often only if it is durable`(isDurable: Bool) {
        let peer = Peer(addresses: 1)
        peer.isDurable = isDurable
        peer.search([Self.first], for: .seconds(1))
        peer.absorb(.connectionLost)
        peer.search([.down], for: .seconds(10))
        #expect((peer.delay <= Limits.searchDelayMax) == isDurable)
    }

    @Test(arguments: [true, false]) func `Only a worker says goodbye to a new leader`(isClient: Bool) {
        let peer = Peer(addresses: 2, keepsID: isClient)
        peer.search([Self.first, .standby], for: .seconds(1))
        peer.absorb(.connectionLost)
        peer.search([.down, .leader(epoch: 6, begun: 2)], for: .seconds(1))
        #expect(peer.actions.last == .ended(.forgotten) && peer.actions.contains(.sendGoodbye) != isClient)
        let next = peer.session.successor(SessionID(7), policy: .init(), now: peer.now)
        let (place, epoch) = (next.search.place, next.epoch)
        #expect(place == 1 && epoch == Epoch(6))
    }

    @Test func `The known epoch is forgotten if nothing better comes for a long time`() {
        let peer = Peer(addresses: 2)
        peer.search([Self.first, .standby], for: .seconds(1))
        peer.absorb(.connectionLost)
        let time = peer.search([.leader(epoch: 1, begun: 2), .standby], for: .seconds(60))
        #expect(peer.actions.last == .ended(.forgotten) && peer.epoch == Epoch(1))
        #expect(time >= Limits.oldEpochPatience && time < Limits.oldEpochPatience + .seconds(1))
    }

    @Test func aSilentLeaderIsLeftAfterTheShortestTimeThatApplies() {
        let peer = Peer(addresses: 2)
        let long = Limits.workerLease * 10
        peer.absorb(.termsReceived(heartbeat: .zero, lease: long, silence: .zero, isDurable: true))
        #expect(peer.lease == Limits.workerLease)
        peer.absorb(.termsReceived(heartbeat: .zero, lease: long, silence: .seconds(1), isDurable: true))
        #expect(peer.lease == .seconds(1))
    }
}
