import CacheCore
import CacheWire
import TaskModel
import Wire

/// Converts between the keys and values of a cache and its items. A value is its codec, the length of a
/// padding, the padding, and the payload.
struct CacheCoding<Value: Codable & Sendable>: Sendable {
    private let reading = NeutralReading<Value>()
    private let writing = NeutralWriting<Value>()

    func key(_ text: String) throws -> CacheKey {
        guard text.utf8.count <= Limits.cacheKeyBytesMax else {
            throw ServiceError(
                .invalid,
                "the key has \(text.utf8.count) bytes, at most \(Limits.cacheKeyBytesMax) are allowed: "
                    + "use its hash"
            )
        }
        return CacheKey(Array(text.utf8))
    }

    func item(_ key: String, _ value: Value) throws -> Item {
        let encoding = try writing.encodeWhole(value, as: "the value", hasOrigins: true)
        guard encoding.count < Limits.cacheValueBytesMax - 2 else {
            throw ServiceError(
                .tooLarge,
                "the value has \(encoding.count) bytes, at most \(Limits.cacheValueBytesMax) are allowed: "
                    + "split it"
            )
        }
        let bytes = [Codec.neutral.rawValue, 0] + encoding.joined()
        return Item(
            try self.key(key),
            bytes.count < Limits.cacheLargeBytesMin ? .small(bytes) : .large(OpaqueBytes(bytes)))
    }

    func value(_ stored: CacheValue, of key: String) throws -> Value {
        do {
            switch stored {
            case .small(let bytes): return try decode(unsafe bytes.span.bytes)
            case .large(let bytes): return try bytes.withBytes(decode)
            }
        } catch {
            throw ServiceError(.invalid, "the value of \"\(key)\" cannot be read as \(Value.self): \(error)")
        }
    }

    private func decode(_ bytes: RawSpan) throws -> Value {
        var reader = ByteReader(bytes)
        let codec = Codec(rawValue: try reader.uint8("codec"))
        try reader.skip(Int(try reader.uint8("length of the padding")), "padding")
        let payload = bytes.extracting(reader.offset..<bytes.byteCount)
        if codec == .neutral {
            // Only a value with the origins of records needs a copy of its bytes.
            let value =
                try (try? NeutralValue(decoding: payload))
                ?? NeutralValue(viewing: .array(payload.copied(0..<payload.byteCount)))
            return try reading.read(value)
        }
        guard codec == .pickle else { throw NeutralError.pickled }
        return try reading.read(NeutralValue(viewing: .array(NeutralValue.bytes(beforePickle: payload))))
    }
}
