import ObjectStore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// What the body of an executor's record `finished` consists of.
struct ExecutorOutcome {
    var head: OutcomeHead
    private let attachments: [MessagePart]
    /// With its place among the attachments.
    private var value: (payload: PayloadView, attachments: Range<Int>)?

    /// Checks the whole outcome, because the code of a task could have written it. Otherwise the scheduler
    /// would blame this worker for an invalid one.
    init(_ body: RawSpan, attachments: [MessagePart]) throws(WireError) {
        var reader = ByteReader(body)
        head = try OutcomeHead(decoding: &reader)
        self.attachments = attachments
        var owned = 0
        for _ in 0..<head.parts {
            let part = try reader.outcomePart()
            guard !part.payload.form.isReference else { throw WireError("an outcome with a reference") }
            if part.kind == .value { value = (part.payload, owned..<owned + part.payload.attachments) }
            owned += part.payload.attachments
        }
        guard owned == attachments.count, reader.remaining == 0 else {
            throw WireError(
                "an outcome with \(attachments.count) attachments, of which its parts name \(owned)")
        }
    }

    /// Nil unless the attempt has ended with a value.
    var valueBytes: Int? {
        guard head.status == .value, let value else { return nil }
        return value.attachments.reduce(value.payload.inlineCount) { $0 + attachments[$1].message.count }
    }

    func value(in body: RawSpan) -> StoredValue {
        guard let (payload, own) = value else { preconditionFailure("the outcome has no value") }
        let inline = payload.form == .attached ? nil : body.copied(payload.inline)
        return StoredValue(codec: payload.codec, inline: inline, attachments: Array(attachments[own]))
    }

    /// - Parameter reference: replaces the value.
    func write(_ body: RawSpan, to link: OutgoingLink, flags: UInt8 = 0, reference: StoredReference? = nil) {
        var (rest, omitted) = (OutcomeHead.bytes, 0..<0)
        link.beginRecord(.workerFinished, flags: flags)
        link.writer.outcomeHead(head)
        if let reference, let value {
            link.writer.raw(body.extracting(rest..<value.payload.whole.lowerBound))
            link.writer.stored(reference)
            (rest, omitted) = (value.payload.whole.upperBound, value.attachments)
        }
        link.writer.raw(body.extracting(rest..<body.byteCount))
        for index in attachments.indices where !omitted.contains(index) { link.attach(attachments[index]) }
        link.endRecord()
    }
}
