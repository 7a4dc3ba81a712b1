import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension ReceivedOutcome {
    /// - Parameter transferred: the value, if it came in chunks.
    static func read(
        _ record: Record, _ bytes: RawSpan, _ frame: ReceivedFrame, _ transferred: MessagePart?,
        backends: [UInt8: String]
    ) throws(WireError) -> ReceivedOutcome {
        var body = ByteReader(body: record, of: bytes)
        var head = try OutcomeHead(decoding: &body)
        let detail = String(decoding: bytes.copied(head.detail), as: UTF8.self)
        var parts: [ReceivedOutcome.Part] = []
        var attachment = record.firstAttachment
        for _ in 0..<head.parts {
            let part = try body.outcomePart()
            if parts.isEmpty { head.cpu = part.cpu }
            if let transferred, part.kind == .value {
                let content = ReceivedBytes(transferred).whole
                parts.append(ReceivedOutcome.Part(kind: .value, codec: part.payload.codec, bytes: content))
                continue
            }
            let end = attachment + part.payload.attachments
            guard end <= record.firstAttachment + record.attachments else {
                throw WireError("an outcome lacks attachments")
            }
            let content: NeutralBuffer =
                switch part.payload.form {
                case .nothing, .reference, .stored: .array([])
                case .inline: .array(bytes.copied(part.payload.inline))
                case .attached: ReceivedBytes(frame.share(part: attachment + 1)).whole
                }
            attachment = end
            parts.append(ReceivedOutcome.Part(kind: part.kind, codec: part.payload.codec, bytes: content))
        }
        let backend = backends[head.choice.backend] ?? "\(head.choice.backend)"
        return ReceivedOutcome(
            head: head, backend: backend, detail: detail, parts: parts,
            isLeft: record.flags & Record.valueIsLeft != 0)
    }
}
