import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// Encoded arguments or an encoded value, in the memory from which they are sent.
enum OutgoingPayload: Sendable {
    case bytes([UInt8])
    case segment(Segment)

    /// A large value is written to a segment if its receiver is on this machine, unless the system refuses.
    init(_ encoding: NeutralEncoding, isLocal: Bool) {
        if isLocal, encoding.count >= Limits.sharedResultBytesMin, let segment = try? Segment(encoding) {
            self = .segment(segment)
        } else {
            self = .bytes(encoding.joined())
        }
    }

    func append(to link: OutgoingLink) {
        switch self {
        case .bytes(let bytes): link.appendPayload(.neutral, bytes)
        case .segment(let segment):
            link.writer.payloadHeader(.neutral, .attached, count: 0)
            link.attach(MessagePart(segment))
        }
    }
}

extension Segment {
    fileprivate convenience init(_ encoding: NeutralEncoding) throws(PosixError) {
        let draft = try SegmentDraft(count: encoding.count)
        try encoding.forEachPiece { piece throws(PosixError) in try draft.append(piece) }
        try self.init(sealing: draft)
    }
}
