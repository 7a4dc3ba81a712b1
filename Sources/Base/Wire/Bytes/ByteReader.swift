/// An error in received bytes. The message says what was being read and where, but never quotes the bytes.
package struct WireError: Error, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// Reads little-endian values from borrowed bytes. Every read checks the bounds and throws past the end.
package struct ByteReader: ~Escapable {
    let bytes: RawSpan
    package private(set) var offset: Int

    @_lifetime(copy bytes)
    package init(_ bytes: RawSpan, at offset: Int = 0) {
        self.bytes = bytes
        self.offset = offset
    }

    package var remaining: Int { bytes.byteCount - offset }

    @_lifetime(self: copy self)
    package mutating func skip(_ count: Int, _ what: StaticString) throws(WireError) {
        guard count >= 0, remaining >= count else { throw truncated(what, count) }
        offset += count
    }

    /// Skips the next `count` bytes and returns their range, without copying them.
    @_lifetime(self: copy self)
    package mutating func range(_ count: Int, _ what: StaticString) throws(WireError) -> Range<Int> {
        let start = offset
        try skip(count, what)
        return start..<offset
    }

    @_lifetime(self: copy self)
    package mutating func uint8(_ what: StaticString) throws(WireError) -> UInt8 {
        try load(UInt8.self, what)
    }
    @_lifetime(self: copy self)
    package mutating func uint16(_ what: StaticString) throws(WireError) -> UInt16 {
        UInt16(littleEndian: try load(UInt16.self, what))
    }
    @_lifetime(self: copy self)
    package mutating func uint32(_ what: StaticString) throws(WireError) -> UInt32 {
        UInt32(littleEndian: try load(UInt32.self, what))
    }
    @_lifetime(self: copy self)
    package mutating func uint64(_ what: StaticString) throws(WireError) -> UInt64 {
        UInt64(littleEndian: try load(UInt64.self, what))
    }

    @_lifetime(self: copy self)
    package mutating func string(_ count: Int, _ what: StaticString) throws(WireError) -> String {
        let range = try range(count, what)
        // Safe: the copy is made before the borrow ends.
        let string = unsafe bytes.extracting(range).withUnsafeBytes { text in
            // Validating is not specialised for these bytes, and slow.
            unsafe text.allSatisfy({ $0 < 0x80 })
                ? String(decoding: text, as: UTF8.self) : String(validating: text, as: UTF8.self)
        }
        guard let string else { throw WireError("\(what) is not UTF-8") }
        return string
    }

    /// Reads an array of numbers with a single copy.
    @_lifetime(self: copy self)
    package mutating func numbers<T: BitwiseCopyable>(
        _ count: Int, as type: T.Type
    ) throws(WireError) -> [T] {
        let size = MemoryLayout<T>.size
        guard count <= remaining / size else { throw truncated("numbers", count) }
        let range = try range(count * size, "numbers")
        // Safe: callers read number types, for which every bit pattern is valid, on a little-endian
        // machine. Source and destination have the same length.
        return unsafe [T](unsafeUninitializedCapacity: count) { buffer, initialized in
            unsafe bytes.extracting(range).withUnsafeBytes { source in
                unsafe UnsafeMutableRawBufferPointer(buffer).copyMemory(from: source)
            }
            initialized = count
        }
    }

    @_lifetime(self: copy self)
    private mutating func load<T: FixedWidthInteger & BitwiseCopyable>(
        _ type: T.Type, _ what: StaticString
    ) throws(WireError) -> T {
        guard remaining >= MemoryLayout<T>.size else { throw truncated(what, MemoryLayout<T>.size) }
        // Safe: the bounds were checked above, and every bit pattern is a valid integer.
        let value = unsafe bytes.unsafeLoadUnaligned(fromByteOffset: offset, as: type)
        offset += MemoryLayout<T>.size
        return value
    }

    private func truncated(_ what: StaticString, _ wanted: Int) -> WireError {
        WireError("\(what) at byte \(offset): \(wanted) bytes wanted, \(remaining) left")
    }
}

extension RawSpan {
    /// A copy of some of the bytes.
    package func copied(_ range: Range<Int>) -> [UInt8] {
        unsafe extracting(range).withUnsafeBytes { unsafe Array($0) }
    }

    /// A hash of all bytes, which is valid only within this process.
    package var contentHash: Int {
        var hasher = Hasher()
        // The pointer does not outlive the span.
        unsafe withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
        return hasher.finalize()
    }
}
