package import TaskModel

/// What two stores say to each other during a transfer. The holder offers the object, and the receiver reads
/// it in chunks.
package enum TransferMessage: Hashable, Sendable {
    /// If the memory is shared, the parts of the object are the attachments, and no chunks follow.
    case offer(TransferOffer)
    case read(ChunkAddress)
    /// The bytes are its attachment.
    case chunk(ChunkAddress)

    private enum Kind: UInt8 {
        case offer = 1, read, chunk
    }

    @_lifetime(body: copy body)
    package init(decoding body: inout ByteReader) throws(WireError) {
        let raw = try body.uint8("kind of transfer message")
        switch Kind(rawValue: raw) {
        case .offer: self = .offer(try TransferOffer(decoding: &body))
        case .read: self = .read(try ChunkAddress(decoding: &body))
        case .chunk: self = .chunk(try ChunkAddress(decoding: &body))
        case nil: throw WireError("unknown transfer message \(raw)")
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .offer(let offer):
            writer.uint8(Kind.offer.rawValue)
            offer.encode(into: &writer)
        case .read(let address):
            writer.uint8(Kind.read.rawValue)
            address.encode(into: &writer)
        case .chunk(let address):
            writer.uint8(Kind.chunk.rawValue)
            address.encode(into: &writer)
        }
    }
}

/// 128 random bits that allow to read one object while one transfer lasts.
package struct Permit: Hashable, Sendable, BitwiseCopyable {
    package let high: UInt64
    package let low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
}

/// Where a chunk begins.
package struct ChunkAddress: Hashable, Sendable, BitwiseCopyable {
    package let permit: Permit
    package var part: Int
    package var offset: Int

    package init(permit: Permit, part: Int, offset: Int) {
        self.permit = permit
        self.part = part
        self.offset = offset
    }

    @_lifetime(body: copy body)
    fileprivate init(decoding body: inout ByteReader) throws(WireError) {
        permit = try body.permit()
        part = try body.count(upTo: Limits.attachmentsPerRecordMax, "parts before a chunk")
        offset = try body.objectSize()
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.permit(permit)
        writer.uint32(UInt32(part))
        writer.uint64(UInt64(offset))
    }
}

/// The parts of an object: the main part, and the out-of-band buffers of a pickle.
package struct ObjectLayout: Hashable, Sendable {
    package let codec: Codec
    /// Whether the main part is written inside of a record.
    package let isMainInline: Bool
    package let sizes: [Int]

    package init(codec: Codec, isMainInline: Bool, sizes: [Int]) {
        self.codec = codec
        self.isMainInline = isMainInline
        self.sizes = sizes
    }

    package var byteCount: Int { sizes.reduce(0, +) }
}

/// Where a node of a cache accepts direct connections.
package struct StoreEndpoint: Hashable, Sendable {
    /// `tcp://HOST:PORT`
    package let address: String
    /// The public CURVE key, in 40 characters of Z85.
    package let key: String

    package init(address: String, key: String) {
        self.address = address
        self.key = key
    }
}

/// Where and with which key the chunks of one transfer can be read under AES-GCM.
package struct SealedOffer: Hashable, Sendable {
    package static let keyBytes = 32

    /// On the host of the offer's address, or on the scheduler's if that is the holder.
    package let port: UInt16
    package let key: [UInt8]

    package init(port: UInt16, key: [UInt8]) {
        precondition(key.count == Self.keyBytes)
        self.port = port
        self.key = key
    }
}

/// What a receiver needs to read an object.
package struct TransferOffer: Hashable, Sendable {
    package let transfer: UInt64
    package let object: ObjectID
    package let permit: Permit
    package let layout: ObjectLayout
    /// `tcp://HOST:PORT`; nil if the holder is the scheduler, or can only be reached through it.
    package let address: String?
    /// Nil if the holder has no chunk port.
    package let sealed: SealedOffer?

    package init(
        transfer: UInt64, object: ObjectID, permit: Permit, layout: ObjectLayout, address: String?,
        sealed: SealedOffer? = nil
    ) {
        self.transfer = transfer
        self.object = object
        self.permit = permit
        self.layout = layout
        self.address = address
        self.sealed = sealed
    }

    @_lifetime(body: copy body)
    fileprivate init(decoding body: inout ByteReader) throws(WireError) {
        transfer = try body.uint64("transfer")
        object = try body.objectID()
        permit = try body.permit()
        let (codec, isMainInline) = (try body.codec(), try body.uint8("inline") != 0)
        let count = try body.count(upTo: Limits.attachmentsPerRecordMax + 1, "parts of an object")
        var sizes: [Int] = []
        for _ in 0..<count { sizes.append(try body.objectSize()) }
        guard let main = sizes.first, !isMainInline || main <= Limits.frameBytesAcceptedMax else {
            throw WireError("an object without a main part that fits into a record")
        }
        layout = ObjectLayout(codec: codec, isMainInline: isMainInline, sizes: sizes)
        let text = try body.shortText("address")
        address = text.isEmpty ? nil : text
        if body.remaining >= 2 + SealedOffer.keyBytes {
            let port = try body.uint16("chunk port")
            sealed = SealedOffer(port: port, key: try body.transferKey())
        } else {
            sealed = nil
        }
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.uint64(transfer)
        writer.objectID(object)
        writer.permit(permit)
        writer.uint8(layout.codec.rawValue)
        writer.uint8(layout.isMainInline ? 1 : 0)
        writer.uint32(UInt32(layout.sizes.count))
        for size in layout.sizes { writer.uint64(UInt64(size)) }
        writer.shortText(address ?? "")
        guard let sealed else { return }
        writer.uint16(sealed.port)
        writer.raw(sealed.key)
    }
}

extension ByteReader {
    @_lifetime(self: copy self)
    mutating func transferKey() throws(WireError) -> [UInt8] {
        var key: [UInt8] = []
        for _ in 0..<SealedOffer.keyBytes { key.append(try uint8("key of a transfer")) }
        return key
    }

    @_lifetime(self: copy self)
    fileprivate mutating func permit() throws(WireError) -> Permit {
        let high = try uint64("permit")
        return Permit(high: high, low: try uint64("permit"))
    }

    @_lifetime(self: copy self)
    mutating func shortText(_ what: StaticString) throws(WireError) -> String {
        let count = Int(try uint16(what))
        return try string(count, what)
    }
}

extension ByteWriter {
    mutating func shortText(_ short: String) {
        uint16(UInt16(short.utf8.count))
        text(short)
    }

    fileprivate mutating func permit(_ permit: Permit) {
        uint64(permit.high)
        uint64(permit.low)
    }
}
