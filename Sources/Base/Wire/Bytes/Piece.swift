import TaskModel

/// Says to which part of which attachment the bytes of a message belong. It follows the header of a frame of
/// the kind `piece`.
package struct Piece: Hashable, Sendable, BitwiseCopyable {
    package static let bytes = 32

    /// The number of the frame that the attachment belongs to. It is sent after all pieces.
    package var frame: UInt64
    /// The position of the attachment in that frame, from 0.
    package var attachment: UInt32
    /// The size of the whole attachment.
    package var size: Int
    /// The position of the bytes in the attachment.
    package var offset: Int

    package init(frame: UInt64, attachment: UInt32, size: Int, offset: Int) {
        self.frame = frame
        self.attachment = attachment
        self.size = size
        self.offset = offset
    }

    /// Reads a piece from a whole frame.
    package init(decoding bytes: RawSpan) throws(WireError) {
        var reader = ByteReader(bytes)
        try reader.skip(FrameHeader.bytes, "header")
        frame = try reader.uint64("frame of a piece")
        attachment = try reader.uint32("attachment of a piece")
        try reader.skip(4, "zero")
        let size = try reader.uint64("size of an attachment")
        let offset = try reader.uint64("offset of a piece")
        guard size <= UInt64(Limits.payloadBytesMax) else {
            throw WireError("attachment of \(size) bytes, at most \(Limits.payloadBytesMax)")
        }
        guard offset < size else { throw WireError("piece at byte \(offset) of \(size)") }
        self.size = Int(size)
        self.offset = Int(offset)
    }
}

extension ByteWriter {
    package mutating func piece(_ piece: Piece) {
        uint64(piece.frame)
        uint32(piece.attachment)
        uint32(0)
        uint64(UInt64(piece.size))
        uint64(UInt64(piece.offset))
    }
}
