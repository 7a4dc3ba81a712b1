// How a client or worker finds the leader and talks to it. Frames are delayed, but arrive once and in order
// until their connection ends: the first world proves that sessions achieve this. A link is never resumed, so
// the end of a connection has the effect of an expired lease.

import SessionTransport
import TaskModel
import Wire
import ZeroMQ

protocol FailoverPeer: AnyObject {
    /// The session and the fields of the next hello.
    func hello() -> (session: SessionID, fields: [Field])
    func welcomed(_ welcome: Handshake)
    func take(_ record: LineRecord) throws
    /// A connection that was welcomed has ended.
    func disconnected()
}

/// One connection to one process of a scheduler.
final class PeerConnection {
    let session: SessionID
    fileprivate(set) var number: UInt32?
    fileprivate unowned let scheduler: Candidate
    fileprivate weak var link: PeerLink?
    /// That of the welcome, when it was sent.
    fileprivate var epoch = Epoch(0)
    fileprivate var (sent, received, acknowledged) = (UInt64(0), UInt64(0), UInt64(0))
    /// Frames of the peer that would arrive later are lost.
    fileprivate var arrivesUntil = Instant.distantFuture
    private unowned let world: FailoverWorld
    private var lastDown = Instant.origin

    fileprivate init(_ session: SessionID, to scheduler: Candidate, world: FailoverWorld) {
        self.session = session
        self.scheduler = scheduler
        self.world = world
    }

    /// Takes a frame from the scheduler.
    func deliver(_ bytes: [UInt8]) throws {
        let message = Message(copying: bytes)
        if bytes.first == 0 {
            let handshake = try message.withBytes { try Handshake(decoding: $0) }
            if handshake.kind == .welcome { epoch = handshake.epoch }
            return down { $0.take(handshake) }
        }
        let header = try message.withBytes { try FrameHeader(decoding: $0) }
        guard header.kind == .data else { return }
        let frame = ReceivedFrame(header: header, frame: message.copied(), attachments: [])
        let records = try LineRecord.all(in: frame)
        for record in records { try world.witness.sends(record, to: session, epoch: header.epoch.rawValue) }
        down { $0.take(records, number: header.number) }
    }

    /// The peer notices that the scheduler is gone or silent.
    func reset() { if link != nil { down { $0.searchAgain() } } }

    private func down(_ event: @escaping (PeerLink) -> Void) {
        lastDown = max(lastDown, world.now + world.upTo(world.setting.linkDelayMax))
        world.plan(at: lastDown) { [self] in if let link { event(link) } }
    }
}

final class PeerLink {
    weak var peer: (any FailoverPeer)?
    /// The largest epoch of a welcome.
    private(set) var epoch = Epoch(0)
    private(set) var isOpen = false

    private unowned let world: FailoverWorld
    private let role: Role
    private var connection: PeerConnection?
    private var pending: [[UInt8]] = []
    private var address: Int
    private var lastUp = Instant.origin
    /// Increases whenever a planned search becomes void.
    private var searches = 0

    init(_ role: Role, world: FailoverWorld) {
        self.world = world
        self.role = role
        address = world.random.below(world.setting.schedulers)
    }

    /// The number of the frame that has the records which are written now.
    var nextFrame: UInt64 { (connection?.sent ?? 0) + 1 }

    // MARK: Finding the leader

    func search(after time: Interval) {
        searches += 1
        world.plan(after: time) { [self, searches] in
            guard searches == self.searches else { return }
            address = (address + 1) % world.schedulers.count
            connect(to: world.schedulers[address])
        }
    }

    private func connect(to scheduler: Candidate) {
        guard let (session, fields) = peer?.hello() else { return }
        let connection = PeerConnection(session, to: scheduler, world: world)
        connection.number = scheduler.accept(connection)
        connection.link = self
        self.connection = connection
        let hello = Handshake(
            kind: .hello, role: role, session: session, epoch: epoch, received: 0, fields: fields)
        send(hello.encoded(), over: connection)
        world.plan(after: .milliseconds(250)) { [self] in
            if self.connection === connection, !isOpen { searchAgain() }
        }
    }

    /// Writes before the welcome, as it seems to a scheduler whose turn takes long.
    func open(to leader: Candidate) {
        connect(to: leader)
        if let connection { connection.epoch = Epoch(world.redis.epoch) }
        isOpen = true
    }

    fileprivate func searchAgain() {
        cut()
        search(after: world.upTo(.milliseconds(200)))
    }

    /// Ends the connection without a goodbye. Some frames may still arrive.
    func cut() {
        guard let connection else { return searches += 1 }
        connection.arrivesUntil = world.now + world.upTo(world.setting.linkDelayMax)
        lastUp = max(lastUp, connection.arrivesUntil)
        // A worker may be back before its old session has expired.
        let delay = role == .worker && world.random.happens(300) ? world.upTo(.seconds(5)) : .zero
        // The scheduler treats a malformed frame like the end of the lease, so this needs no clock.
        world.plan(at: lastUp + delay) { connection.scheduler.arrive([1], over: connection) }
        let wasOpen = isOpen
        drop()
        if wasOpen { peer?.disconnected() }
    }

    func sayGoodbye() {
        guard isOpen, let connection else { return cut() }
        flush()
        send(header(.goodbye, connection).bytes, over: connection)
        drop()
    }

    private func drop() {
        if let connection { connection.link = nil }
        (connection, isOpen, pending) = (nil, false, [])
        searches += 1
    }

    // MARK: Frames

    fileprivate func take(_ handshake: Handshake) {
        guard handshake.kind == .welcome else {
            let code = handshake.fields["code"]?.string ?? ""
            world.expect(
                code == "standby" || code == "epoch",
                "a peer is refused: \(handshake.fields["message"]?.string ?? code)")
            return searchAgain()
        }
        world.expect(handshake.epoch >= epoch, "a deposed leader welcomes a peer of its successor")
        (epoch, isOpen) = (handshake.epoch, true)
        peer?.welcomed(handshake)
        flush()
    }

    fileprivate func take(_ records: [LineRecord], number: UInt64) {
        guard let connection, number == connection.received + 1 else { return }
        connection.received = number
        for record in records { world.attempt { try peer?.take(record) } }
        flush()
    }

    /// Does nothing while there is no leader.
    func write(_ type: RecordType, flags: UInt8 = 0, _ body: (inout ByteWriter) -> Void) {
        guard isOpen else { return }
        var writer = ByteWriter()
        let start = writer.beginRecord(type, flags: flags)
        body(&writer)
        writer.endRecord(start)
        pending.append(writer.bytes)
    }

    func flush() {
        guard isOpen, let connection, !pending.isEmpty || connection.acknowledged < connection.received else {
            return
        }
        if !pending.isEmpty { connection.sent += 1 }
        var writer = header(pending.isEmpty ? .acknowledge : .data, connection)
        for record in pending { writer.raw(record) }
        send(writer.bytes, over: connection)
        (pending, connection.acknowledged) = ([], connection.received)
    }

    private func header(_ kind: FrameHeader.Kind, _ connection: PeerConnection) -> ByteWriter {
        var writer = ByteWriter()
        writer.frameHeader(
            FrameHeader(
                kind: kind, records: UInt32(pending.count), session: connection.session,
                epoch: connection.epoch,
                number: kind == .goodbye ? 0 : connection.sent,
                acknowledged: kind == .goodbye ? 0 : connection.received))
        return writer
    }

    private func send(_ bytes: [UInt8], over connection: PeerConnection) {
        lastUp = max(lastUp, world.now + world.upTo(world.setting.linkDelayMax))
        world.plan(at: lastUp) { [unowned world] in
            if world.now <= connection.arrivesUntil { connection.scheduler.arrive(bytes, over: connection) }
        }
    }
}
