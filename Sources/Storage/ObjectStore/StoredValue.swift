import Posix
package import SessionTransport
package import TaskModel
package import Wire
package import ZeroMQ

/// The bytes of a payload, apart from the record that they came in. They may be shared with other payloads.
///
/// Unchecked because message parts are classes. Their bytes never change, the thread of the disk only reads
/// them, and libzmq frees them on whichever thread drops the last reference.
package struct StoredValue: @unchecked Sendable {
    package let codec: Codec
    /// The main part; nil if that is the first attachment.
    package let inline: [UInt8]?
    package private(set) var attachments: [MessagePart]
    package let byteCount: Int
    private var uses = 0

    package init(codec: Codec, inline: [UInt8]?, attachments: [MessagePart]) {
        self.codec = codec
        self.inline = inline
        self.attachments = attachments
        byteCount = attachments.reduce(inline?.count ?? 0) { $0 + $1.message.count }
    }

    /// A payload of a received frame. Inline bytes are copied, because the frame may contain much more.
    package init(_ payload: PayloadView, of frame: ReceivedFrame, firstAttachment: Int) {
        self.init(
            codec: payload.codec,
            inline: payload.form == .attached ? nil : frame.withBytes(of: 0) { $0.copied(payload.inline) },
            attachments: (0..<payload.attachments).map { frame.share(part: 1 + firstAttachment + $0) })
    }

    /// - Parameter parts: as many as the layout has sizes.
    init(_ layout: ObjectLayout, parts: [MessagePart]) {
        self.init(
            codec: layout.codec, inline: layout.isMainInline ? parts[0].message.bytes : nil,
            attachments: Array(parts.dropFirst(layout.isMainInline ? 1 : 0)))
    }

    /// The number of out-of-band buffers of a pickle.
    package var buffers: Int { attachments.count - (inline == nil ? 1 : 0) }

    /// The size of the parts that are not in shared memory.
    var heapBytes: Int { attachments.reduce(byteCount) { $0 - ($1.segment == nil ? 0 : $1.message.count) } }

    /// The main part, followed by the buffers.
    var parts: [MessagePart] { (inline.map { [MessagePart(Message(sharing: $0))] } ?? []) + attachments }

    /// Some bytes of one of the `parts`.
    package func copy(_ range: Range<Int>, ofPart part: Int) -> [UInt8] {
        if let inline, part == 0 { return Array(inline[range]) }
        return attachments[inline == nil ? part : part - 1].message.withBytes { $0.copied(range) }
    }

    package var layout: ObjectLayout {
        let sizes = (inline.map { [$0.count] } ?? []) + attachments.map { $0.message.count }
        return ObjectLayout(codec: codec, isMainInline: inline != nil, sizes: sizes)
    }

    /// Tells whether a value that was computed again is the same. It reads all bytes.
    package var digest: UInt64 {
        let start = inline?.withSpan { checksum($0, seed: 0) } ?? 0
        return attachments.reduce(start) { sum, part in part.message.withBytes { checksum($0, seed: sum) } }
    }

    package func reference(as id: ObjectID) -> StoredReference {
        StoredReference(SizedObject(id, bytes: byteCount), codec: codec, attachments: attachments.count)
    }

    /// The value, for an attempt. Parts that many attempts need move to shared memory, where executors map
    /// them instead of reading them.
    package mutating func use() -> StoredValue {
        uses += 1
        if uses == Limits.segmentUsesMin { attachments = attachments.map { $0.shared() } }
        return self
    }

    /// Writes the header of the payload and its inline bytes, and adds its attachments to the list.
    /// - Parameter isRecordFull: whether the main part has to be an attachment.
    package func write(to writer: inout ByteWriter, attaching parts: inout [MessagePart], isRecordFull: Bool)
    {
        if let inline, !isRecordFull {
            writer.payloadHeader(codec, .inline, buffers: buffers, count: inline.count)
            writer.raw(inline)
            parts += attachments
        } else {
            writer.payloadHeader(codec, .attached, buffers: buffers, count: 0)
            parts += self.parts
        }
    }
}

extension OutgoingLink {
    /// Writes a payload into the open record.
    package func appendPayload(_ value: StoredValue) {
        var parts: [MessagePart] = []
        value.write(
            to: &writer, attaching: &parts, isRecordFull: writer.count > Limits.frameBytesAcceptedMax / 2)
        for part in parts { attach(part) }
    }

    /// Writes a record of the type `store`.
    package func write(_ message: StoreMessage, _ attachments: [MessagePart] = []) {
        beginRecord(.store)
        message.encode(into: &writer)
        for attachment in attachments { attach(attachment) }
        endRecord()
    }
}

extension ReceivedFrame {
    /// Reads a record of the type `store`. It has no attachments if there was no memory for all of them.
    package func storeMessage(_ record: Record) throws(WireError) -> (StoreMessage, [MessagePart]) {
        let message = try withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
            var body = ByteReader(body: record, of: bytes)
            return try StoreMessage(decoding: &body)
        }
        guard record.firstAttachment + record.attachments <= attachmentCount else {
            throw WireError("a store record lacks attachments")
        }
        if missingBytes(of: record) > 0 { return (message, []) }
        return (message, (0..<record.attachments).map { share(part: 1 + record.firstAttachment + $0) })
    }
}

extension MessagePart {
    /// The same bytes in shared memory. If the system refuses, they are sent to each executor as before.
    fileprivate func shared() -> MessagePart {
        guard segment == nil, message.count >= Limits.segmentBytesMin,
            let copy = try? message.withBytes({ (bytes) throws(PosixError) in try Segment(copying: bytes) })
        else { return self }
        return MessagePart(copy)
    }
}
