package import TaskModel

/// The header of every frame that is no handshake.
package struct FrameHeader: Hashable, Sendable, BitwiseCopyable {
    package enum Kind: UInt8, Sendable, BitwiseCopyable {
        case data = 4
        case acknowledge = 5
        case resend = 6
        case goodbye = 7
        /// A piece of an attachment, see `Piece`.
        case piece = 8
    }

    /// The first byte, which is 0 in a handshake.
    static let layout: UInt8 = 1
    package static let bytes = 40

    package var kind: Kind
    /// How many attachments of this frame were sent before it, in pieces.
    package var attachmentsInPieces: UInt16 = 0
    package var records: UInt32 = 0
    package var session: SessionID
    package var epoch: Epoch
    package var number: UInt64 = 0
    package var acknowledged: UInt64

    package init(
        kind: Kind, records: UInt32 = 0, session: SessionID, epoch: Epoch, number: UInt64 = 0,
        acknowledged: UInt64
    ) {
        self.kind = kind
        self.records = records
        self.session = session
        self.epoch = epoch
        self.number = number
        self.acknowledged = acknowledged
    }

    package init(decoding frame: RawSpan) throws(WireError) {
        var reader = ByteReader(frame)
        let layout = try reader.uint8("layout")
        guard layout == Self.layout else { throw WireError("unknown frame layout \(layout)") }
        let rawKind = try reader.uint8("kind")
        guard let kind = Kind(rawValue: rawKind) else { throw WireError("unknown frame kind \(rawKind)") }
        self.kind = kind
        attachmentsInPieces = try reader.uint16("number of attachments in pieces")
        records = try reader.uint32("number of records")
        session = SessionID(try reader.uint64("session"))
        epoch = Epoch(try reader.uint64("epoch"))
        number = try reader.uint64("number")
        acknowledged = try reader.uint64("acknowledged")
        guard records <= Limits.recordsPerFrameMax else {
            throw WireError("\(records) records in a frame, at most \(Limits.recordsPerFrameMax)")
        }
    }
}

extension ByteWriter {
    package mutating func frameHeader(_ header: FrameHeader) {
        let fields = (
            FrameHeader.layout, header.kind.rawValue, header.attachmentsInPieces, header.records,
            header.session.rawValue, header.epoch.rawValue, header.number, header.acknowledged
        )
        packed(fields)
    }
}

/// The first byte distinguishes a handshake from all other frames.
package func isHandshake(_ frame: RawSpan) -> Bool {
    frame.byteCount > 0 && frame.unsafeFirstByte == 0
}

extension RawSpan {
    /// The caller must have checked that the span is not empty.
    var unsafeFirstByte: UInt8 { unsafe unsafeLoad(fromByteOffset: 0, as: UInt8.self) }
}
