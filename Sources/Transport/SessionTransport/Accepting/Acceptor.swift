internal import DequeModule
package import Posix
internal import SessionCore
package import TaskModel
package import Wire
package import ZeroMQ

/// The scheduler's side of all sessions, on any number of addresses.
///
/// In each turn of the loop, call `wait` or poll `pollDescriptor` until `wakeUp`; call `next` until it
/// returns nil; write records into the links of sessions; then call `flush`. Use it from one thread only.
/// Calls with an invalid handle are ignored.
package final class Acceptor {
    var configuration: AcceptorConfiguration
    /// Whether every peer is told to look for the leader elsewhere.
    var isStandby = false
    let listeners: [Listener]
    var table = SessionTable()
    var events = Deque<AcceptorEvent>()
    var sender = FrameSender()
    var actions: [SessionAction] = []
    var tally = AcceptorCounters()
    package internal(set) var reception = Reception()
    /// How often the list of keys has been replaced.
    package internal(set) var keyListChanges = 0
    /// The keys of the file, and the ids of those that the state has revoked.
    lazy var listedKeys: AllowList? = configuration.keys?.list
    var revokedKeys: Set<String> = []

    private var poller: Poller
    private let reserve = DescriptorReserve()
    var turn = TurnBudget()
    /// The earliest time at which a session may need `decide`.
    private var scanDue = Instant.distantFuture
    /// No lease expires before this time, because the loop was stalled and has not read what its peers sent.
    private var graceUntil = Instant.origin
    private var plannedTurn = Instant.distantFuture
    /// When the first frame is due that `flush` has held back.
    private var heldDue = Instant.distantFuture

    /// Tokens below this one are those of the caller.
    private static let firstToken = UInt64(UInt64.bitWidth)

    /// Binds all addresses.
    package init(_ configuration: AcceptorConfiguration, context: Context) throws(TransportError) {
        self.configuration = configuration
        var listeners: [Listener] = []
        for address in configuration.addresses {
            listeners.append(try Listener(at: address, configuration, context: context))
        }
        do {
            let poller = try Poller()
            for (token, listener) in zip(Self.firstToken..., listeners) {
                try poller.watch(listener.channel.descriptor, token: token)
            }
            self.poller = poller
        } catch {
            throw TransportError("the scheduler cannot wait for its sockets: \(error)")
        }
        self.listeners = listeners
    }

    /// Serves the sessions of one channel of the caller, for example a simulated network. There is nothing to
    /// poll, so the caller decides when to run a turn.
    /// - Parameter isLocal: whether the channel reports the end of each peer reliably.
    package init(
        _ configuration: AcceptorConfiguration, over channel: any Channel, isLocal: Bool
    ) throws(TransportError) {
        self.configuration = configuration
        listeners = [Listener(over: channel, isLocal: isLocal)]
        do {
            poller = try Poller()
        } catch {
            throw TransportError("the scheduler cannot wait for its sockets: \(error)")
        }
    }

    /// The addresses as bound: a tcp port 0 is replaced by the port that the system chose.
    package var addresses: [Address] { listeners.map(\.address) }

    /// Readable when there is something to do. The descriptor stays the same for the life of the acceptor.
    package var pollDescriptor: Int32 { poller.rawValue }

    /// Lets `wait` also end when a descriptor of the caller is readable.
    /// - Parameter bit: from 0 to 63; it stands for the descriptor in the result of `wait`.
    package func watch(_ descriptor: Int32, bit: Int) throws(PosixError) {
        try poller.watch(descriptor, token: UInt64(bit))
    }

    /// Undoes `watch`. Call it before the descriptor is closed.
    package func unwatch(_ descriptor: Int32) throws(PosixError) { try poller.unwatch(descriptor) }

    /// Sleeps until there is input, or until the deadline. Unlike polling `pollDescriptor`, this tells the
    /// acceptor which addresses have input, so the next turn does not ask the system about the others.
    /// - Returns: the bits of the caller's descriptors that are readable.
    package func wait(until deadline: Instant, now: Instant) throws(PosixError) -> UInt64 {
        var readable: UInt64 = 0
        for listener in listeners { listener.isQuiet = !listener.channel.hasInput }
        for ready in try poller.wait(until: deadline, now: now) {
            if ready.token < Self.firstToken {
                readable |= 1 << ready.token
            } else {
                listeners[Int(ready.token - Self.firstToken)].isQuiet = false
            }
        }
        return readable
    }

    /// When the loop must run again even if nothing arrives. It is in the past if input is already waiting.
    package var wakeUp: Instant {
        if !events.isEmpty { return .origin }
        var due = min(scanDue, heldDue)
        for listener in listeners {
            if listener.channel.hasInput { return .origin }
            due = min(due, listener.channel.wakeUp)
        }
        return due
    }

    /// The next event. Nil when all waiting input has been handled, or when the budget of this turn is used
    /// up; then `wakeUp` is in the past.
    package func next(now: Instant) -> AcceptorEvent? {
        noticeStall(now)
        while true {
            if let event = events.popFirst() { return event }
            if let event = receive(now) { return event }
            if events.isEmpty { return nil }
        }
    }

    /// Accepts a session. `heartbeat_ms`, `lease_ms` and `resumed` are added to the fields.
    package func welcome(_ session: TransportHandle, fields: [Field], now: Instant) {
        guard let entry = table[session] else { return }
        entry.grantedFields = fields
        absorb(.granted, entry, now)
        exemptFromStallTimeout(entry)
    }

    /// Rejects a session, at its hello or later (after a malformed record). Its handle becomes invalid.
    package func refuse(
        _ session: TransportHandle, _ code: RefusalCode, field: String, message: String, now: Instant
    ) {
        guard let entry = table[session] else { return }
        entry.isAnnounced = false
        sendRefusal(code, field: field, message: message, session: entry.link.session.id, to: entry.route)
        absorb(.turnedAway, entry, now)
    }

    /// The link to which records for a session are written; nil if the handle is invalid.
    package func link(_ session: TransportHandle) -> OutgoingLink? { table[session]?.link }

    /// Sends what was written to all links, sends acknowledgements and checks leases. Call it at the end of
    /// each turn.
    package func flush(now: Instant) {
        if let list = configuration.keyWatch?.take() { follow(list, now) }
        // The indices stay valid if a session ends during this loop. No records are written meanwhile.
        var held = 0
        heldDue = .distantFuture
        for position in table.touched.places.indices {
            let place = table.touched.places[position]
            guard let entry = table.at(place), entry.link.isTouched else { continue }
            if entry.link.due <= now {
                flush(entry, now)
            } else {
                table.touched.places[held] = place
                (held, heldDue) = (held + 1, min(heldDue, entry.link.due))
            }
        }
        table.touched.places.removeSubrange(held...)
        if now >= scanDue && turn.hasRoom { scan(now) }
        for listener in listeners {
            listener.endTurn(now: now, reserve) { trouble in
                switch trouble {
                case .handshakeFailed, .unknownKey: tally.unauthorised += 1
                case .noDescriptors: break
                }
                events.append(.troubled(trouble))
            }
        }
        turn = TurnBudget()
        plannedTurn = scanDue
    }

    /// Sends a goodbye to one session. Its handle becomes invalid.
    package func close(_ session: TransportHandle, now: Instant) {
        guard let entry = table[session] else { return }
        flush(entry, now)
        entry.isAnnounced = false
        absorb(.closeRequested, entry, now)
    }

    /// Ends a session as the end of its lease does. Simulations without heartbeats have no other way.
    package func expire(_ session: SessionID, now: Instant) {
        if let entry = table[session] { absorb(.turnedAway, entry, now) }
    }

    /// Serves peers from now on.
    package func lead(_ epoch: Epoch) {
        configuration.epoch = epoch
        isStandby = false
    }

    /// Sends what was written, and ends all sessions without a goodbye and without events. Their peers, and
    /// all that come until `lead`, are told to look for the leader elsewhere.
    package func standBy(now: Instant) {
        if !isStandby { rememberWorkers(now) }
        isStandby = true
        for place in table.places {
            guard let entry = table.at(place) else { continue }
            flush(entry, now)
            refuse(entry.handle, .standby, field: "", message: Self.standbyText, now: now)
        }
        events = Deque()
    }

    static let standbyText = "this scheduler is a standby; give the addresses of all schedulers"

    package var counters: AcceptorCounters {
        var counters = tally
        counters.framesSent = sender.sent
        return counters
    }

    /// Checks the state of all sessions. For tests and the simulator.
    package func checkInvariants() {
        for place in table.places { table.at(place)?.link.session.checkInvariants() }
    }

    // MARK: Turns

    private func flush(_ entry: AcceptedSession, _ now: Instant) {
        let link = entry.link
        link.closeFrame()
        link.isTouched = false
        for frame in link.closed where !link.session.hasEnded {
            link.kept.append(frame)
            absorb(.frameClosed(bytes: frame.bytes), entry, now)
        }
        link.closed.removeAll(keepingCapacity: true)
    }

    /// If the loop runs later than planned (a suspended process, a paused machine), the silence of its peers
    /// means nothing: their frames may still be in the kernel's buffers.
    private func noticeStall(_ now: Instant) {
        guard plannedTurn != .distantFuture else { return }
        if now > plannedTurn + configuration.heartbeat { graceUntil = now + configuration.heartbeat * 2 }
        plannedTurn = .distantFuture
    }

    private func scan(_ now: Instant) {
        if now >= reception.reviewDue { reviewSilence(now) }
        scanDue = reception.reviewDue
        for place in table.places {
            guard let entry = table.at(place) else { continue }
            if let sign = entry.arriving?.signOfLife(for: entry.link.session, now: now) {
                reception.hear(machine: entry.hearing.machine, now)
                absorb(sign, entry, now)
            }
            if entry.link.session.wakeUp <= now {
                if entry.link.session.leaseEnd <= now { reviewSilence(now) }
                if entry.link.session.leaseEnd <= now && now < graceUntil {
                    scanDue = min(scanDue, graceUntil)
                    continue
                }
                entry.link.session.decide(now: now, into: &actions)
                run(entry, now)
            }
            scanDue = min(scanDue, entry.link.session.wakeUp)
        }
    }

    /// Passes an event to the core of a session and performs the resulting actions. Returns true if the
    /// frame that caused the event is to be delivered.
    @discardableResult func absorb(_ event: SessionEvent, _ entry: AcceptedSession, _ now: Instant) -> Bool {
        entry.link.session.absorb(event, now: now, into: &actions)
        let delivers = run(entry, now)
        scanDue = min(scanDue, entry.link.session.wakeUp)
        return delivers
    }
}

/// How much a loop may receive before it has to make decisions and send.
struct TurnBudget {
    private var frames = 0
    private var bytes = 0

    var hasRoom: Bool { frames < Limits.framesPerTurnMax && bytes < Limits.frameBytesPerTurnMax }

    mutating func took(bytes count: Int) {
        frames += 1
        bytes += count
    }

    /// Part of a frame that was already counted had to be copied.
    mutating func copied(bytes count: Int) { bytes += count }
}
