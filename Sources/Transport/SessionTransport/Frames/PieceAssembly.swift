import Posix
import TaskModel
internal import Wire
package import ZeroMQ

/// Assembles the attachments that a peer sends in pieces, before the frame that they belong to.
///
/// If there is no memory for an attachment, its pieces are dropped. An attachment belongs to one task, and
/// only that task fails.
struct PieceAssembly: ~Copyable {
    private var frame: UInt64 = 0
    /// The complete attachments of the frame, with their positions in it.
    private var complete: [(position: Int, part: MessagePart)] = []
    private var bytes = 0
    /// The piece that has to follow; nil if no attachment is incomplete.
    private var next: Piece?
    /// The memory of the incomplete attachment. It is empty if there was none.
    private var room = Message()

    /// Takes a message with one piece. Returns the number of its bytes.
    mutating func add(_ raw: borrowing RawFrame) throws(WireError) -> Int {
        let piece = try raw.frame.withBytes { bytes throws(WireError) in try Piece(decoding: bytes) }
        if piece.offset == 0 { try begin(piece) }
        guard piece == next, raw.attachments.count == 1 else {
            throw WireError("a piece of an attachment is out of order")
        }
        let data = raw.attachments[0]
        let end = piece.offset + data.message.count
        guard end > piece.offset, end <= piece.size else {
            throw WireError("a piece of \(data.message.count) bytes at byte \(piece.offset) of \(piece.size)")
        }
        if room.count > 0 { room.write(data.message, at: piece.offset) }
        if end == piece.size {
            finish(piece)
        } else {
            next = Piece(frame: piece.frame, attachment: piece.attachment, size: piece.size, offset: end)
        }
        return data.message.count
    }

    /// Puts the attachments of a frame into their places, where the frame itself has empty ones.
    mutating func insert(into attachments: inout [MessagePart], of header: FrameHeader) throws(WireError) {
        guard header.attachmentsInPieces > 0 else { return }
        guard header.number == frame, next == nil, complete.count == Int(header.attachmentsInPieces) else {
            throw WireError("frame \(header.number) without the pieces of its attachments")
        }
        for (position, part) in complete {
            guard position < attachments.count, attachments[position].message.count == 0 else {
                throw WireError("pieces of attachment \(position), which the frame does not lack")
            }
            attachments[position] = part
        }
        complete.removeAll()
        bytes = 0
    }

    private mutating func begin(_ piece: Piece) throws(WireError) {
        // If the sender could not send everything, it begins again.
        if piece.frame != frame || complete.contains(where: { $0.position >= Int(piece.attachment) }) {
            complete.removeAll()
            bytes = 0
            frame = piece.frame
        }
        bytes += piece.size
        guard bytes <= Limits.messageBytesMax else {
            throw WireError("attachments of more than \(Limits.messageBytesMax) bytes")
        }
        room = Message(largeCount: piece.size) ?? Message()
        next = piece
    }

    private mutating func finish(_ piece: Piece) {
        var whole = Message()
        swap(&whole, &room)
        let part = whole.count > 0 ? MessagePart(whole) : MessagePart(missing: piece.size)
        complete.append((Int(piece.attachment), part))
        next = nil
    }
}

extension Message {
    /// A message with uninitialised bytes, which are about to be filled; nil if there is no memory for it.
    package init?(largeCount count: Int) {
        guard LargeMemory.isAvailable(count) else { return nil }
        self.init(count: count)
        withMutableBytes { LargeMemory.prepare(&$0) }
    }
}
