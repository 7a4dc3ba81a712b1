// Reads stored records. They were checked when they arrived, so reading cannot fail here.

import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension StoredRecord {
    /// Calls `read` with a reader at the start of the body, and with the bytes of the whole frame.
    func withBody<R>(_ read: (inout ByteReader, RawSpan) throws(WireError) -> R) -> R {
        do throws(WireError) {
            return try frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
                var body = ByteReader(bytes.extracting(0..<self.body.upperBound), at: Int(bodyStart))
                return try read(&body, bytes)
            }
        } catch {
            preconditionFailure("a record that was checked when it came cannot be read again: \(error)")
        }
    }

    /// The fixed part of an outcome.
    func head() -> OutcomeHead {
        withBody { (body, _) throws(WireError) in try OutcomeHead(decoding: &body) }
    }

    /// Calls `visit` with each part of an outcome, and a function that copies its bytes.
    func forEachPart(_ visit: (OutcomePartView, () -> [UInt8]) -> Void) {
        withBody { (body, bytes) throws(WireError) in
            let head = try OutcomeHead(decoding: &body)
            var attachment = Int(firstAttachment)
            for _ in 0..<head.parts {
                let part = try body.outcomePart()
                let first = attachment
                attachment += part.payload.attachments
                visit(part) {
                    guard part.payload.form == .attached else { return bytes.copied(part.payload.inline) }
                    return frame.withBytes(of: 1 + first) { $0.copied(0..<$0.byteCount) }
                }
            }
        }
    }

    /// The value of an outcome, and the index of its first attachment in the frame; nil if there is no
    /// value.
    func value() -> (payload: PayloadView, firstAttachment: Int)? {
        withBody { (body, _) throws(WireError) in
            let head = try OutcomeHead(decoding: &body)
            var attachment = Int(firstAttachment)
            for _ in 0..<head.parts {
                let part = try body.outcomePart()
                if part.kind == .value { return (part.payload, attachment) }
                attachment += part.payload.attachments
            }
            return nil
        }
    }

    /// The object that the outcome has in place of its value, if any.
    func storedValue() -> StoredReference? {
        guard let payload = value()?.payload, payload.form == .stored else { return nil }
        return withBody { (_, bytes) throws(WireError) in try StoredReference(payload, in: bytes) }
    }

    /// The selected parts of an outcome, each with the index of its first attachment in the frame.
    func parts(_ isTaken: (OutcomePart) -> Bool) -> [(view: OutcomePartView, firstAttachment: Int)] {
        withBody { (body, _) throws(WireError) in
            let head = try OutcomeHead(decoding: &body)
            var attachment = Int(firstAttachment)
            var parts: [(view: OutcomePartView, firstAttachment: Int)] = []
            for _ in 0..<head.parts {
                let part = try body.outcomePart()
                if isTaken(part.kind) { parts.append((part, attachment)) }
                attachment += part.payload.attachments
            }
            return parts
        }
    }

    func byteCount(of value: (payload: PayloadView, firstAttachment: Int)) -> Int {
        frame.byteCount(value.payload, firstAttachment: value.firstAttachment)
    }

    /// The text of an outcome, for people.
    func detail() -> String {
        withBody { (body, bytes) throws(WireError) in
            let head = try OutcomeHead(decoding: &body)
            return String(decoding: bytes.copied(head.detail), as: UTF8.self)
        }
    }
}

extension StoredRecord {
    /// A record in a frame of its own.
    init(_ written: (bytes: [UInt8], attachments: [MessagePart]), _ header: FrameHeader) {
        let frame = ReceivedFrame(
            header: header, frame: Message(copying: written.bytes), attachments: written.attachments)
        let record = frame.withBytes(of: 0) { bytes in
            var reader = ByteReader(bytes)
            return try? reader.record(attachmentsBefore: 0)
        }
        guard let record else { preconditionFailure("a record that was written here cannot be read") }
        self.init(record, of: frame)
    }

    /// A copy that does not keep the other records of the frame in memory.
    /// - Parameter number: replaces that of the function, which is at `offset` in the body.
    func detached(withFunction number: UInt32? = nil, at offset: Int = 0) -> StoredRecord {
        var writer = ByteWriter()
        frame.withBytes(of: 0) { writer.raw($0.extracting(whole)) }
        if let number { writer.patch(number, at: Record.headerBytes + offset) }
        let own = (0..<Int(attachments)).map { frame.share(part: 1 + Int(firstAttachment) + $0) }
        return StoredRecord((writer.take(), own), frame.header)
    }

    /// A copy of an outcome with another detail.
    func withDetail(_ detail: String) -> StoredRecord {
        var head = head()
        let parts = head.detail.upperBound..<body.upperBound
        head.detailCount = detail.utf8.count
        var writer = ByteWriter()
        frame.withBytes(of: 0) { writer.raw($0.extracting(whole.lowerBound..<body.lowerBound)) }
        writer.outcomeHead(head)
        writer.text(detail)
        frame.withBytes(of: 0) { writer.raw($0.extracting(parts)) }
        writer.endRecord(Record.headerBytes)
        let own = (0..<Int(attachments)).map { frame.share(part: 1 + Int(firstAttachment) + $0) }
        return StoredRecord((writer.take(), own), frame.header)
    }
}

extension Record {
    /// A reader for the body, which cannot read beyond its end.
    @_lifetime(copy bytes)
    func reader(_ bytes: RawSpan) -> ByteReader {
        ByteReader(bytes.extracting(0..<body.upperBound), at: bodyStart)
    }

    func expectEnd(_ body: borrowing ByteReader, attachments used: Int = 0) throws(WireError) {
        guard body.remaining == 0 else {
            throw WireError("\(body.remaining) bytes left over in a record of type \(type)")
        }
        guard used == attachments else {
            throw WireError("a record of type \(type) has \(attachments) attachments, its payloads \(used)")
        }
    }
}

extension ReceivedFrame {
    /// The size of a payload, whether it is inline or attached.
    func byteCount(_ payload: PayloadView, firstAttachment: Int) -> Int {
        (0..<payload.attachments).reduce(payload.inlineCount) { $0 + byteCount(of: 1 + firstAttachment + $1) }
    }

    /// The size of a record's only payload.
    func byteCount(_ payload: PayloadView, of record: Record) -> Int {
        (0..<record.attachments).reduce(payload.inlineCount) {
            $0 + byteCount(of: 1 + record.firstAttachment + $1)
        }
    }
}
