internal import DequeModule
import Posix
internal import SessionCore
import TaskModel
internal import Wire
internal import ZeroMQ

// Handles incoming messages. An invalid message must not affect any peer but its sender.
extension Acceptor {
    /// Receives messages until a frame is to be delivered or an event has occurred. Nil if nothing is
    /// waiting or the budget of this turn is used up.
    func receive(_ now: Instant) -> AcceptorEvent? {
        for (index, listener) in listeners.enumerated() where !listener.isQuiet {
            while turn.hasRoom && events.isEmpty, let raw = listener.channel.receive() {
                turn.took(bytes: raw.frame.count)
                guard let peer = raw.peer else {
                    tally.malformed += 1
                    continue
                }
                let route = Route(listener: index, peer: peer)
                if let event = take(raw, from: route, now) { return event }
            }
        }
        return nil
    }

    /// Returns the frame if it is to be delivered.
    private func take(_ raw: consuming RawFrame, from route: Route, _ now: Instant) -> AcceptorEvent? {
        tally.framesReceived += 1
        do {
            if raw.isHandshake {
                let stream = listeners[route.listener].keyedStream(of: route.peer)
                greeted(try raw.handshake(), key: stream?.reader.curve?.peerKey, at: stream?.host, route, now)
                if let entry = table[route] {
                    let source = stream.flatMap { SourceConnection(descriptor: $0.descriptor.rawValue) }
                    entry.arriving = source.map(ArrivingBytes.init)
                }
                return nil
            }
            let header = try raw.header()
            guard let entry = table[route], entry.link.session.id == header.session else {
                answerUnknownSession(header, route)
                return nil
            }
            reception.hear(machine: entry.hearing.machine, now)
            if header.kind == .piece {
                turn.copied(bytes: try entry.pieces.add(raw))
            } else {
                try entry.pieces.insert(into: &raw.attachments, of: header)
            }
            if absorb(header.event, entry, now) { return .received(entry.handle, raw.received(header)) }
            if header.kind == .data { tally.framesIgnored += 1 }
        } catch {
            malformed("\(error)", route, now)
        }
        return nil
    }

    /// Answers a frame on a connection that has not sent a hello for the session of that frame.
    private func answerUnknownSession(_ header: FrameHeader, _ route: Route) {
        // The frame to which a piece belongs follows, and is answered.
        if header.kind == .goodbye || header.kind == .piece { return }
        if table[header.session] != nil {
            sendRefusal(
                .hello, field: "", message: "say hello on this connection", session: header.session, to: route
            )
        } else {
            refuseUnknown(header.session, route)
        }
    }

    func refuseUnknown(_ session: SessionID, _ route: Route?) {
        if isStandby {
            return sendRefusal(.standby, field: "", message: Self.standbyText, session: session, to: route)
        }
        sendRefusal(
            .session, field: "session",
            message: "session \(session) is unknown here or has expired: start a new one", session: session,
            to: route)
    }

    private func malformed(_ message: String, _ route: Route, _ now: Instant) {
        tally.malformed += 1
        let entry = table[route]
        sendRefusal(
            .malformed, field: "", message: message,
            session: entry?.link.session.id ?? SessionID(0), to: route)
        if let entry { absorb(.turnedAway, entry, now) }
    }

    // MARK: Hello

    private func greeted(
        _ hello: Handshake, key publicKey: String?, at address: String?, _ route: Route, _ now: Instant
    ) {
        guard hello.kind == .hello, hello.role != .scheduler else {
            return malformed("a scheduler does not take a \(hello.kind) of a \(hello.role)", route, now)
        }
        if let message = hello.mismatch(with: "the scheduler") {
            return sendRefusal(
                .version, field: "version", message: message, session: hello.session, to: route)
        }
        let isKeyed = listeners[route.listener].isKeyed
        let key = isKeyed ? keyOwner(publicKey, of: hello) : nil
        if isKeyed && key?.role.mayActAs(hello.role) != true {
            let role = key.map { "\($0.role)" } ?? "nobody"
            return sendRefusal(
                .unauthorised, field: "role",
                message: "a key for the role \(role) is not good for the role \(hello.role)",
                session: hello.session, to: route)
        }
        let hearing = hear(hello, from: address, now)
        if isStandby { return refuseUnknown(hello.session, route) }
        let event = SessionEvent.helloReceived(epoch: hello.epoch, received: hello.received)
        if let entry = table[hello.session] {
            guard entry.role == hello.role, entry.keyName == key?.name else {
                return sendRefusal(
                    .unauthorised, field: "session",
                    message: "session \(hello.session) belongs to another peer",
                    session: hello.session, to: route)
            }
            // A late hello of an earlier session with this id would acknowledge frames that it never saw.
            if let begun = hello.fields["begun"]?.unsigned, begun != entry.link.session.begun {
                return refuseUnknown(hello.session, route)
            }
            takeOver(route, from: entry, now)
            table.move(entry, to: route)
            entry.publicKey = publicKey
            absorb(event, entry, now)
            exemptFromStallTimeout(entry)
        } else {
            open(hello, event, keyName: key?.name, route, now)
            if let entry = table[hello.session] { (entry.hearing, entry.publicKey) = (hearing, publicKey) }
        }
    }

    private func open(
        _ hello: Handshake, _ event: SessionEvent, keyName: String?, _ route: Route, _ now: Instant
    ) {
        guard table.count < configuration.sessionsMax else {
            return sendRefusal(
                .limit, field: "sessions",
                message:
                    "this scheduler serves at most \(configuration.sessionsMax) sessions; try again later",
                session: hello.session, to: route)
        }
        takeOver(route, from: nil, now)
        var policy = configuration.policy
        policy.heartbeat = configuration.heartbeat
        if hello.role == .client {
            policy.isPatient = listeners[route.listener].isLocal
            policy.lease = clientLease(asked: hello.fields["lease_ms"]?.unsigned, isLocal: policy.isPatient)
        } else {
            policy.lease = configuration.workerLease
        }
        let session = Session(
            hello.session, side: .accepting, epoch: configuration.epoch, policy: policy, now: now)
        let entry = table.insert(session, hello: hello, keyName: keyName, route: route)
        absorb(event, entry, now)
        guard !entry.link.session.hasEnded else { return }
        entry.isAnnounced = true
        let words = Hello(role: hello.role, session: hello.session, fields: hello.fields, keyName: keyName)
        events.append(.opened(entry.handle, words))
    }

    /// A client may ask for a lease, but gets at least three heartbeats.
    private func clientLease(asked milliseconds: UInt64?, isLocal: Bool) -> Interval {
        guard let milliseconds else {
            return isLocal
                ? min(configuration.detachedClientLease, configuration.clientLease)
                : configuration.clientLease
        }
        let asked = Interval.milliseconds(Int64(min(milliseconds, UInt64(Int32.max))))
        return min(max(asked, configuration.heartbeat * 3), configuration.clientLeaseMax)
    }

    /// Keeps the connection of an admitted local client open even if the client does not read.
    func exemptFromStallTimeout(_ entry: AcceptedSession) {
        guard entry.link.session.policy.isPatient, let route = entry.route else { return }
        listeners[route.listener].channel.exemptFromStallTimeout(route.peer, !entry.link.session.hasEnded)
    }

    /// A connection carries one session. Another session that used this connection before has lost it.
    private func takeOver(_ route: Route, from entry: AcceptedSession?, _ now: Instant) {
        guard let other = table[route], other !== entry else { return }
        table.move(other, to: nil)
        absorb(.connectionLost, other, now)
    }

    /// The role and the name that the allow-list gives to the key of a connection. A worker's key counts as
    /// a client's if the hello has a pass, which the server has to check; see `Hello.hasBorrowedKey`.
    private func keyOwner(_ publicKey: String?, of hello: Handshake) -> (role: Role, name: String)? {
        guard let publicKey, let owner = configuration.keys?.list.keys[publicKey] else { return nil }
        let (role, name) = (owner.role, owner.name)
        guard role == .worker, hello.role == .client, let pass = TaskPass(hello.fields) else {
            return (role, name)
        }
        return (.client, pass.keyName(withWorkerKey: name))
    }
}
