package import TaskModel

// A Python value that the neutral form would change travels in both forms (docs/internals/values.md). Swift
// reads the neutral one.

extension NeutralValue {
    /// An extension of the type 7, which fills the header.
    private static let resultMarker: [UInt8] = [0xc7, 61, 7]
    private static let resultHeaderBytes = 64
    /// The opcode BINBYTES. Any other pickle of ours begins with its protocol or with an import.
    private static let messageMarker = UInt8(ascii: "B")

    /// Like `init(viewing:)`, for the value of a task. Throws Python's reason if it has no neutral form.
    package init(result buffer: NeutralBuffer) throws(NeutralError) {
        let size = Self.resultHeaderBytes
        guard buffer.count >= size, buffer.withBytes({ $0.copied(0..<3) }) == Self.resultMarker else {
            self = try NeutralValue(viewing: buffer)
            return
        }
        let header = buffer.withBytes { $0.copied(0..<size) }
        guard header[3] == 1 else {
            throw NeutralError("a result in format \(header[3]): build this program with the newer release")
        }
        let length = header[8..<16].reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        guard length <= buffer.count - size else { throw NeutralError("a result that is cut short") }
        let range = size..<(size + Int(length))
        self = try NeutralValue(
            viewing: buffer.largeView(range) ?? .array(buffer.withBytes { $0.copied(range) }))
        if header[4] == 0 { throw NeutralError(string ?? "it has no neutral form") }
    }

    /// What Python reads as the very result that it has written; nil if its neutral form is that already.
    package init?(pythonResult buffer: NeutralBuffer, _ codec: Codec) {
        var pickle = buffer
        if codec != .pickle {
            guard codec == .neutral, buffer.count >= Self.resultHeaderBytes,
                buffer.withBytes({ $0.copied(0..<3) }) == Self.resultMarker
            else { return nil }
            // `load_result(memoryview(bytes))`: two GLOBAL, BINBYTES8, and twice TUPLE1 and REDUCE.
            var writer = ByteWriter(capacity: buffer.count + 128)
            writer.text("cisthmus_bridge.values.both_forms\nload_result\ncbuiltins\nmemoryview\n")
            writer.uint8(0x8e)
            writer.uint64(UInt64(buffer.count))
            writer.raw(buffer.array)
            writer.raw([0x85, UInt8(ascii: "R"), 0x85, UInt8(ascii: "R"), UInt8(ascii: ".")])
            pickle = .array(writer.take())
        }
        self = NeutralValue.null.labelled([
            NeutralPair(.string("root"), .origin(pickle)), NeutralPair(.string("changed"), .array([])),
        ])
    }

    /// The neutral bytes at the start of a pickled message or entry of a cache. Throws if there are none.
    package static func bytes(beforePickle bytes: RawSpan) throws(NeutralError) -> [UInt8] {
        var reader = ByteReader(bytes)
        guard (try? reader.uint8("opcode")) == messageMarker, let length = try? reader.uint32("length"),
            let range = try? reader.range(Int(length), "neutral value")
        else { throw .pickled }
        return bytes.copied(range)
    }
}

extension NeutralError {
    package static let pickled = NeutralError(
        "it is pickled, which only Python reads: send it with codec=\"neutral\"")
}

extension EncodedValue {
    /// The payload as Swift reads it: for a pickle, the neutral form that it has brought along.
    package func withoutPickle() throws(NeutralError) -> EncodedValue {
        guard codec == .pickle else { return self }
        // Safe: the span does not outlive the array.
        return EncodedValue(.neutral, try NeutralValue.bytes(beforePickle: unsafe bytes.span.bytes))
    }
}
