import ObjectStore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// A record that a simulated node has received, or that a checker reads on its way.
struct ReceivedRecord {
    let record: Record
    let frame: ReceivedFrame

    var type: RecordType { record.type }
    var flags: UInt8 { record.flags }
    var body: [UInt8] { frame.withBytes(of: 0) { $0.copied(record.body) } }
    var attempts: [AttemptID] { get throws { try read { body, _ in try body.attempts() } } }
    var heldWork: HeldWork { get throws { try read { body, _ in try HeldWork(decoding: &body) } } }

    /// Whether it is the report of a worker that is draining.
    var saysDraining: Bool {
        get throws {
            guard type == .report else { return false }
            return try read { body, _ in
                try body.fields(count: UInt32(truncatingIfNeeded: try body.uint64("count")))["draining"]?.flag
                    == true
            }
        }
    }

    func read<Result>(_ body: (inout ByteReader, RawSpan) throws -> Result) throws -> Result {
        try frame.withBytes(of: 0) { bytes in
            var reader = ByteReader(body: record, of: bytes)
            return try body(&reader, bytes)
        }
    }

    /// - Parameter skipped: the attachments of the record's earlier payloads. It is advanced.
    fileprivate func payload(_ view: PayloadView, in bytes: RawSpan, skipped: inout Int) throws -> Payload {
        defer { skipped += view.attachments }
        var inline = ByteReader(bytes, at: view.inlineStart)
        switch view.form {
        case .nothing: return .nothing
        case .reference: return .held(try ObjectReference(decoding: &inline).task)
        case .stored: return .object(try StoredReference(view, in: bytes).object)
        case .inline, .attached:
            return .value(StoredValue(view, of: frame, firstAttachment: record.firstAttachment + skipped))
        }
    }
}

extension ReceivedRecord {
    /// Puts a record with its header into a frame of its own.
    init(_ bytes: [UInt8], _ attachments: [MessagePart]) throws {
        frame = ReceivedFrame(
            header: FrameHeader(
                kind: .data, records: 1, session: SessionID(0), epoch: Epoch(0), acknowledged: 0),
            frame: Message(copying: [UInt8](repeating: 0, count: FrameHeader.bytes) + bytes),
            attachments: attachments)
        record = try frame.records()[0]
    }

    static func all(in frame: ReceivedFrame) throws -> [ReceivedRecord] {
        try frame.records().map { ReceivedRecord(record: $0, frame: frame) }
    }
}

enum Payload {
    case nothing
    case value(StoredValue)
    /// The worker holds the value of this task.
    case held(TaskID)
    case object(SizedObject)

    var value: StoredValue? { if case .value(let value) = self { value } else { nil } }
    var object: SizedObject? { if case .object(let object) = self { object } else { nil } }
}

/// The content of a record `assign` or `runInside`.
struct Attempt {
    let head: Wire.Assignment
    /// The arguments, and then the value of each dependency.
    var payloads: [Payload] = []
    var flags: UInt8 = 0

    var id: AttemptID { head.attempt }
    /// Whether it calls the built-in function that converts its only input to neutral form.
    var isConversion: Bool { head.function == .max }
}

extension Attempt {
    init(_ sent: ReceivedRecord) throws {
        self = try sent.read { body, bytes in
            if sent.type == .runInside { try body.skip(8, "worker") }
            var attempt = Attempt(
                head: try Wire.Assignment(decoding: &body, flags: sent.flags), flags: sent.flags)
            var skipped = 0
            for _ in 0...attempt.head.dependencies {
                attempt.payloads.append(try sent.payload(try body.payload(), in: bytes, skipped: &skipped))
            }
            return attempt
        }
    }
}

/// The content of a record `outcome` or `workerFinished`.
struct AttemptEnd {
    var head: OutcomeHead
    var payload = Payload.nothing
    var codec = Codec.raw
    /// The summary of an exception.
    var summary: [UInt8]?
    var detail = ""
    var flags: UInt8 = 0

    /// Writes the body, as an executor does.
    func write(to link: OutgoingLink) {
        link.writer.outcomeHead(head)
        if let value = payload.value {
            link.writer.outcomePartHead(.value)
            link.appendPayload(value)
        } else if let summary {
            link.writer.outcomePartHead(.exceptionSummary)
            link.writer.inlinePayload(.neutral, summary)
        }
    }
}

extension AttemptEnd {
    init(
        _ attempt: AttemptID, _ status: OutcomeStatus, _ reason: OutcomeReason, _ value: StoredValue? = nil,
        ran: Interval = .zero
    ) {
        let hasRaised = status == .exception && reason == .none
        head = OutcomeHead(
            attempt: attempt, status: status, reason: reason, parts: value != nil || hasRaised ? 1 : 0,
            worker: SessionID(0))
        head.ranMicroseconds = ran.wireMicroseconds
        if let value { payload = .value(value) }
        if hasRaised { summary = RaisedException.summary }
    }

    init(stopped attempt: AttemptID, timedOut: Bool) {
        self.init(attempt, timedOut ? .timedOut : .cancelled, timedOut ? .executionTimeout : .clientRequest)
    }

    init(_ sent: ReceivedRecord) throws {
        self = try sent.read { body, bytes in
            var end = AttemptEnd(head: try OutcomeHead(decoding: &body), flags: sent.flags)
            end.detail = String(decoding: bytes.copied(end.head.detail), as: UTF8.self)
            var skipped = 0
            for _ in 0..<end.head.parts {
                let part = try body.outcomePart()
                let isTransferred = sent.type == .outcome && sent.flags & Record.valueIsTransferred != 0
                let payload =
                    isTransferred ? .nothing : try sent.payload(part.payload, in: bytes, skipped: &skipped)
                if part.kind == .value { (end.payload, end.codec) = (payload, part.payload.codec) }
                if part.kind == .exceptionSummary { end.summary = payload.value?.inline }
            }
            return end
        }
    }
}

extension StoredValue {
    /// A payload that consists of one number.
    init(number: UInt64, _ codec: Codec = .pickle) {
        self.init(codec: codec, inline: number.bytes, attachments: [])
    }

    /// The number with which it begins; nil if it is too short.
    var number: UInt64? { byteCount < 8 ? nil : copy(0..<8, ofPart: 0).number(at: 0) }
}

extension UInt64 {
    /// In little-endian order.
    var bytes: [UInt8] { (0..<8).map { UInt8(truncatingIfNeeded: self >> (8 * $0)) } }
}

extension ByteWriter {
    mutating func list(_ attempt: AttemptID) {
        uint64(1)
        self.attempt(attempt)
    }

    mutating func list(_ fields: [Field]) {
        uint64(UInt64(fields.count))
        self.fields(fields)
    }
}
