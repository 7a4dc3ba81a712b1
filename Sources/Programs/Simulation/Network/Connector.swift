// The connecting side of a session, for workers and clients. It connects, sends the hello, reconnects and
// resumes.

import SessionCore
import TaskModel

final class Connector {
    enum Event {
        case welcomed(resumed: Bool)
        case received([Record])
        case interrupted
        /// The session has ended, and a new one can be started. `closed`: the scheduler said goodbye.
        case ended(closed: Bool)
    }

    var link: Link
    /// The current connection.
    private(set) var connection: Int?
    /// When the last welcome arrived, in true time; nil while disconnected.
    private(set) var connectedSince: Instant?
    /// The incarnation of a client's session, which the scheduler has sent.
    private(set) var incarnation: UInt64?
    private let node: Int
    private let generation: Int
    private var events: [Event] = []
    private var history = ConnectionHistory()

    init(_ id: SessionID, node: Int, generation: Int, policy: SessionPolicy, now: Instant) {
        self.node = node
        self.generation = generation
        link = Link(Session(id, side: .connecting, epoch: Epoch(0), policy: policy, now: now))
        link.absorb(.opened, now: now)
    }

    var id: SessionID { link.session.id }

    /// Handles a frame that has arrived over this connection, and appends the resulting events to `events`.
    func take(
        _ frame: Frame, over connection: Int, now: Instant, world: World, into events: inout [Event]
    ) {
        guard connection == self.connection, frame.session == id else { return }
        history.heard(at: world.now)
        let delivers: Bool
        switch frame.kind {
        case .hello: return
        case .welcome(let epoch, let received, let begun, let incarnation, let heartbeat, let lease):
            // A later welcome may be that of another session, which has none of this client's tasks.
            self.incarnation = self.incarnation ?? incarnation
            // These peers know one scheduler, and do not search for another.
            link.absorb(
                .termsReceived(heartbeat: heartbeat, lease: lease, silence: .zero, isDurable: false), now: now
            )
            let event = SessionEvent.welcomeReceived(
                epoch: epoch, received: received, version: 1, begun: begun)
            delivers = absorb(event, now, world)
        case .refusal(let hello):
            delivers = absorb(.refusalReceived(hello: hello), now, world)
        case .data, .acknowledge, .resend, .goodbye:
            guard let event = frame.event else { return }
            delivers = absorb(event, now, world)
        }
        passOn(&events)
        if delivers { events.append(.received(frame.records)) }
    }

    func connectionLost(_ lost: Int, now: Instant, world: World, into events: inout [Event]) {
        guard lost == connection else { return }
        history.cut()
        _ = absorb(.connectionLost, now, world)
        passOn(&events)
    }

    /// Sends what was written, and keeps the session alive. Called at the end of each turn.
    func flush(now: Instant, world: World, into events: inout [Event]) {
        link.closeFrame(now: now)
        link.decide(now: now)
        _ = run(now, world)
        passOn(&events)
        link.session.checkInvariants()
        if let fault = link.fault { world.complain("node \(node): \(fault)", nil) }
    }

    func close(now: Instant, world: World) {
        link.closeFrame(now: now)
        link.absorb(.closeRequested, now: now)
        _ = run(now, world)
        events.removeAll()
    }

    /// The process has ended. If its machine is gone as well, nobody is told that the connection is closed.
    func vanish(closing: Bool = false, world: World) {
        if let connection, closing || world.random.happens(500) { world.network.close(connection) }
        connection = nil
    }

    private func passOn(_ all: inout [Event]) {
        if events.isEmpty { return }
        all += events
        events.removeAll()
    }

    private func absorb(_ event: SessionEvent, _ now: Instant, _ world: World) -> Bool {
        link.absorb(event, now: now)
        return run(now, world)
    }

    private func run(_ now: Instant, _ world: World) -> Bool {
        var delivers = false
        var next = 0
        while next < link.actions.count {
            let action = link.actions[next]
            world.count(SessionActionName(action))
            if case .deliver = action { delivers = true } else { perform(action, world) }
            next += 1
        }
        link.actions.removeAll(keepingCapacity: true)
        return delivers
    }

    private func perform(_ action: SessionAction, _ world: World) {
        switch action {
        case .connect:
            judge(
                history.connects(
                    at: world.now, policy: link.session.policy, faultFreeSince: world.faultFreeSince),
                world)
            if connection == nil { connection = world.network.open(by: node) }
        case .disconnect:
            history.disconnected(at: world.now, policy: link.session.policy)
            if let connection { world.network.close(connection) }
            connection = nil
        case .sendHello(let received):
            let hello = Frame.Kind.hello(
                epoch: link.session.epoch, received: received, begun: link.session.begun,
                generation: generation)
            send(Frame(session: id, kind: hello), world)
        case .transmit(let number): send(link.dataFrame(number), world)
        case .sendAcknowledge(let last): send(link.acknowledgement(last), world)
        case .sendResend(let first): send(link.resendRequest(first), world)
        case .sendGoodbye: send(link.goodbye(), world)
        case .drop(let number): link.drop(through: number)
        case .established(let resumed):
            connectedSince = world.now
            history.established(at: world.now)
            world.auditor.welcomed(id)
            events.append(.welcomed(resumed: resumed))
        case .interrupted:
            connectedSince = nil
            judge(history.interrupted(at: world.now, lease: link.session.policy.lease), world)
            events.append(.interrupted)
        case .blocked, .unblocked: break
        case .ended(let ending):
            if ending != .closed, world.scheduler.keeps(id, begun: link.session.begun) {
                judge("a session ends as \(ending), and the scheduler keeps it", world)
            }
            link.forgetFrames()
            events.append(.ended(closed: ending == .closed))
        case .deliver, .ask, .sendWelcome, .sendRefusal:
            preconditionFailure("\(action) is not for the connecting side")
        }
    }

    private func judge(_ fault: String?, _ world: World) {
        if let fault { world.complain("node \(node): \(fault)", nil) }
    }

    private func send(_ frame: Frame, _ world: World) {
        guard let connection else { return }
        world.scheduler.written(frame, by: node)
        world.network.send(frame, over: connection, toScheduler: true)
    }
}
