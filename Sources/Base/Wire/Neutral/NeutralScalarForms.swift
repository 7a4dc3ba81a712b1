// Fast paths for many values of one type. The type is inspected once, not once per value.

/// A type with a neutral form that needs no container.
package protocol NeutralScalar: Codable, Sendable {
    /// Gives the same result, and the same error, as `NeutralValue.decoded`.
    static func read(_ value: NeutralValue) throws(NeutralError) -> Self
    /// Gives the same result as `NeutralValue.init(encoding:)`.
    var neutral: NeutralValue { get }
    /// The neutral form of an array of this type.
    static func neutral(_ elements: [Self]) -> NeutralValue
    /// Decodes an array of this type, if it has the usual form.
    static func elements(_ value: NeutralValue) throws(NeutralError) -> [Self]

    /// The elements of a column; nil if they have to be decoded one by one.
    static func unpacked(_ column: PackedColumn) -> [Self]?
    static func packed(_ elements: [Self]) -> PackedColumn
    /// The same for a column of arrays.
    static func unpackedLists(_ column: PackedColumn) -> [[Self]]?
    static func packedLists(_ lists: [[Self]]) -> PackedColumn
}

/// Decodes many values of one type, with the same results as `NeutralValue.decoded`.
package struct NeutralReading<T: Decodable & Sendable>: Sendable {
    package let read: @Sendable (NeutralValue) throws(NeutralError) -> T
    /// The elements of a column; nil if `read` has to be called for each one.
    package let unpack: @Sendable (PackedColumn) -> [T]?

    package init() {
        if let known = (T.self as? any NeutralScalar.Type)?.reading as? NeutralReading<T> {
            self = known
        } else {
            read = { value throws(NeutralError) in try value.decoded(as: T.self) }
            unpack = { _ in nil }
        }
    }

    fileprivate init(
        _ read: @escaping @Sendable (NeutralValue) throws(NeutralError) -> T,
        _ unpack: @escaping @Sendable (PackedColumn) -> [T]?
    ) {
        self.read = read
        self.unpack = unpack
    }
}

/// Encodes many values of one type, with the same results as `NeutralValue.init(encoding:)`.
package struct NeutralWriting<T: Encodable>: Sendable {
    private let plain: (@Sendable (T) -> NeutralValue)?
    /// Nil if `write` has to be called for each value.
    package let pack: (@Sendable ([T]) -> PackedColumn)?

    package init() {
        let known = (T.self as? any NeutralScalar.Type)?.writing as? NeutralWriting<T>
        plain = known?.plain
        pack = known?.pack
    }

    fileprivate init(
        _ plain: @escaping @Sendable (T) -> NeutralValue, _ pack: @escaping @Sendable ([T]) -> PackedColumn
    ) {
        self.plain = plain
        self.pack = pack
    }

    package func write(
        _ value: T, dependencies: @autoclosure () -> NeutralDependencies = .init()
    ) throws(NeutralError) -> NeutralValue {
        if let plain { return plain(value) }
        return try NeutralValue(encoding: value, dependencies: dependencies())
    }
}

extension NeutralScalar {
    fileprivate static var reading: any Sendable {
        NeutralReading<Self>(
            { value throws(NeutralError) in try Self.read(value) }, { Self.unpacked($0) })
    }
    fileprivate static var writing: any Sendable {
        NeutralWriting<Self>({ $0.neutral }, { Self.packed($0) })
    }

    package static func neutral(_ elements: [Self]) -> NeutralValue { .array(elements.map(\.neutral)) }

    package static func elements(_ value: NeutralValue) throws(NeutralError) -> [Self] {
        guard case .array(let values) = value else { return try value.decoded(as: [Self].self) }
        var elements: [Self] = []
        elements.reserveCapacity(values.count)
        for value in values { elements.append(try Self.read(value)) }
        return elements
    }
}

// MARK: The types

extension Array: NeutralScalar where Element: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> [Element] {
        do {
            return try Element.elements(value)
        } catch {
            // Decode again with the general decoder, whose error names the position.
            return try value.decoded(as: Self.self)
        }
    }
    package var neutral: NeutralValue { Element.neutral(self) }
}

extension Optional: NeutralScalar where Wrapped: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> Wrapped? {
        if case .null = value { return nil }
        if value.isNaN { return try value.decoded(as: Self.self) }
        return try Wrapped.read(value)
    }
    package var neutral: NeutralValue { self?.neutral ?? .null }
}

extension UInt8: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> UInt8 {
        if case .int(let number) = value, let exact = UInt8(exactly: number) { return exact }
        return try value.decoded(as: Self.self)
    }
    package var neutral: NeutralValue { .int(Int64(self)) }
    package static func neutral(_ elements: [UInt8]) -> NeutralValue { .bytes(elements) }
    package static func elements(_ value: NeutralValue) throws(NeutralError) -> [UInt8] {
        if case .bytes(let bytes) = value { return bytes.array }
        return try value.decoded(as: [UInt8].self)
    }
}

extension Int: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> Int {
        if case .int(let number) = value { return Int(number) }
        return try value.decoded(as: Self.self)
    }
    package var neutral: NeutralValue { .int(Int64(self)) }
}

extension Int32: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> Int32 {
        if case .int(let number) = value, let exact = Int32(exactly: number) { return exact }
        return try value.decoded(as: Self.self)
    }
    package var neutral: NeutralValue { .int(Int64(self)) }
}

extension Int64: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> Int64 {
        if case .int(let number) = value { return number }
        return try value.decoded(as: Self.self)
    }
    package var neutral: NeutralValue { .int(self) }
}

extension Double: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> Double {
        if case .float(let number) = value { return number }
        if case .int(let number) = value, let exact = Double(exactly: number) { return exact }
        return try value.decoded(as: Self.self)
    }
    package var neutral: NeutralValue { .float(self) }
}

extension Float: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> Float {
        if case .float(let number) = value, Float(number).isFinite { return Float(number) }
        return try value.decoded(as: Self.self)
    }
    package var neutral: NeutralValue { .float(Double(self)) }
}

extension Bool: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> Bool {
        if case .bool(let flag) = value { return flag }
        return try value.decoded(as: Self.self)
    }
    package var neutral: NeutralValue { .bool(self) }
}

extension String: NeutralScalar {
    package static func read(_ value: NeutralValue) throws(NeutralError) -> String {
        if case .string(let text) = value { return text }
        return try value.decoded(as: Self.self)
    }
    package var neutral: NeutralValue { .string(self) }
}
