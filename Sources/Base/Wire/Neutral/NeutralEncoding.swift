import TaskModel

/// The MessagePack bytes of a value. Large buffers are only referred to, so that they are copied once, to
/// where they are needed.
package struct NeutralEncoding: Sendable {
    /// A buffer that belongs before this offset of the other bytes.
    typealias Insertion = (offset: Int, buffer: NeutralBuffer)

    /// What is left out while the other bytes are written.
    struct LargeBuffers {
        let alignsArrays: Bool
        var insertions: [Insertion] = []
        var byteCount = 0
    }

    private let small: [UInt8]
    private let large: [Insertion]
    /// The size in bytes.
    package let count: Int

    /// Throws if the value is nested too deeply, or if it is too large.
    ///
    /// - Parameter aligningArrays: whether large arrays are padded, so that a reader can use them in place.
    package init(_ value: NeutralValue, aligningArrays: Bool = false) throws(NeutralError) {
        // Most values are small, and would otherwise grow in several steps.
        var writer = ByteWriter(capacity: 160)
        var large = LargeBuffers(alignsArrays: aligningArrays)
        try writer.neutral(value, depth: 0, &large)
        let count = writer.count + large.byteCount
        guard count <= Limits.payloadBytesMax else {
            throw NeutralError("\(count) bytes, more than payloadBytesMax (\(Limits.payloadBytesMax) bytes)")
        }
        self.small = writer.take()
        self.large = large.insertions
        self.count = count
    }

    /// Nil unless the bytes end with a large buffer, and have no other one.
    package var headAndBuffer: (head: [UInt8], buffer: NeutralBuffer)? {
        large.count == 1 && large[0].offset == small.count ? (small, large[0].buffer) : nil
    }

    /// Calls `body` with all bytes, in order.
    package func forEachPiece<Failure>(_ body: (RawSpan) throws(Failure) -> Void) throws(Failure) {
        // Safe: the span does not outlive the array.
        let bytes = unsafe small.span.bytes
        var start = 0
        for (offset, buffer) in large {
            try body(bytes.extracting(start..<offset))
            try buffer.withBytes(body)
            start = offset
        }
        try body(bytes.extracting(start..<small.count))
    }

    /// All bytes in one array.
    package func joined() -> [UInt8] {
        if large.isEmpty { return small }
        var writer = ByteWriter(capacity: count)
        forEachPiece { writer.raw($0) }
        return writer.take()
    }
}

extension NeutralValue {
    /// Encodes the value. Throws like `NeutralEncoding.init`.
    package func encoded() throws(NeutralError) -> [UInt8] { try NeutralEncoding(self).joined() }
}

extension ByteWriter {
    /// Appends the encoded value. Throws like `NeutralEncoding.init`.
    package mutating func neutral(_ value: NeutralValue) throws(NeutralError) { raw(try value.encoded()) }
}
