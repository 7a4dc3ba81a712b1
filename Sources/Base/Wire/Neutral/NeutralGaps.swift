// pandas marks a gap in a column of any type with NaN, which stays when the column becomes a list, a row or
// a cell. An optional whose type has no NaN therefore reads it as nil.

/// An optional of any type.
protocol DecodableOptional {
    init(readingGap reader: NeutralReader)
}

extension Optional: DecodableOptional where Wrapped: Decodable {
    init(readingGap reader: NeutralReader) {
        // The error can only say that the type has no NaN.
        self = try? reader.value(as: Wrapped.self)
    }
}

extension NeutralValue {
    var isNaN: Bool { if case .float(let number) = self { number.isNaN } else { false } }
}

// Synthesised code calls one of these for each optional field. A generic method alone would not replace them.
extension NeutralMapReader {
    func decodeIfPresent(_ type: Bool.Type, forKey key: Key) throws -> Bool? { try optional(key) }
    func decodeIfPresent(_ type: String.Type, forKey key: Key) throws -> String? { try optional(key) }
    func decodeIfPresent(_ type: Int.Type, forKey key: Key) throws -> Int? { try optional(key) }
    func decodeIfPresent(_ type: Int8.Type, forKey key: Key) throws -> Int8? { try optional(key) }
    func decodeIfPresent(_ type: Int16.Type, forKey key: Key) throws -> Int16? { try optional(key) }
    func decodeIfPresent(_ type: Int32.Type, forKey key: Key) throws -> Int32? { try optional(key) }
    func decodeIfPresent(_ type: Int64.Type, forKey key: Key) throws -> Int64? { try optional(key) }
    func decodeIfPresent(_ type: Int128.Type, forKey key: Key) throws -> Int128? { try optional(key) }
    func decodeIfPresent(_ type: UInt.Type, forKey key: Key) throws -> UInt? { try optional(key) }
    func decodeIfPresent(_ type: UInt8.Type, forKey key: Key) throws -> UInt8? { try optional(key) }
    func decodeIfPresent(_ type: UInt16.Type, forKey key: Key) throws -> UInt16? { try optional(key) }
    func decodeIfPresent(_ type: UInt32.Type, forKey key: Key) throws -> UInt32? { try optional(key) }
    func decodeIfPresent(_ type: UInt64.Type, forKey key: Key) throws -> UInt64? { try optional(key) }
    func decodeIfPresent(_ type: UInt128.Type, forKey key: Key) throws -> UInt128? { try optional(key) }
    func decodeIfPresent<T: Decodable>(_ type: T.Type, forKey key: Key) throws -> T? { try optional(key) }

    private func optional<T: Decodable>(_ key: Key) throws -> T? {
        guard let value = find(key), value != .null else { return nil }
        if let scalar = NeutralReader.plainScalar(value, T.self) { return scalar }
        let reader = NeutralReader(value: value, codingPath: codingPath + [key])
        if value.isNaN { return Optional(readingGap: reader) }
        return reader.decodeNil() ? nil : try reader.value(as: T.self)
    }
}
