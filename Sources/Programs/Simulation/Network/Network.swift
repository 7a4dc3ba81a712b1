import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// A frame on the simulated network. Its attachments are shared, not copied.
struct Frame {
    let bytes: [UInt8]
    let attachments: [MessagePart]

    var isHandshake: Bool { bytes.first == 0 }

    func handshake() throws -> Handshake {
        try Message(copying: bytes).withBytes { try Handshake(decoding: $0) }
    }

    func received() throws -> ReceivedFrame {
        let message = Message(copying: bytes)
        let header = try message.withBytes { try FrameHeader(decoding: $0) }
        return ReceivedFrame(header: header, frame: message, attachments: attachments)
    }

    func raw(from peer: UInt32?) -> RawFrame {
        RawFrame(Message(copying: bytes), attachments: attachments, peer: peer)
    }
}

/// A connection from a worker or client to one process of a scheduler, with all faults that affect frames.
/// The peer's production `Connector` uses it as its channel.
final class Connection: SimulatedConnection {
    unowned let peer: Peer
    unowned let scheduler: SchedulerNode
    /// The number by which the scheduler knows it.
    private(set) var number: UInt32 = .max
    /// False after the peer has closed the connection, or a fault has interrupted it.
    private(set) var isOpen = true
    private var isPeerTold = false
    private var inbox: ArraySlice<Frame> = []
    /// The last arrival in each direction. Frames keep their order, unless a fault reorders them.
    private var lastToScheduler = Instant.origin
    private var lastToPeer = Instant.origin

    private var world: World { peer.world }

    init(from peer: Peer, to scheduler: SchedulerNode) {
        self.peer = peer
        self.scheduler = scheduler
        let refusal = max(peer.refusedUntil, world.outageUntil, scheduler.downUntil) - world.now
        if refusal <= .zero {
            number = scheduler.accept(self)
        } else if world.setting.durability == .none || world.random.happens(300) {
            close()
        } else {
            // The quick search for a leader would otherwise use up the events of a run.
            close(tellingAfter: min(refusal, world.setting.schedulers > 1 ? .milliseconds(200) : .seconds(1)))
        }
    }

    /// - Parameter delay: nil if the peer has to find out itself.
    func close(tellingAfter delay: Interval? = .microseconds(200)) {
        isOpen = false
        guard let delay, peer.connection === self || number == .max else { return }
        world.plan(after: delay) { [self] in
            isPeerTold = true
            if peer.connection === self { peer.wake() }
        }
    }

    /// The scheduler reads what the peer wrote last before it notices that the connection is closed.
    var seemsOpenToScheduler: Bool {
        isOpen || lastToScheduler + world.setting.turnDelayMax + .milliseconds(1) >= world.now
    }

    func transmit(_ frame: Frame, toScheduler: Bool) {
        guard isOpen, (toScheduler ? peer.muteUntil : peer.deafUntil) <= world.now, !world.faultOccurs(.loss)
        else { return }
        var arrival = world.now + world.draw(world.setting.latency)
        if world.faultOccurs(.delay) { arrival = arrival + world.upTo(world.faults.delayMax) }
        if world.faultOccurs(.reordering) {
            arrival = arrival + world.upTo(.milliseconds(4))
        } else if toScheduler {
            arrival = max(arrival, lastToScheduler)
            lastToScheduler = arrival
        } else {
            arrival = max(arrival, lastToPeer)
            lastToPeer = arrival
        }
        let arrive = { [self] in
            if toScheduler { return scheduler.arrive(frame, over: self) }
            guard peer.connection === self, !isPeerTold else { return }
            inbox.append(frame)
            peer.wake()
        }
        world.plan(at: arrival, arrive)
        // The size of a handshake depends on the name of the machine.
        guard !frame.isHandshake else { return }
        world.hash.add(UInt64(frame.bytes.count))
        if world.faultOccurs(.duplication) { world.plan(at: arrival + world.upTo(.milliseconds(20)), arrive) }
    }

    // MARK: The peer's channel

    var descriptor: Int32 { -1 }
    var hasInput: Bool { !inbox.isEmpty || isPeerTold }
    var isOver: Bool { isPeerTold && inbox.isEmpty }

    func receive() -> RawFrame? { inbox.popFirst()?.raw(from: nil) }

    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
        transmit(Frame(bytes: frame.bytes, attachments: attachments), toScheduler: true)
        return .sent
    }

    func endTurn(now: Instant) {}
}
