package import TaskModel

/// Where the bytes of a payload are stored.
package enum PayloadForm: UInt8, Sendable, BitwiseCopyable {
    case nothing = 0
    case inline = 1
    /// In the next attachment of the record.
    case attached = 2
    /// With the worker that gets the record. The payload contains an `ObjectReference`.
    case reference = 3
    /// In object stores. The payload contains a `StoredReference`.
    case stored = 4

    package var isReference: Bool { self == .reference || self == .stored }
}

/// The header of a payload in a record. Inline bytes are given as a range of the buffer that was read.
package struct PayloadView: Hashable, Sendable, BitwiseCopyable {
    package static let headerBytes = 8

    package let codec: Codec
    package let form: PayloadForm
    /// How many attachments are out-of-band buffers of a pickle.
    package let buffers: Int
    package let inlineStart: Int
    package let inlineCount: Int

    package init(codec: Codec, form: PayloadForm, buffers: Int, inlineStart: Int, inlineCount: Int) {
        self.codec = codec
        self.form = form
        self.buffers = buffers
        self.inlineStart = inlineStart
        self.inlineCount = inlineCount
    }

    package static let nothing = PayloadView(
        codec: .raw, form: .nothing, buffers: 0, inlineStart: 0, inlineCount: 0)

    package var inline: Range<Int> { inlineStart..<(inlineStart + inlineCount) }
    /// How many of the record's attachments belong to this payload.
    package var attachments: Int { (form == .attached ? 1 : 0) + buffers }
    /// Header and inline bytes, which are copied unchanged when the payload is passed on.
    package var whole: Range<Int> { (inlineStart - Self.headerBytes)..<(inlineStart + inlineCount) }
}

/// Identifies a value that a worker holds.
package struct ObjectReference: Hashable, Sendable, BitwiseCopyable {
    package static let bytes = 32

    package let owner: SessionID
    package let high: UInt64
    package let low: UInt64
    package let size: UInt64

    package init(owner: SessionID, high: UInt64, low: UInt64, size: UInt64) {
        self.owner = owner
        self.high = high
        self.low = low
        self.size = size
    }
}

extension ByteReader {
    @_lifetime(self: copy self)
    package mutating func payload() throws(WireError) -> PayloadView {
        let rawCodec = try uint8("codec")
        guard let codec = Codec(rawValue: rawCodec) else { throw WireError("unknown codec \(rawCodec)") }
        let rawForm = try uint8("payload form")
        guard let form = PayloadForm(rawValue: rawForm) else {
            throw WireError("unknown payload form \(rawForm)")
        }
        let buffers = Int(try uint16("buffers"))
        let count = Int(try uint32("payload length"))
        switch form {
        case .nothing, .attached:
            guard count == 0 else { throw WireError("payload form \(rawForm) with \(count) inline bytes") }
        case .stored where count == StoredReference.bytesWithDigest: break
        case .reference, .stored:
            guard count == ObjectReference.bytes else { throw WireError("reference of \(count) bytes") }
        case .inline:
            break
        }
        let inline = try range(count, "payload")
        return PayloadView(
            codec: codec, form: form, buffers: buffers, inlineStart: inline.lowerBound, inlineCount: count)
    }
}

extension ByteWriter {
    package mutating func payloadHeader(_ codec: Codec, _ form: PayloadForm, buffers: Int = 0, count: Int) {
        packed((codec.rawValue, form.rawValue, UInt16(buffers), UInt32(count)))
    }

    package mutating func inlinePayload(_ codec: Codec, _ bytes: [UInt8]) {
        payloadHeader(codec, .inline, count: bytes.count)
        raw(bytes)
    }

    package mutating func emptyPayload() {
        payloadHeader(.raw, .nothing, count: 0)
    }
}
