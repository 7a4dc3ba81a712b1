// The lifecycle of a session: handshake, lost connections, resumption and end.

import TaskModel

extension Session {
    // MARK: Connecting side

    mutating func open(_ now: Instant) {
        precondition(side == .connecting && phase == .idle, "a session is opened once, by who connects")
        phase = .waiting(until: now)
    }

    mutating func greet(_ now: Instant, _ actions: inout [SessionAction]) {
        actions.append(.connect)
        actions.append(.sendHello(received: received))
        phase = .greeting(deadline: now + search.timeout(atMost: policy.handshakeTimeout))
    }

    /// Sends a new hello over the same connection, because the peer does not know which session uses it.
    mutating func greetAgain(_ now: Instant, _ actions: inout [SessionAction]) {
        actions.append(.sendHello(received: received))
        phase = .greeting(deadline: now + search.timeout(atMost: policy.handshakeTimeout))
    }

    mutating func adoptTerms(_ heartbeat: Interval, _ lease: Interval, _ silence: Interval, _ isDurable: Bool)
    {
        if heartbeat > .zero { policy.heartbeat = heartbeat }
        // The scheduler may tolerate a long silence. This side reconnects to a silent scheduler much sooner.
        if lease > .zero { policy.lease = min(lease, policy.silenceMax) }
        if silence > .zero { policy.lease = min(silence, policy.lease) }
        search.isDurable = isDurable
    }

    mutating func welcome(
        _ epoch: Epoch, _ received: UInt64, _ begun: UInt64, _ now: Instant,
        _ actions: inout [SessionAction]
    ) {
        guard case .greeting = phase, epoch >= self.epoch else { return }
        search.found(isEstablished: !wasEstablished || begun == self.begun)
        if search.isDurable, wasEstablished, begun != self.begun { return meetNewLeader(epoch, &actions) }
        // A peer that has dropped the session would treat resent frames as new, and might start a task
        // twice that must not run twice. A peer that lacks frames it had acknowledged cannot be served
        // either, because they are no longer kept.
        guard !wasEstablished || begun == self.begun, received >= acknowledged, received <= lastNumber else {
            actions.append(.sendGoodbye)
            actions.append(.disconnect)
            return end(.forgotten, &actions)
        }
        self.epoch = epoch
        self.begun = begun
        let resumed = wasEstablished
        establish(now)
        establishedAt = now
        acknowledged(received, &actions)
        actions.append(.established(resumed: resumed))
        transmitKept(now, &actions)
    }

    mutating func refusal(_ hello: Bool, _ now: Instant, _ actions: inout [SessionAction]) {
        guard hello else {
            search.found(isEstablished: false)
            actions.append(.disconnect)
            return end(.refused, &actions)
        }
        // Several refusals may arrive, one for each frame that was sent before the new hello.
        if phase == .established { greetAgain(now, &actions) }
    }

    /// Closes the connection and goes on to the next address. After the loss of a link, and after each
    /// round of addresses, it waits for a delay that grows with each failure.
    mutating func retreat(_ now: Instant, _ actions: inout [SessionAction]) {
        let wasInUse = phase == .established
        if wasInUse {
            actions.append(.interrupted)
            // A welcome alone does not reset the delay. Otherwise a connection that always fails on its
            // first use, for example on a message that is too large for the memory, would be reopened
            // without a pause.
            if now >= establishedAt + policy.heartbeat { reconnects = 0 }
        }
        actions.append(.disconnect)
        if !search.advance() && !wasInUse {
            phase = .waiting(until: now)
            return
        }
        let doubled = policy.reconnectDelayMin * (1 << Int64(min(reconnects, 16)))
        let delay = min(doubled, search.isQuick ? Limits.searchDelayMax : policy.reconnectDelayMax)
        // Choose between half and all of the delay, so that a thousand workers do not reconnect at the same
        // time.
        let share = Int64(mix(id.rawValue &+ reconnects) & 1_023)
        reconnects += 1
        phase = .waiting(until: now + Interval(nanoseconds: delay.nanoseconds / 2 / 1_023 * (1_023 + share)))
    }

    // MARK: Accepting side

    mutating func hello(
        _ epoch: Epoch, _ received: UInt64, _ now: Instant,
        _ actions: inout [SessionAction]
    ) {
        precondition(side == .accepting, "only who accepts is greeted")
        guard epoch <= self.epoch else { return refuse(.epoch, .refused, &actions) }
        lastHeard = max(lastHeard, now)
        switch phase {
        case .idle:
            guard received == 0 else { return refuse(.session, .forgotten, &actions) }
            phase = .asked
            actions.append(.ask)
        case .asked:
            return
        case .established, .detached:
            guard received >= acknowledged, received <= lastNumber else {
                // Either the peer has lost its state, or this hello was overtaken by the hello of a later
                // connection. In the first case, the peer starts a new session, and this one ends with its
                // lease. In the second case, the next frame on the later connection is answered with a
                // request for a new hello.
                actions.append(.sendRefusal(.session))
                phase = .detached
                return
            }
            establish(now)
            acknowledged(received, &actions)
            actions.append(.sendWelcome(received: self.received, resumed: true))
            actions.append(.established(resumed: true))
            transmitKept(now, &actions)
        case .waiting, .greeting, .ended:
            preconditionFailure("not a phase of the accepting side, or over")
        }
    }

    mutating func grant(_ now: Instant, _ actions: inout [SessionAction]) {
        precondition(phase == .asked, "granted without having been asked")
        establish(now)
        actions.append(.sendWelcome(received: received, resumed: false))
        actions.append(.established(resumed: false))
        transmitKept(now, &actions)
    }

    private mutating func refuse(
        _ fault: SessionFault, _ ending: SessionEnding, _ actions: inout [SessionAction]
    ) {
        actions.append(.sendRefusal(fault))
        end(ending, &actions)
    }

    // MARK: Both sides

    private mutating func establish(_ now: Instant) {
        phase = .established
        wasEstablished = true
        lastHeard = max(lastHeard, now)
        lastRequest = nil
        lastResend = nil
        sentFrame(now)
    }

    mutating func loseConnection(_ now: Instant, _ actions: inout [SessionAction]) {
        switch phase {
        case .greeting:
            retreat(now, &actions)
        case .established:
            switch side {
            case .connecting: retreat(now, &actions)
            case .accepting:
                phase = .detached
                if policy.isPatient { lastHeard = max(lastHeard, now) }
                actions.append(.interrupted)
            }
        case .idle, .waiting, .asked, .detached, .ended:
            return
        }
    }

    mutating func close(_ actions: inout [SessionAction]) {
        if phase == .established { actions.append(.sendGoodbye) }
        if side == .connecting { actions.append(.disconnect) }
        end(.closed, &actions)
    }

    mutating func end(_ ending: SessionEnding, _ actions: inout [SessionAction]) {
        phase = .ended
        kept.removeAll()
        acknowledged = lastNumber
        actions.append(.ended(ending))
    }
}
