import TaskModel

/// A column of a `map` chunk whose elements all have the same type, so that they are encoded and decoded
/// together (docs/internals/wire-protocol.md, "Chunks").
package enum PackedColumn: Hashable, Sendable {
    case integers([Int64])
    case floats([Double])
    case bools([Bool])
    case texts([String])
    case bytes([[UInt8]])
    /// The length of each list, and the elements of all lists.
    indirect case lists([Int], PackedColumn)
    /// Which elements are present, and the present elements. The others are null.
    indirect case optionals([Bool], PackedColumn)

    /// Maps that have the same string keys in the same order: these keys, and a column of values for each
    /// key.
    indirect case maps([String], [PackedColumn])

    private enum Kind: UInt8 {
        case integers = 0
        case floats = 1
        case bools = 2
        case texts = 3
        case bytes = 4
        case lists = 5
        case optionals = 6
        case maps = 7
    }

    /// Maximum nesting depth of lists, optionals and maps.
    private static let depthMax = 8

    /// Large byte strings are not packed, so that their receiver does not have to copy them.
    static func isPacked(blobBytes: Int) -> Bool { blobBytes < Limits.neutralViewBytesMin }

    package var count: Int {
        switch self {
        case .integers(let numbers): numbers.count
        case .floats(let numbers): numbers.count
        case .bools(let flags): flags.count
        case .texts(let texts): texts.count
        case .bytes(let blobs): blobs.count
        case .lists(let lengths, _): lengths.count
        case .optionals(let present, _): present.count
        case .maps(_, let columns): columns.first?.count ?? 0
        }
    }
}

// MARK: Bytes

extension PackedColumn {
    /// Nil if the column has no packed form, for example because a text contains a zero character.
    package func encoded() -> [UInt8]? {
        var writer = ByteWriter()
        return write(&writer, 0) ? writer.take() : nil
    }

    private func write(_ writer: inout ByteWriter, _ depth: Int) -> Bool {
        switch self {
        case .integers(let numbers):
            writer.uint8(Kind.integers.rawValue)
            writer.numbers(numbers)
        case .floats(let numbers):
            writer.uint8(Kind.floats.rawValue)
            writer.numbers(numbers)
        case .bools(let flags):
            writer.uint8(Kind.bools.rawValue)
            writer.flags(flags)
        case .texts(let texts):
            // An empty column of texts would be decoded as one empty text. Any other empty column is
            // unambiguous.
            if texts.isEmpty { return PackedColumn.integers([]).write(&writer, depth) }
            writer.uint8(Kind.texts.rawValue)
            return writer.joined(texts)
        case .bytes(let blobs):
            guard blobs.allSatisfy({ Self.isPacked(blobBytes: $0.count) }) else { return false }
            writer.uint8(Kind.bytes.rawValue)
            writer.lengths(blobs.map(\.count))
            for blob in blobs { writer.raw(blob) }
        case .lists(let lengths, let elements):
            guard depth < Self.depthMax else { return false }
            writer.uint8(Kind.lists.rawValue)
            writer.lengths(lengths)
            return elements.write(&writer, depth + 1)
        case .optionals(let present, let elements):
            guard depth < Self.depthMax else { return false }
            writer.uint8(Kind.optionals.rawValue)
            writer.uint32(UInt32(present.count))
            writer.flags(present)
            return elements.write(&writer, depth + 1)
        case .maps(let keys, let columns):
            guard depth < Self.depthMax, !keys.isEmpty else { return false }
            writer.uint8(Kind.maps.rawValue)
            for column in [.texts(keys)] + columns {
                let start = writer.count
                writer.uint32(0)
                guard column.write(&writer, depth + 1), let size = UInt32(exactly: writer.count - start - 4)
                else { return false }
                writer.patch(size, at: start)
            }
        }
        return true
    }

    /// Decodes exactly one column, which must use up all bytes.
    package init(decoding bytes: RawSpan) throws(NeutralError) {
        var reader = ByteReader(bytes)
        do throws(WireError) {
            self = try reader.packedColumn(0)
        } catch {
            throw NeutralError("a packed column: \(error)")
        }
    }

    fileprivate static func read(_ reader: inout ByteReader, _ depth: Int) throws(WireError) -> PackedColumn {
        guard depth <= depthMax else {
            throw WireError("lists more than \(depthMax) deep inside each other")
        }
        let kind = try reader.uint8("kind")
        switch Kind(rawValue: kind) {
        case .integers: return .integers(try reader.numbers(try reader.whole(of: 8), as: Int64.self))
        case .floats: return .floats(try reader.numbers(try reader.whole(of: 8), as: Double.self))
        case .bools: return .bools(try reader.flags(reader.remaining))
        case .texts: return .texts(try reader.splitTexts())
        case .bytes:
            let lengths = try reader.lengths()
            var blobs: [[UInt8]] = []
            blobs.reserveCapacity(lengths.count)
            for length in lengths { blobs.append(reader.bytes.copied(try reader.range(length, "bytes"))) }
            guard reader.remaining == 0 else { throw WireError("\(reader.remaining) bytes behind the last") }
            return .bytes(blobs)
        case .lists:
            let lengths = try reader.lengths()
            let elements = try read(&reader, depth + 1)
            guard lengths.reduce(0, +) == elements.count else {
                throw WireError("lists of other lengths than their \(elements.count) elements")
            }
            return .lists(lengths, elements)
        case .optionals:
            let present = try reader.flags(Int(try reader.uint32("number of elements")))
            let elements = try read(&reader, depth + 1)
            guard present.reduce(0, { $0 + ($1 ? 1 : 0) }) == elements.count else {
                throw WireError("\(elements.count) elements, which are not as many as are said to be there")
            }
            return .optionals(present, elements)
        case .maps: return try readMaps(&reader, depth)
        case nil: throw WireError("the unknown kind \(kind)")
        }
    }
}

extension PackedColumn {
    private static func readMaps(_ reader: inout ByteReader, _ depth: Int) throws(WireError) -> PackedColumn {
        var columns: [PackedColumn] = []
        while reader.remaining > 0 {
            let range = try reader.range(Int(try reader.uint32("length")), "column")
            var part = ByteReader(reader.bytes.extracting(range))
            columns.append(try read(&part, depth + 1))
        }
        guard case .texts(let keys)? = columns.first else {
            throw WireError("maps whose keys are no strings")
        }
        columns.removeFirst()
        guard keys.count == columns.count, columns.allSatisfy({ $0.count == columns[0].count }) else {
            throw WireError("maps with other values than keys")
        }
        return .maps(keys, columns)
    }
}

extension ByteReader {
    @_lifetime(self: copy self)
    fileprivate mutating func packedColumn(_ depth: Int) throws(WireError) -> PackedColumn {
        try PackedColumn.read(&self, depth)
    }

    /// The number of values of this size in the remaining bytes.
    fileprivate func whole(of size: Int) throws(WireError) -> Int {
        guard remaining % size == 0 else { throw WireError("\(remaining % size) bytes of a number") }
        return remaining / size
    }

    @_lifetime(self: copy self)
    fileprivate mutating func lengths() throws(WireError) -> [Int] {
        try numbers(Int(try uint32("number of elements")), as: UInt32.self).map(Int.init)
    }

    @_lifetime(self: copy self)
    fileprivate mutating func flags(_ count: Int) throws(WireError) -> [Bool] {
        let flags = try numbers(count, as: UInt8.self)
        guard flags.allSatisfy({ $0 < 2 }) else { throw WireError("a bool that is neither 0 nor 1") }
        return flags.map { $0 == 1 }
    }

    /// Reads texts that are separated by zero bytes.
    @_lifetime(self: copy self)
    fileprivate mutating func splitTexts() throws(WireError) -> [String] {
        let rest = try numbers(remaining, as: UInt8.self)
        var texts: [String] = []
        texts.reserveCapacity(1 + zeros(rest[...]))
        var start = 0
        while start <= rest.count {
            let end = rest[start...].firstIndex(of: 0) ?? rest.count
            guard let text = String(validating: rest[start..<end], as: UTF8.self) else {
                throw WireError("text that is not UTF-8")
            }
            texts.append(text)
            start = end + 1
        }
        return texts
    }
}

extension ByteWriter {
    fileprivate mutating func lengths(_ lengths: [Int]) {
        uint32(UInt32(lengths.count))
        numbers(lengths.map { UInt32($0) })
    }

    fileprivate mutating func flags(_ flags: [Bool]) { raw(flags.map { $0 ? 1 : 0 }) }

    /// Returns false if a text contains a zero character.
    fileprivate mutating func joined(_ texts: [String]) -> Bool {
        let start = count
        for (place, text) in texts.enumerated() {
            if place > 0 { uint8(0) }
            self.text(text)
        }
        return zeros(bytes[start...]) == texts.count - 1
    }
}

private func zeros(_ bytes: ArraySlice<UInt8>) -> Int { bytes.reduce(0) { $0 + ($1 == 0 ? 1 : 0) } }
