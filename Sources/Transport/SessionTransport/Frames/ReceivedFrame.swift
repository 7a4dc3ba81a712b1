internal import TaskModel
package import Wire
package import ZeroMQ

/// A received frame with its attachments. Payloads are never copied: whoever needs one keeps a reference to
/// this object. Use it only on the thread of its loop.
package final class ReceivedFrame {
    package let header: FrameHeader
    private let frame: Message
    private var attachments: [MessagePart]

    package init(header: FrameHeader, frame: consuming Message, attachments: [MessagePart]) {
        self.header = header
        self.frame = frame
        self.attachments = attachments
    }

    /// Makes a frame with one record, as if it had been received.
    package static func holding(_ type: RecordType, _ writeBody: (inout ByteWriter) -> Void) throws(WireError)
        -> (frame: ReceivedFrame, record: Record)
    {
        let header = FrameHeader(
            kind: .data, records: 1, session: SessionID(0), epoch: Epoch(0), acknowledged: 0)
        var writer = ByteWriter()
        writer.frameHeader(header)
        let body = writer.beginRecord(type)
        writeBody(&writer)
        writer.endRecord(body)
        let frame = ReceivedFrame(header: header, frame: Message(copying: writer.bytes), attachments: [])
        return (frame, try frame.records()[0])
    }

    package var attachmentCount: Int { attachments.count }

    /// The size of part 0 (the frame itself, including its header) or of attachment `part - 1`.
    package func byteCount(of part: Int) -> Int {
        part == 0 ? frame.count : attachments[part - 1].message.count
    }

    /// How many bytes of a record's attachments were discarded because there was no memory for them.
    package func missingBytes(of record: Record) -> Int {
        attachments.dropFirst(record.firstAttachment).prefix(record.attachments).reduce(0) {
            $0 + $1.missingBytes
        }
    }

    /// Gives access to the bytes of part 0 (the frame itself, including its header) or of attachment
    /// `part - 1`.
    package func withBytes<R, E: Error>(of part: Int, _ body: (RawSpan) throws(E) -> R) throws(E) -> R {
        part == 0
            ? try frame.withBytes(body) : try attachments[part - 1].message.withBytes(body)
    }

    /// The records of the frame, in their order.
    package func records() throws(WireError) -> [Record] {
        try withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes, at: FrameHeader.bytes)
            var (records, attachments) = ([Record](), 0)
            for _ in 0..<header.records {
                let record = try reader.record(attachmentsBefore: attachments)
                records.append(record)
                attachments += record.attachments
            }
            return records
        }
    }

    /// Drops the attachments of a record, so that the other records of the frame do not keep them in memory.
    package func dropAttachments(of record: Record) {
        for index in record.firstAttachment..<record.firstAttachment + record.attachments {
            attachments[index] = MessagePart(Message())
        }
    }

    /// Another reference to the same bytes, which can outlive the frame. Use it on the same thread.
    package func share(part: Int) -> MessagePart {
        if part > 0 { return attachments[part - 1] }
        var copy = Message()
        copy.share(frame)
        return MessagePart(copy)
    }
}
