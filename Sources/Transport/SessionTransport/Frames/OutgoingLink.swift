internal import SessionCore
package import TaskModel
package import Wire
package import ZeroMQ

/// Is told of each record that is written to a link. The simulator checks them; production has no observer.
package protocol RecordObserver: AnyObject {
    /// - Parameters:
    ///   - record: header and body.
    ///   - attachments: those of this record.
    func wrote(_ record: [UInt8], _ attachments: [MessagePart], to session: SessionID)
}

/// The frame that is being written, without its bytes.
private struct OpenFrame {
    var records: UInt32 = 0
    var attachments: [MessagePart] = []
    var attachedBytes = 0
    var recordStart: Int?
    var attachmentsBefore = 0
    /// How many of the records may wait for others, and until when.
    var patient: (records: UInt32, due: Instant) = (0, .distantFuture)

    var isFull: Bool {
        records >= Limits.recordsPerFrameMax || attachments.count >= Limits.attachmentsPerRecordMax
            || attachedBytes >= Limits.attachedBytesPerFrame
    }

    mutating func beginRecord(at start: Int) {
        precondition(recordStart == nil, "the record before is still open")
        (recordStart, attachmentsBefore) = (start, attachments.count)
    }

    mutating func endRecord(in writer: inout ByteWriter) -> (header: Int, isFull: Bool) {
        guard let start = recordStart.take() else { preconditionFailure("no record is open") }
        let attached = attachments.count - attachmentsBefore
        precondition(attached <= Limits.attachmentsPerRecordMax, "too many attachments in one record")
        writer.endRecord(start, attachments: attached)
        records += 1
        return (start - Record.headerBytes, isFull || writer.count >= Limits.frameBytesMax)
    }
}

/// The sending half of a session. Records are written directly into a frame, which is sent at the end of the
/// loop's turn (`flush` of the connector or acceptor):
///
///     link.beginRecord(.submit)
///     link.writer.submissionHead(…)
///     link.appendPayload(.pickle, bytes)
///     link.endRecord()
///
/// When a frame reaches `Limits.frameBytesMax`, it is closed and a new one begins.
package final class OutgoingLink {
    /// The body of the open record is written here, between `beginRecord` and `endRecord`.
    package var writer: ByteWriter

    var session: Session
    var kept = KeptFrames()
    /// Frames that were closed in this turn. They are numbered when they are flushed.
    var closed: [KeptFrame] = []
    /// The list to which a link adds itself when it has something to flush.
    private let touched: TouchedLinks
    private let place: Int
    var isTouched = false

    package weak var observer: (any RecordObserver)?

    /// Whether frames are kept until `noteRecorded`, also beyond the end of the session. An acknowledgement
    /// only says that they have reached the memory of a scheduler that may still die.
    package var retainsFrames = false
    package private(set) var acknowledged: UInt64 = 0
    private var recorded: UInt64 = 0
    private var unrecorded: [ReceivedFrame] = []

    private var hasNoPeer = false
    /// The last record of a link without a peer, with its header.
    package private(set) var lastRecord: (bytes: [UInt8], attachments: [MessagePart]) = ([], [])

    private var open = OpenFrame()

    private static let emptyHeader = [UInt8](repeating: 0, count: FrameHeader.bytes)

    /// When the last frame of the peer arrived, including heartbeats.
    package var lastHeard: Instant { session.lastHeard }
    /// On the accepting side: since when the connection is known to be lost. Nothing has been sent since.
    package internal(set) var interruptedAt: Instant?

    init(_ session: consuming Session, touched: TouchedLinks, place: Int) {
        self.session = session
        self.touched = touched
        self.place = place
        writer = ByteWriter(capacity: 4_096)
        writer.raw(Self.emptyHeader)
    }

    /// A link without a peer, for a client that is away. It only keeps the last record.
    package convenience init() {
        let session = Session(
            SessionID(0), side: .accepting, epoch: Epoch(0), policy: SessionPolicy(), now: .origin)
        self.init(session, touched: TouchedLinks(), place: 0)
        hasNoPeer = true
    }

    package func beginRecord(_ type: RecordType, flags: UInt8 = 0) {
        open.beginRecord(at: writer.beginRecord(type, flags: flags))
    }

    /// Ends the record, and fills in its length and its number of attachments.
    package func endRecord() {
        let (header, isFull) = open.endRecord(in: &writer)
        if let observer {
            let own = Array(open.attachments[open.attachmentsBefore...])
            observer.wrote(Array(writer.bytes[header...]), own, to: session.id)
        }
        if hasNoPeer {
            lastRecord = (Array(writer.bytes[header...]), open.attachments)
            open = OpenFrame()
            return writer.removeAll()
        }
        if !isTouched {
            isTouched = true
            touched.places.append(place)
        }
        if isFull { closeFrame() }
    }

    /// Lets the last record wait for others. An acceptor holds a frame back only while all of its records may
    /// wait, so the order of records never changes.
    package func letLastRecordWait(until due: Instant) {
        guard open.patient.records + 1 == open.records, open.attachments.isEmpty else { return }
        open.patient = (open.records, min(open.patient.due, due))
    }

    /// When what has been written has to be sent.
    var due: Instant {
        closed.isEmpty && open.records > 0 && open.patient.records == open.records
            ? open.patient.due : .origin
    }

    /// Adds an attachment to the open record. The array is shared, not copied.
    package func attach(_ bytes: [UInt8]) {
        attach(MessagePart(Message(sharing: bytes)))
    }

    /// Adds a part of a received frame to the open record as an attachment. It is shared, not copied.
    package func attach(part: Int, of frame: ReceivedFrame) {
        attach(frame.share(part: part))
    }

    package func attach(_ part: MessagePart) {
        precondition(open.recordStart != nil, "an attachment belongs to an open record")
        open.attachments.append(part)
        open.attachedBytes += part.message.count
    }

    /// Writes a payload: inline if it is smaller than `Limits.inlineBytesMax`, otherwise as an attachment.
    package func appendPayload(_ codec: Codec, _ bytes: [UInt8]) {
        if bytes.count < Limits.inlineBytesMax {
            writer.inlinePayload(codec, bytes)
        } else {
            writer.payloadHeader(codec, .attached, count: 0)
            attach(bytes)
        }
    }

    /// Passes on a received payload unchanged, with its attachments. `firstAttachment` is the index, from 0,
    /// of the payload's first attachment among those of the frame.
    package func appendPayload(_ view: PayloadView, of frame: ReceivedFrame, firstAttachment: Int) {
        frame.withBytes(of: 0) { bytes in
            writer.raw(bytes.extracting(view.whole))
        }
        for index in 0..<view.attachments { attach(part: firstAttachment + index + 1, of: frame) }
    }

    /// Writes a record of the type `transfer`, with the bytes of a chunk.
    package func write(_ transfer: ClientTransfer, _ bytes: [UInt8]? = nil) {
        beginRecord(.transfer)
        transfer.encode(into: &writer)
        if let bytes { attach(bytes) }
        endRecord()
    }

    package func write(_ message: ServiceMessage) {
        beginRecord(.serviceMessage)
        message.encode(into: &writer)
        endRecord()
    }

    /// Whether too much is unacknowledged, so that no further work should be accepted for this peer
    /// (backpressure).
    package var isBlocked: Bool {
        session.isBlocked || session.unacknowledged + closed.count >= session.policy.unacknowledgedFramesMax
    }

    /// Whether nothing is waiting to be sent or acknowledged.
    package var isDrained: Bool { open.records == 0 && closed.isEmpty && session.unacknowledged == 0 }

    /// The number of the frame with the last record so far.
    package var lastWritten: UInt64 {
        acknowledged + UInt64(session.unacknowledged + closed.count + (open.records > 0 ? 1 : 0))
    }

    /// Closes the current frame, if it contains any records.
    package func closeFrame() {
        precondition(open.recordStart == nil, "a record is still open at the end of the turn")
        guard open.records > 0 else { return }
        let message = Message(copying: writer.bytes)
        closed.append(
            KeptFrame(
                message, records: open.records, attachments: open.attachments,
                attachedBytes: open.attachedBytes))
        writer.removeAll()
        writer.raw(Self.emptyHeader)
        open = OpenFrame()
    }

    /// Drops everything that was written and not acknowledged.
    func forgetFrames() {
        closeFrame()
        if retainsFrames { unrecorded += (kept.all + closed).map(\.received) }
        // A new session numbers its frames from 1.
        kept = KeptFrames()
        closed.removeAll()
        (acknowledged, recorded) = (0, 0)
    }

    /// The peer has received the frames up to this number.
    func drop(through number: UInt64) {
        acknowledged = number
        kept.drop(through: retainsFrames ? min(number, recorded) : number)
    }

    /// The peer has stored what the frames up to this number contain.
    package func noteRecorded(through number: UInt64) {
        recorded = number
        drop(through: acknowledged)
    }

    /// Whether a closed frame that is retained has a record of this type. It copies the frames that it reads.
    package func retains(_ type: RecordType) -> Bool {
        func hasRecord(_ frame: ReceivedFrame) -> Bool {
            // This link has written the frame itself, so it can be decoded.
            (try? frame.records())?.contains { $0.type == type } == true
        }
        guard retainsFrames else { return false }
        return unrecorded.contains(where: hasRecord)
            || (kept.all + closed).contains { hasRecord($0.received) }
    }

    /// The frames of ended sessions that were retained, oldest first.
    package func takeUnrecorded() -> [ReceivedFrame] {
        defer { unrecorded = [] }
        return unrecorded
    }
}

/// The links that have something to flush, by their index in the owner's table.
final class TouchedLinks {
    var places: [Int] = []
}
