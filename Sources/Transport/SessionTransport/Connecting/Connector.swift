internal import DequeModule
import Posix
internal import SessionCore
package import TaskModel
package import Wire
package import ZeroMQ

package struct ConnectorConfiguration: Sendable {
    /// The schedulers of one cluster, at least one. See `Address.list`.
    package var addresses: [Address]
    /// The path of a `SchedulerList`, whose addresses replace these before each reconnection.
    package var list: String?
    /// Required for tcp.
    package var keys: PeerKeys?
    package var role: Role
    package var fields: [Field]

    package init(address: Address, keys: PeerKeys? = nil, role: Role, fields: [Field]) {
        self.init(addresses: [address], keys: keys, role: role, fields: fields)
    }

    package init(addresses: [Address], keys: PeerKeys? = nil, role: Role, fields: [Field]) {
        self.addresses = addresses
        self.keys = keys
        self.role = role
        self.fields = fields
    }
}

package enum ConnectorEvent {
    /// The session is open. If `resumed` is true, it is the previous session, and nothing was lost.
    case welcomed(Welcome, resumed: Bool)
    case received(ReceivedFrame)
    /// The connection is lost and is being restored. Records can still be written; they are sent later.
    case interrupted
    /// Enough has been acknowledged, so `link.isBlocked` is false again.
    case unblocked
    /// The scheduler refuses this session. The code "session" in `refusal` means that the scheduler does not
    /// know the session, or no longer does: tasks that run for it are void, and `restart` begins a new one.
    /// No further events follow until `restart`. The codes "standby" and "epoch" never arrive here.
    case refused(Refusal)
    /// The scheduler sent a goodbye. No further events follow until `restart`.
    case closed
}

/// One session with a scheduler, from the connecting side: a worker or a Swift client. It connects, sends a
/// hello, reconnects with increasing delays, resumes the session and resends lost frames. Among several
/// addresses it looks for the leader, see `LeaderSearch`.
///
/// In each turn of the loop, poll `pollDescriptor` until `wakeUp`; call `next` until it returns nil; write
/// records into `link`; then call `flush`. Use it from one thread only.
package final class Connector {
    package let link: OutgoingLink
    /// Why there is no connection, as text for the message of a caller's timeout; nil if no problem is
    /// known.
    package var trouble: String? { troubles.text }

    private var troubles: Troubles
    private var configuration: ConnectorConfiguration
    private let context: Context
    private let poller: Poller
    private unowned let simulation: (any ConnectorSimulation)?
    private let touched = TouchedLinks()
    private var connection: Connection?
    /// The addresses that have a name, once they have been tried.
    private var names: [Address: HostName] = [:]
    private var sender = FrameSender()
    private var actions: [SessionAction] = []
    private var events = Deque<ConnectorEvent>()
    private var welcome = Welcome(epoch: Epoch(0), fields: [])
    private var refusal: Refusal?
    private var turn = TurnBudget()
    /// The attachments that are arriving over this connection.
    private var pieces = PieceAssembly()
    private var arriving: ArrivingBytes?
    /// The numeric address at which the scheduler has last answered; nil unless that was over tcp.
    package private(set) var schedulerHost: String?

    /// Starts to connect. Nothing is sent before the first `flush`. `session` must be 64 random bits.
    package init(
        _ configuration: ConnectorConfiguration, session: SessionID, context: Context, now: Instant,
        simulation: (any ConnectorSimulation)? = nil
    ) throws(TransportError) {
        if case .tcp = configuration.addresses[0], let keys = configuration.keys,
            !keys.role.mayActAs(configuration.role)
        {
            throw TransportError(
                "the key file is for the role \(keys.role), not for \(configuration.role): use the right one")
        }
        self.configuration = configuration
        self.context = context
        self.simulation = simulation
        troubles = Troubles(addresses: configuration.addresses.count)
        do {
            poller = try Poller(isSimulated: simulation != nil)
        } catch {
            throw TransportError("cannot connect to \(configuration.addresses[0]): \(error)")
        }
        let search = LeaderSearch(
            addresses: configuration.addresses.count, keepsID: configuration.role != .worker)
        let policy = simulation?.policy ?? SessionPolicy()
        var core = Session(
            session, side: .connecting, epoch: Epoch(0), policy: policy, search: search, now: now)
        core.absorb(.opened, now: now, into: &actions)
        link = OutgoingLink(core, touched: touched, place: 0)
        // Fail here if the address or key can never work, instead of retrying forever.
        try connect()
    }

    /// Whether the scheduler has welcomed the session and, as far as this side knows, is still connected.
    package var isEstablished: Bool { link.session.isEstablished }

    package var session: SessionID { link.session.id }

    /// For how long the scheduler may keep the session through an outage of the network.
    package var outageMax: Interval {
        .milliseconds(Int64(clamping: welcome.fields["outage_ms"]?.unsigned ?? 0))
    }

    /// The address that is in use, or is tried next.
    package var address: Address { configuration.addresses[place] }

    private var place: Int { link.session.search.place }

    /// Readable when there is something to do. The descriptor stays the same for the life of the connector.
    package var pollDescriptor: Int32 { poller.rawValue }

    /// When the loop must run again even if nothing arrives. It is in the past if input is already waiting.
    package var wakeUp: Instant {
        if !events.isEmpty { return .origin }
        if connection?.hasInput == true { return .origin }
        return link.session.wakeUp
    }

    /// The next event. Nil when all waiting input has been handled, or when the budget of this turn is used
    /// up; then `wakeUp` is in the past.
    package func next(now: Instant) -> ConnectorEvent? {
        while true {
            if let event = events.popFirst() { return event }
            if readReport(now) { continue }
            guard turn.hasRoom, let connection,
                let raw = connection.channel.receive()
            else { return nil }
            turn.took(bytes: 0)
            if let frame = take(raw, now) { return .received(frame) }
        }
    }

    /// Sends what was written, sends acknowledgements and heartbeats. Call it at the end of each turn.
    package func flush(now: Instant) {
        turn = TurnBudget()
        connection?.endTurn(now: now)
        link.closeFrame()
        link.isTouched = false
        touched.places.removeAll(keepingCapacity: true)
        if !link.session.hasEnded {
            for frame in link.closed {
                link.kept.append(frame)
                absorb(.frameClosed(bytes: frame.bytes), now)
            }
            if let sign = arriving?.signOfLife(for: link.session, now: now) { absorb(sign, now) }
            let greeted = link.session.isGreeting && link.session.search.isQuick ? place : nil
            link.session.decide(now: now, into: &actions)
            if let greeted, !link.session.isGreeting {
                troubles.noteSilence(of: configuration.addresses[greeted], at: greeted)
            }
            _ = run(now)
        }
        link.closed.removeAll(keepingCapacity: true)
        simulation?.flushed(link.session)
    }

    /// Begins a new session, after `refused` or `closed`. Unacknowledged records are dropped. It starts at
    /// the address that has answered last. A returning client passes the id of its old session.
    package func restart(session: SessionID, fields: [Field], now: Instant) {
        disconnect()
        configuration.fields = fields
        link.forgetFrames()
        let policy = simulation?.policy ?? SessionPolicy()
        link.session = link.session.successor(session, policy: policy, now: now)
        absorb(.opened, now)
    }

    /// Sends what was written before, then a goodbye. The scheduler drops everything that the session owned.
    package func close(now: Instant) {
        flush(now: now)
        absorb(.closeRequested, now)
    }

    // MARK: Incoming messages

    private func take(_ raw: consuming RawFrame, _ now: Instant) -> ReceivedFrame? {
        do {
            if raw.isHandshake {
                if case .tcp = address, let source = SourceConnection(of: raw.frame) {
                    arriving = ArrivingBytes(over: source)
                    // This fails if the connection is already lost, and then another handshake follows.
                    schedulerHost = try? tcpAddress(of: source.descriptor, peer: true).host
                }
                greeted(try raw.handshake(), now)
                return nil
            }
            let header = try raw.header()
            guard header.session == session else { return nil }
            if header.kind == .piece {
                turn.copied(bytes: try pieces.add(raw))
            } else {
                try pieces.insert(into: &raw.attachments, of: header)
            }
            return absorb(header.event, now) ? raw.received(header) : nil
        } catch {
            troubles.note("the scheduler at \(address) sent what cannot be read: \(error)", at: place)
            return nil
        }
    }

    private func greeted(_ handshake: Handshake, _ now: Instant) {
        guard handshake.session == session else { return }
        // Whatever it answers, even that it is a standby, it will never serve this peer.
        if let message = handshake.mismatch(with: "this \(configuration.role)") {
            refusal = Refusal(code: RefusalCode.version.rawValue, field: "", message: message)
            absorb(.refusalReceived(hello: false), now)
            return
        }
        switch handshake.kind {
        case .hello:
            return
        case .welcome:
            welcome = Welcome(epoch: handshake.epoch, fields: handshake.fields)
            func time(_ field: String) -> Interval {
                .milliseconds(Int64(min(handshake.fields[field]?.unsigned ?? 0, UInt64(Int32.max))))
            }
            let terms = SessionEvent.termsReceived(
                heartbeat: time("heartbeat_ms"), lease: time("lease_ms"), silence: time("silence_ms"),
                isDurable: handshake.fields["durability"] != nil)
            link.session.absorb(terms, now: now, into: &actions)
            let event = SessionEvent.welcomeReceived(
                epoch: handshake.epoch, received: handshake.received,
                begun: handshake.fields["begun"]?.unsigned ?? 0)
            absorb(event, now)
        case .refusal:
            let refusal = handshake.refusal
            if let code = RefusalCode(rawValue: refusal.code), code == .standby || code == .epoch {
                let state = code == .standby ? "is a standby" : "has an older epoch than the last leader"
                troubles.noteAnswer("the scheduler at \(address) \(state)", at: place)
                absorb(.notLeader(isEpochOld: code == .epoch), now)
                return
            }
            self.refusal = refusal
            absorb(.refusalReceived(hello: refusal.code == RefusalCode.hello.rawValue), now)
        }
    }

    /// Returns true if there was a report.
    private func readReport(_ now: Instant) -> Bool {
        guard let connection, let report = connection.nextReport() else { return false }
        troubles.note(report, of: address, at: place)
        var isLost = connection.isOver || report == .lost
        // libzmq would try the same address again, with growing delays.
        if case .unanswered = report, link.session.search.isQuick || names[address] != nil { isLost = true }
        if report == .connected || report == .keyRefused { names[address]?.answered() }
        if connection.isOver { disconnect() }
        if isLost { absorb(.connectionLost, now) }
        return true
    }

    // MARK: Actions of the core

    /// Returns true if the frame that caused the event is to be delivered.
    @discardableResult private func absorb(_ event: SessionEvent, _ now: Instant) -> Bool {
        simulation?.absorbs(event)
        link.session.absorb(event, now: now, into: &actions)
        return run(now)
    }

    private func run(_ now: Instant) -> Bool {
        var delivers = false
        // Iterate by index, because an action may cause further ones.
        var index = 0
        while index < actions.count {
            simulation?.performs(actions[index], in: link.session)
            if case .deliver = actions[index] { delivers = true } else { perform(actions[index], now) }
            index += 1
        }
        actions.removeAll(keepingCapacity: true)
        return delivers
    }

    private func perform(_ action: SessionAction, _ now: Instant) {
        switch action {
        case .connect:
            followList(now)
            do {
                try connect()
            } catch {
                troubles.note(error.description, at: place)
                link.session.absorb(.connectionLost, now: now, into: &actions)
            }
        case .disconnect: disconnect()
        case .sendHello(let received): sendHello(received)
        case .transmit(let number):
            guard let connection else { return }
            let frame = link.kept[number]
            _ = sender.send(frame, number: number, of: link.session, to: nil, over: connection.channel)
        case .sendAcknowledge(let last): sendControl(.acknowledge, last)
        case .sendResend(let first): sendControl(.resend, first)
        case .sendGoodbye:
            sendControl(.goodbye, 0)
            connection?.linger()
        case .drop(let number): link.drop(through: number)
        case .established(let resumed):
            refusal = nil
            troubles.clear()
            events.append(.welcomed(welcome, resumed: resumed))
        case .interrupted: events.append(.interrupted)
        case .blocked: return
        case .unblocked: events.append(.unblocked)
        case .ended(let ending): ended(ending)
        case .deliver, .ask, .sendWelcome, .sendRefusal:
            preconditionFailure("\(action) is not for the connecting side")
        }
    }

    private func followList(_ now: Instant) {
        guard connection == nil, let text = configuration.list.flatMap(SchedulerList.read),
            let addresses = try? Address.list(text), addresses != configuration.addresses
        else { return }
        configuration.addresses = addresses
        troubles = Troubles(addresses: addresses.count)
        link.session.absorb(.addressesReplaced(count: addresses.count), now: now, into: &actions)
    }

    private func connect() throws(TransportError) {
        // `init` has already made the first connection.
        guard connection == nil else { return }
        if let simulation { return connection = Connection(simulation.connect(to: place)) }
        let name = names[address] ?? HostName(of: address)
        names[address] = name
        let made = try Connection(
            to: name?.next() ?? address, keys: configuration.keys, context: context,
            hasAlternatives: name != nil)
        do {
            for descriptor in made.descriptors { try poller.watch(descriptor, token: 0) }
        } catch {
            throw TransportError("cannot connect to \(address): \(error)")
        }
        connection = made
    }

    private func disconnect() {
        // libzmq closes the descriptor of a socket later, in its own thread. Therefore the descriptor must
        // be removed from the poller explicitly.
        guard let connection else { return }
        for descriptor in connection.descriptors { try? poller.unwatch(descriptor) }
        simulation?.disconnect()
        self.connection = nil
        arriving = nil
        pieces = PieceAssembly()
    }

    private func sendHello(_ received: UInt64) {
        guard let connection else { return }
        let resumed = received > 0 ? [Field("begun", .unsigned(link.session.begun))] : []
        let hello = Handshake(
            kind: .hello, role: configuration.role, session: session, epoch: link.session.epoch,
            received: received, fields: configuration.fields + resumed + [ProtocolVersion.releaseField])
        _ = sender.send(hello, to: nil, over: connection.channel)
    }

    private func sendControl(_ kind: FrameHeader.Kind, _ number: UInt64) {
        guard let connection else { return }
        _ = sender.send(kind, number: number, of: link.session, to: nil, over: connection.channel)
    }

    private func ended(_ ending: SessionEnding) {
        link.forgetFrames()
        switch ending {
        case .closed:
            events.append(.closed)
        case .refused:
            events.append(.refused(refusal ?? Refusal(code: "malformed", field: "", message: "refused")))
        case .forgotten, .lost, .gone:
            let message = "the scheduler does not know this session any more; start a new one"
            events.append(.refused(Refusal(code: "session", field: "session", message: message)))
        case .malformed:
            let message = "the scheduler acknowledged what was never sent"
            events.append(.refused(Refusal(code: "malformed", field: "", message: message)))
        }
    }
}

extension FrameHeader {
    /// The event that this frame means for the core of its session.
    var event: SessionEvent {
        switch kind {
        case .data: .dataReceived(number: number, acknowledged: acknowledged, epoch: epoch)
        case .acknowledge: .acknowledgeReceived(number: number, acknowledged: acknowledged, epoch: epoch)
        case .resend: .resendReceived(number: number, acknowledged: acknowledged, epoch: epoch)
        case .goodbye: .goodbyeReceived(epoch: epoch)
        // It shows that the peer is alive, and acknowledges like every frame.
        case .piece: .acknowledgeReceived(number: 0, acknowledged: acknowledged, epoch: epoch)
        }
    }
}
