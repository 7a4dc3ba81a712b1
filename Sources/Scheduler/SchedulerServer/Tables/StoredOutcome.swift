// Reads stored records. They were checked when they arrived, so reading cannot fail here.

import SessionTransport
import TaskModel
import Wire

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
    func parts(
        _ isTaken: (OutcomePart) -> Bool
    ) -> [(view: OutcomePartView, firstAttachment: Int)] {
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
        SchedulerLoop.byteCount(value.payload, firstAttachment: value.firstAttachment, in: frame)
    }

    /// The text of an outcome, for people.
    func detail() -> String {
        withBody { (body, bytes) throws(WireError) in
            let head = try OutcomeHead(decoding: &body)
            return String(decoding: bytes.copied(head.detail), as: UTF8.self)
        }
    }
}
