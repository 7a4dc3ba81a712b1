/// Appends little-endian values to a buffer of its own. `removeAll` keeps the capacity, so a loop that
/// reuses its writer soon stops allocating.
package struct ByteWriter: Sendable {
    package private(set) var bytes: [UInt8]

    package init(capacity: Int = 0) {
        bytes = []
        bytes.reserveCapacity(capacity)
    }

    package var count: Int { bytes.count }

    package mutating func removeAll() { bytes.removeAll(keepingCapacity: true) }

    /// Returns the bytes and continues with an empty buffer.
    package mutating func take() -> [UInt8] {
        let taken = bytes
        bytes = []
        return taken
    }

    package mutating func uint8(_ value: UInt8) { bytes.append(value) }
    package mutating func uint16(_ value: UInt16) { integer(value) }
    package mutating func uint32(_ value: UInt32) { integer(value) }
    package mutating func uint64(_ value: UInt64) { integer(value) }
    package mutating func raw(_ value: [UInt8]) { bytes.append(contentsOf: value) }
    package mutating func raw(_ value: borrowing RawSpan) {
        unsafe value.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
    }
    /// Appends an array of numbers with a single copy.
    package mutating func numbers<T: BitwiseCopyable>(_ values: [T]) {
        // Safe: callers write number types, which have no padding, on a little-endian machine.
        unsafe values.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
    }
    package mutating func text(_ value: String) { bytes.append(contentsOf: value.utf8) }

    /// Overwrites a placeholder for a length or count that was not known when it was written.
    package mutating func patch(_ value: UInt32, at offset: Int) {
        let value = value.littleEndian
        for byte in 0..<4 { bytes[offset + byte] = UInt8(truncatingIfNeeded: value >> (8 * UInt32(byte))) }
    }

    package mutating func patch(_ value: UInt16, at offset: Int) {
        bytes[offset] = UInt8(truncatingIfNeeded: value)
        bytes[offset + 1] = UInt8(truncatingIfNeeded: value >> 8)
    }

    package mutating func patch(_ value: UInt8, at offset: Int) { bytes[offset] = value }

    /// Appends a tuple of integers with a single copy. Each must begin at a multiple of its size.
    mutating func packed(_ fields: some BitwiseCopyable) {
        // Safe: such a tuple has no padding, and the machine is little-endian.
        unsafe withUnsafeBytes(of: fields) { unsafe bytes.append(contentsOf: $0) }
    }

    mutating func integer(_ value: some FixedWidthInteger) {
        unsafe withUnsafeBytes(of: value.littleEndian) { unsafe bytes.append(contentsOf: $0) }
    }
}
