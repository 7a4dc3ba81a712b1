import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// Encoded arguments or an encoded value, in the memory from which they are sent.
enum OutgoingPayload: Sendable {
    case bytes([UInt8])
    case segment(Segment)
    /// The task of a batch to which a task is attached.
    case original(TaskID)

    /// A large value is written to a segment, unless the system refuses. For a receiver on another machine,
    /// that gains only huge pages.
    init(_ encoding: NeutralEncoding, after envelope: [UInt8] = [], isLocal: Bool) {
        if encoding.count >= (isLocal ? Limits.sharedResultBytesMin : LargeMemory.bytesMin),
            let segment = try? encoding.segment(after: envelope)
        {
            self = .segment(segment)
        } else {
            self = .bytes(encoding.joined(after: envelope))
        }
    }

    /// Its bytes, if it has more than `count`.
    func part(above count: Int) -> MessagePart? {
        switch self {
        case .bytes(let bytes): bytes.count > count ? MessagePart(Message(sharing: bytes)) : nil
        case .segment(let segment): segment.mapping.count > count ? MessagePart(segment) : nil
        case .original: nil
        }
    }

    func append(to link: OutgoingLink) {
        switch self {
        case .bytes(let bytes): link.appendPayload(.neutral, bytes)
        case .segment(let segment):
            link.writer.payloadHeader(.neutral, .attached, count: 0)
            link.attach(MessagePart(segment))
        case .original(let task):
            link.writer.payloadHeader(.raw, .inline, count: 16)
            link.writer.uint64(task.session.rawValue)
            link.writer.uint64(task.sequence)
        }
    }
}

extension NeutralEncoding {
    /// Encodes arguments or a result, whose large arrays the receiver uses in place.
    init(payload value: NeutralValue) throws(NeutralError) {
        try self.init(value, aligningArrays: true)
    }

    func joined(after envelope: [UInt8]) -> [UInt8] { envelope.isEmpty ? joined() : envelope + joined() }

    fileprivate func segment(after envelope: [UInt8]) throws(PosixError) -> Segment {
        if let (head, buffer) = headAndBuffer, case .view(let owner as SharedArray, let range) = buffer,
            owner.head == head, owner.elements == range, envelope.isEmpty
        {
            return owner.segment
        }
        let writer = try SegmentWriter(count: envelope.count + count)
        // Safe: the span does not outlive the array.
        if !envelope.isEmpty { try writer.write(unsafe envelope.span.bytes, at: 0) }
        var position = envelope.count
        try forEachPiece { piece throws(PosixError) in
            try writer.write(piece, at: position)
            position += piece.byteCount
        }
        return try writer.seal()
    }
}
