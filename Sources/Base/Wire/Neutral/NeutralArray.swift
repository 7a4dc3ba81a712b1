/// An n-dimensional array: the dtype in the notation of NumPy's array interface ("<f8"), the shape, and the
/// bytes of the elements in C order.
package struct NeutralArray: Hashable, Sendable {
    package let dtype: String
    package let shape: [Int]
    package let buffer: NeutralBuffer

    /// Throws if the number of bytes does not match dtype and shape. Arrays of Python objects have no
    /// bytes, so they are rejected.
    package init(dtype: String, shape: [Int], buffer: NeutralBuffer) throws(NeutralError) {
        let expected = try Self.byteCount(dtype: dtype, shape: shape)
        guard expected == buffer.count else {
            throw NeutralError(
                "\(buffer.count) bytes for dtype \(dtype) and shape \(shape), which need \(expected)")
        }
        self.dtype = dtype
        self.shape = shape
        self.buffer = buffer
    }

    package init(dtype: String, shape: [Int], bytes: [UInt8]) throws(NeutralError) {
        try self.init(dtype: dtype, shape: shape, buffer: .array(bytes))
    }

    package static let dimensionsMax = 64

    /// The size of one element in bytes.
    package var elementBytes: Int? { (try? ArrayElementType(dtype))?.bytes }

    /// The number of elements over all dimensions.
    package var elementCount: Int { elementBytes.map { buffer.count / $0 } ?? 0 }

    /// The number of bytes of an array with this dtype and shape.
    package static func byteCount(dtype: String, shape: [Int]) throws(NeutralError) -> Int {
        guard shape.count <= dimensionsMax else {
            throw NeutralError("an array of \(shape.count) dimensions, at most \(dimensionsMax)")
        }
        // Like NumPy, reject a shape whose non-zero dimensions overflow, even if the array is empty.
        var count = try ArrayElementType(dtype).bytes
        for dimension in shape where dimension != 0 {
            let (product, overflow) = count.multipliedReportingOverflow(by: dimension)
            guard dimension > 0, !overflow else {
                throw NeutralError("an array of the impossible shape \(shape)")
            }
            count = product
        }
        return shape.contains(0) ? 0 : count
    }
}

/// The parsed form of a dtype: byte order, kind and size of an element (docs/internals/wire-protocol.md,
/// "Neutral values").
package struct ArrayElementType: Hashable, Sendable {
    package let bigEndian: Bool
    /// `b` bool, `i` and `u` integers, `f` float, `c` complex, `S` bytes, `U` text, `V` void, `m` and `M`
    /// times.
    package let kind: Character
    package let bytes: Int

    package static let bytesMax = 1 << 30

    package init(_ dtype: String) throws(NeutralError) {
        let characters = Array(dtype)
        guard characters.count >= 3, "<>|".contains(characters[0]) else {
            throw NeutralError("\"\(dtype)\" is no dtype such as \"<f8\"")
        }
        let kind = characters[1]
        let digits = characters[2...].prefix { "0123456789".contains($0) }
        let unit = characters[(2 + digits.count)...]
        guard digits.first != "0", let size = Int(String(digits)),
            let bytes = Self.bytes(kind, size), bytes <= Self.bytesMax,
            unit.isEmpty || "mM".contains(kind) && Self.isTimeUnit(unit)
        else {
            throw NeutralError(
                "an array of dtype \"\(dtype)\" has no neutral form: convert it to numbers or a list")
        }
        bigEndian = characters[0] == ">"
        self.kind = kind
        self.bytes = bytes
    }

    /// The size of an element in bytes; nil for a kind or size that NumPy does not have.
    private static func bytes(_ kind: Character, _ size: Int) -> Int? {
        switch kind {
        case "b": size == 1 ? size : nil
        case "i", "u": [1, 2, 4, 8].contains(size) ? size : nil
        case "f": [2, 4, 8, 16].contains(size) ? size : nil
        case "c": [8, 16, 32].contains(size) ? size : nil
        case "m", "M": size == 8 ? size : nil
        case "S", "V": size
        case "U": size <= bytesMax ? 4 * size : nil
        default: nil
        }
    }

    /// Recognises the unit of a time type, such as `[ns]` or `[25s]`.
    private static func isTimeUnit(_ text: ArraySlice<Character>) -> Bool {
        guard text.first == "[", text.last == "]", text.count >= 3 else { return false }
        let inner = text.dropFirst().dropLast()
        let digits = inner.prefix { "0123456789".contains($0) }
        let units = ["Y", "M", "W", "D", "h", "m", "s", "ms", "us", "ns", "ps", "fs", "as"]
        return digits.count <= 9 && digits.first != "0"
            && units.contains(String(inner[digits.endIndex...]))
    }
}

// MARK: Elements

extension NeutralArray {
    package init<T: FixedWidthInteger & BitwiseCopyable>(_ elements: [T], shape: [Int]? = nil)
        throws(NeutralError)
    {
        let size = MemoryLayout<T>.size
        let order = size == 1 ? "|" : "<"
        try self.init(
            dtype: "\(order)\(T.isSigned ? "i" : "u")\(size)", shape: shape ?? [elements.count],
            bytes: Self.bytes(of: elements))
    }

    package init<T: BinaryFloatingPoint & BitwiseCopyable>(
        _ elements: [T], shape: [Int]? = nil
    ) throws(NeutralError) {
        try self.init(
            dtype: "<f\(MemoryLayout<T>.size)", shape: shape ?? [elements.count],
            bytes: Self.bytes(of: elements))
    }

    /// The elements in C order; nil if the dtype does not match `T` exactly.
    package func elements<T: FixedWidthInteger & BitwiseCopyable>(as type: T.Type) -> [T]? {
        guard let element = try? ArrayElementType(dtype), element.bytes == MemoryLayout<T>.size,
            element.kind == (T.isSigned ? "i" : "u")
        else { return nil }
        let loaded = load(type)
        return element.bigEndian ? loaded.map { $0.byteSwapped } : loaded
    }

    package func elements<T: BinaryFloatingPoint & BitwiseCopyable>(as type: T.Type) -> [T]? {
        guard let element = try? ArrayElementType(dtype), element.bytes == MemoryLayout<T>.size,
            element.kind == "f", !element.bigEndian
        else { return nil }
        return load(type)
    }

    /// The same values as nested lists, one level per dimension. Times become dates, points in time or
    /// seconds. Complex numbers and raw elements are not supported.
    ///
    /// - Parameter keepingDurations: false gives their seconds, for formats that have no durations.
    package func nested(keepingDurations: Bool = false) throws(NeutralError) -> NeutralValue {
        var position = 0
        let scalars = try self.scalars(keepingDurations: keepingDurations)
        let outer = shape.prefix { $0 > 0 }
        guard !scalars.isEmpty || outer.reduce(Double(outer.count), { $0 * Double($1) }) <= Self.emptyListsMax
        else {
            throw NeutralError(
                "an empty array of the shape \(shape) has too many rows: read it as an NDArray")
        }
        return Self.nest(scalars, shape[...], &position)
    }

    /// A few bytes can announce a shape such as [2⁶², 0].
    private static let emptyListsMax = 65_536.0

    private static func nest(
        _ scalars: [NeutralValue], _ shape: ArraySlice<Int>, _ position: inout Int
    ) -> NeutralValue {
        guard let length = shape.first else {
            position += 1
            return scalars[position - 1]
        }
        var list: [NeutralValue] = []
        list.reserveCapacity(length)
        for _ in 0..<length { list.append(nest(scalars, shape.dropFirst(), &position)) }
        return .array(list)
    }

    private func scalars(keepingDurations: Bool) throws(NeutralError) -> [NeutralValue] {
        let element = try ArrayElementType(dtype)
        func swapped<T: FixedWidthInteger>(_ number: T) -> T {
            element.bigEndian ? number.byteSwapped : number
        }
        if element.kind == "U" {
            return try NeutralValue.texts(load(UInt32.self).map(swapped), width: element.bytes / 4)
        }
        if element.kind == "M" || element.kind == "m" {
            let unit = ArrayTimeUnit(dtype)
            let isTime = element.kind == "M"
            return try load(Int64.self).map { count throws(NeutralError) -> NeutralValue in
                if isTime { return try unit.time(swapped(count)) }
                guard let duration = try unit.duration(swapped(count)) else { return .null }
                return keepingDurations ? try duration.form() : .float(duration.inSeconds)
            }
        }
        return switch (element.kind, element.bytes) {
        case ("S", _): NeutralValue.unpadded(buffer.array, width: element.bytes).map { .bytes(Array($0)) }
        case ("b", 1): buffer.array.map { .bool($0 != 0) }
        case ("i", 1): load(Int8.self).map { .init($0) }
        case ("i", 2): load(Int16.self).map { .init(swapped($0)) }
        case ("i", 4): load(Int32.self).map { .init(swapped($0)) }
        case ("i", 8): load(Int64.self).map { .init(swapped($0)) }
        case ("u", 1): load(UInt8.self).map { .init($0) }
        case ("u", 2): load(UInt16.self).map { .init(swapped($0)) }
        case ("u", 4): load(UInt32.self).map { .init(swapped($0)) }
        case ("u", 8): load(UInt64.self).map { .init(swapped($0)) }
        case ("f", 2): load(UInt16.self).map { .float(Double(Float16(bitPattern: swapped($0)))) }
        case ("f", 4): load(UInt32.self).map { .float(Double(Float(bitPattern: swapped($0)))) }
        case ("f", 8): load(UInt64.self).map { .float(Double(bitPattern: swapped($0))) }
        case (_, _):
            throw NeutralError("the elements of dtype \"\(dtype)\" have no Swift form: convert to numbers")
        }
    }

    private static func bytes<T: BitwiseCopyable>(of elements: [T]) -> [UInt8] {
        // Safe: callers pass number types, which have no padding, on a little-endian machine.
        unsafe elements.withUnsafeBytes { unsafe Array($0) }
    }

    private func load<T: BitwiseCopyable>(_ type: T.Type) -> [T] {
        let count = buffer.count / MemoryLayout<T>.stride
        // Safe: callers pass number types, for which every bit pattern is valid, and only whole elements
        // are copied.
        return unsafe [T](unsafeUninitializedCapacity: count) { elements, initialized in
            let target = UnsafeMutableRawBufferPointer(elements)
            buffer.withBytes { bytes in
                unsafe bytes.extracting(0..<(count * MemoryLayout<T>.stride)).withUnsafeBytes {
                    unsafe target.copyMemory(from: $0)
                }
            }
            initialized = count
        }
    }
}
