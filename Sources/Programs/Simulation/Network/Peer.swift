import SessionCore
import SessionTransport
import TaskModel
import ZeroMQ

/// A worker or client: a node whose production `Connector` reaches the schedulers over the simulated network.
class Peer: Node, ConnectorSimulation {
    /// No socket is ever made in it.
    static let context = Context()

    var session = SessionID(0)
    private(set) var connection: Connection?
    /// When the last welcome arrived, in true time; nil while disconnected.
    private(set) var connectedSince: Instant?
    /// Until when its frames are lost, until when those to it are, and until when it cannot connect.
    var muteUntil = Instant.origin
    var deafUntil = Instant.origin
    private(set) var refusedUntil = Instant.origin
    private var begun: UInt64 = 0
    private var history = ConnectionHistory()
    private var frames = UnacknowledgedFrames()

    var policy: SessionPolicy { world.setting.acceptor.policy }

    final func connect(to place: Int) -> any SimulatedConnection {
        let made = Connection(from: self, to: world.schedulers[place])
        connection = made
        return made
    }

    final func disconnect() { connection.take()?.close(tellingAfter: nil) }

    // MARK: Faults

    func cutOff(for time: Interval) {
        world.note("\(name) is cut off for \(time.inMilliseconds) ms")
        refusedUntil = max(refusedUntil, world.now + time)
        connection?.close()
        if world.random.happens(750) { expireSession() }
    }

    /// The process ends. If its machine is gone as well, nobody is told that the connection is closed.
    final func vanish(closing: Bool) {
        if closing || world.random.happens(500) { disconnect() }
        (connection, connectedSince) = (nil, nil)
        expireSession()
    }

    /// Does what the lease would do with heartbeats, after the last frames have arrived.
    final func expireSession() {
        guard !world.setting.hasHeartbeats else { return }
        let latency = world.setting.latency.upperBound
        world.plan(after: latency + world.upTo(latency * world.random.element(of: [1, 20]))) {
            [self, session] in
            for scheduler in world.schedulers { scheduler.expire(session) }
        }
    }

    override func heal() {
        super.heal()
        (muteUntil, deafUntil, refusedUntil) = (.origin, .origin, .origin)
    }

    // MARK: Checks of the session

    /// The connector begins another session of the transport.
    final func forgetHistory() {
        (history, frames, connectedSince) = (ConnectionHistory(), UnacknowledgedFrames(), nil)
    }

    final func absorbs(_ event: SessionEvent) {
        switch event {
        case .frameClosed(let bytes): frames.add(bytes: bytes)
        case .connectionLost, .notLeader: history.cut()
        case .opened, .closeRequested: return
        case _: history.heard(at: world.now)
        }
    }

    final func performs(_ action: SessionAction, in session: borrowing Session) {
        world.coverage.sessionActions.count(SessionActionName(action))
        frames.note(action)
        var policy = session.policy
        if session.search.isQuick { policy.reconnectDelayMax = Limits.searchDelayMax }
        switch action {
        case .connect:
            let fault = history.connects(at: world.now, policy: policy, faultFreeSince: world.faultFreeSince)
            // Among several addresses, a peer goes on without a delay.
            if world.schedulers.count == 1 { judge(fault) }
        case .disconnect: history.disconnected(at: world.now, policy: policy)
        case .established(let resumed):
            if exchange(&begun, with: session.begun) != session.begun, resumed {
                judge("a new session is taken for the old one")
            }
            connectedSince = world.now
            history.established(at: world.now)
        case .interrupted:
            connectedSince = nil
            judge(history.interrupted(at: world.now, lease: policy.lease))
        case .ended(let ending):
            if ending != .closed, world.leader?.keeps(session.id, begun: session.begun) == true {
                judge("a session ends as \(ending), and the scheduler keeps it")
            }
            forgetHistory()
        case _: return
        }
    }

    final func flushed(_ session: borrowing Session) {
        session.checkInvariants()
        if turnsWithoutSleep > 200 { judge("its loop never sleeps") }
        judge(frames.fault(of: session))
    }

    private func judge(_ fault: String?) { if let fault { world.complain("\(name): \(fault)", nil) } }
}
