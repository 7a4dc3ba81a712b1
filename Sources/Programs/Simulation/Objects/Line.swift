import ObjectStore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// A record that a peer has received, or that the auditor reads on its way.
struct LineRecord {
    let record: Wire.Record
    let frame: ReceivedFrame

    static func all(in frame: ReceivedFrame) throws -> [LineRecord] {
        try frame.records().map { LineRecord(record: $0, frame: frame) }
    }

    var body: [UInt8] { frame.withBytes(of: 0) { $0.copied(record.body) } }
    var heldWork: HeldWork? {
        // A record that cannot be read is sent all the same, and the real scheduler refuses it.
        record.type == .holding ? try? read { body, _ in try HeldWork(decoding: &body) } : nil
    }
    var attempts: [AttemptID] { get throws { try read { body, _ in try body.attempts() } } }

    func read<Result>(_ body: (inout ByteReader, RawSpan) throws -> Result) throws -> Result {
        try frame.withBytes(of: 0) { bytes in
            var reader = ByteReader(body: record, of: bytes)
            return try body(&reader, bytes)
        }
    }

    /// - Parameter skipped: the attachments of the record's earlier payloads.
    func value(_ payload: PayloadView, skipped: Int = 0) -> StoredValue {
        StoredValue(payload, of: frame, firstAttachment: record.firstAttachment + skipped)
    }
}

extension LineRecord {
    /// In a frame of its own.
    init(_ written: Line.Written) {
        frame = ReceivedFrame(
            header: FrameHeader(
                kind: .data, records: 1, session: SessionID(0), epoch: Epoch(0), acknowledged: 0),
            frame: Message(copying: [UInt8](repeating: 0, count: FrameHeader.bytes) + written.bytes),
            attachments: written.attachments)
        guard let record = try? frame.records().first else {
            preconditionFailure("a worker writes no record")
        }
        self.record = record
    }
}

/// One session of a client or worker. Frames are delayed, but arrive once and in order: the first world
/// proves that sessions achieve this. There are no heartbeats, whose turns would hide a missing wake-up.
final class Line {
    typealias Written = (bytes: [UInt8], attachments: [MessagePart])

    /// Counts the lines from 1. It is the session too, unless a durable client returns with its old one.
    let number: UInt32
    let session: SessionID
    /// That of the leader to which it leads.
    let epoch: UInt64
    /// Records are written here, and then passed to `endRecord`.
    let link = OutgoingLink()
    /// Called with the records of each frame, the first time with none. Nil when the peer is gone.
    var receiver: (([LineRecord]) -> Void)?
    var welcome: [Field] = []
    var onRefusal: (() -> Void)?
    /// The scheduler has ended the session.
    private(set) var isCut = false

    private unowned let world: ObjectWorld
    private var pending: [Written] = []
    private var losesFrames = false
    private var (sent, arrived, received, acknowledged) = (UInt64(0), UInt64(0), UInt64(0), UInt64(0))
    private var (lastUp, lastDown) = (Instant.origin, Instant.origin)

    init(_ role: Role, fields: [Field], session old: SessionID? = nil, world: ObjectWorld) {
        self.world = world
        number = UInt32(world.lines.count + 1)
        session = old ?? SessionID(UInt64(number))
        epoch = world.scheduler.epoch
        world.lines.append(self)
        let hello = Handshake(
            kind: .hello, role: role, session: session, epoch: Epoch(0), received: 0, fields: fields)
        send(hello.encoded(), [])
    }

    var hasLostLeader: Bool { epoch != world.scheduler.epoch }
    /// The number of the frame that has the records which are written now.
    var nextFrame: UInt64 { sent + 1 }

    func write(_ type: RecordType, flags: UInt8 = 0, _ body: (OutgoingLink) -> Void) {
        link.beginRecord(type, flags: flags)
        body(link)
        link.endRecord()
        endRecord()
    }

    func endRecord() { pending.append(link.lastRecord) }
    func write(_ record: Written) { pending.append(record) }

    func flush() {
        if pending.isEmpty, acknowledged == received { return }
        if !pending.isEmpty { sent += 1 }
        var writer = header(pending.isEmpty ? .acknowledge : .data, number: sent, records: pending.count)
        for record in pending { writer.raw(record.bytes) }
        send(writer.bytes, pending.flatMap(\.attachments))
        (pending, acknowledged) = ([], received)
    }

    func sayGoodbye() {
        flush()
        send(header(.goodbye, number: 0, records: 0).bytes, [])
        (receiver, onRefusal) = (nil, nil)
    }

    /// Ends the session as the end of its lease does. The scheduler treats a record that the peer must not
    /// send in the same way, so this needs no clock.
    func cut() {
        if isCut || hasLostLeader { return }
        var writer = header(.data, number: arrived + 1, records: 1)
        writer.endRecord(writer.beginRecord(.shutdown))
        world.scheduler.arrive(writer.bytes, [], over: self)
        isCut = true
    }

    /// Takes a frame from the scheduler; nil stands for a welcome.
    func deliver(_ records: [LineRecord], number: UInt64?) {
        down { [self] in
            if losesFrames { return }
            if let number {
                guard number == received + 1 else { return }
                received = number
            }
            receiver?(records)
        }
    }

    func refuse() { down { [self] in onRefusal?() } }

    /// The leader has crashed, maybe before its last frames have left. The peer hears of it after this time.
    func reset(after time: Interval) {
        losesFrames = world.random.happens(500)
        world.plan(after: time) { [self] in refuse() }
    }

    private func down(_ event: @escaping () -> Void) {
        lastDown = max(lastDown, world.now + world.linkDelay())
        world.plan(at: lastDown, event)
    }

    private func header(_ kind: FrameHeader.Kind, number: UInt64, records: Int) -> ByteWriter {
        var writer = ByteWriter()
        writer.frameHeader(
            FrameHeader(
                kind: kind, records: UInt32(records), session: session, epoch: Epoch(epoch), number: number,
                acknowledged: kind == .goodbye ? 0 : received))
        return writer
    }

    private func send(_ bytes: [UInt8], _ attachments: [MessagePart]) {
        lastUp = max(lastUp, world.now + world.linkDelay())
        world.plan(at: lastUp) { [self, sent] in
            if isCut || hasLostLeader { return }
            arrived = sent
            world.scheduler.arrive(bytes, attachments, over: self)
        }
    }
}
