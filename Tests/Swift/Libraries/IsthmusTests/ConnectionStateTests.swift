import Isthmus
import TaskModel
import TestTraits
import Testing

@Suite(.exclusive) struct ConnectionStateTests {
    private let start = Instant.origin

    private func refuse(_ state: inout ConnectionState, isDurable: Bool) -> ConnectionState.Refusal {
        state.refuse("unknown", isOfVersion: false, isOfSession: true, isDurable: isDurable, now: start)
    }

    @Test func `An outage is logged once, and a pause of the process does not count towards it`() {
        var state = ConnectionState.open(nil)
        #expect(state.observe(isReachable: false, patience: .seconds(60), now: start) == .outageBegan)
        state.excuse(pause: .seconds(5))
        #expect(state.givesUpAt == start + .seconds(65))
        let later = start + .seconds(30)
        #expect(state.observe(isReachable: false, patience: nil, now: later) == .outageLasts)
        #expect(state.observe(isReachable: false, patience: nil, now: later) == nil)
        #expect(state.observe(isReachable: true, patience: nil, now: later) == .outageEnded(wasLogged: true))
        #expect(state == .open(nil))
    }

    @Test func `Only a durable or a new session tries again after a refusal`() {
        var state = ConnectionState.connecting(givesUpAt: start)
        #expect(refuse(&state, isDurable: false) == .refused)
        state.welcome()
        #expect(refuse(&state, isDurable: false) == .sessionForgotten)
        #expect(refuse(&state, isDurable: true) == .triesAgain)
        #expect(state.isReturning && state.reopensAt == start)
        state.renew(patience: nil, now: start)
        #expect(refuse(&state, isDurable: false) == .triesAgain)
        #expect(state.lastRefusal == "unknown" && state.reopensAt > start)
    }

    @Test(arguments: [ConnectionState.closing(givesUpAt: .origin), .over])
    func `A connection that ends stays so`(ending: ConnectionState) {
        var state = ending
        state.welcome()
        state.reopen()
        #expect(refuse(&state, isDurable: true) == .closed)
        #expect(state.observe(isReachable: false, patience: nil, now: start) == nil)
        #expect(state == ending)
    }
}
