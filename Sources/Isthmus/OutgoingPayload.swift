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
        if isLocal, encoding.count >= Limits.sharedResultBytesMin, let segment = try? encoding.segment() {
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

extension NeutralEncoding {
    fileprivate func segment() throws(PosixError) -> Segment {
        let writer = try SegmentWriter(count: count)
        var position = 0
        try forEachPiece { piece throws(PosixError) in
            try writer.write(piece, at: position)
            position += piece.byteCount
        }
        return try writer.seal()
    }
}
