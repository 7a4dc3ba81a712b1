import TaskModel
import Testing
import Wire

@Suite struct NeutralBufferTests {
    private final class Owner: ByteOwner {
        let bytes: [UInt8]

        init(_ bytes: [UInt8]) { self.bytes = bytes }

        func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
            NeutralBuffer.array(bytes).withBytes(body)
        }
    }

    /// Bytes that only have a size. Reading them traps.
    private static func unread(_ count: Int) -> NeutralBuffer { .view(Owner([]), 0..<count) }

    @Test func `Large buffers are decoded as views, and small ones as copies`() throws {
        let large = (0..<Limits.neutralViewBytesMin).map { UInt8($0 % 251) }
        let array = try NeutralArray(dtype: "<u2", shape: [large.count / 2], bytes: large)
        let value = NeutralValue.array([.bytes(large), .int(7), .ndArray(array), .bytes(Array(large[1...]))])
        let owner = Owner([9, 9] + (try value.encoded()))
        let read = try NeutralValue(viewing: .view(owner, 2..<owner.bytes.count))
        #expect(read == value && read.hashValue == value.hashValue)
        #expect(try read.encoded().elementsEqual(owner.bytes[2...]))
        guard case .array(let parts) = read, case .bytes(.view) = parts[0], case .bytes(.array) = parts[3],
            case .ndArray(let viewed) = parts[2], case .view = viewed.buffer
        else {
            Issue.record("other parts are views")
            return
        }
        #expect(viewed.elements(as: UInt16.self) == array.elements(as: UInt16.self))
    }

    @Test func `A value may be as large as the format allows, and the error names the limit`() throws {
        let largest = NeutralValue.bytes(Self.unread(Limits.neutralBytesMax))
        #expect(
            try NeutralEncoding(.array([largest, largest])).count == 1 + 2 * (5 + Limits.neutralBytesMax))
        let array = try NeutralArray(dtype: "<f8", shape: [1 << 29], buffer: Self.unread(1 << 32))
        let refused: [(NeutralValue, String)] = [
            (.bytes(Self.unread(1 << 32)), "neutralBytesMax (4294967295 bytes)"),
            (.ndArray(array), "neutralBytesMax (4294967295 bytes)"),
            (.array(Array(repeating: largest, count: 5)), "payloadBytesMax"),
        ]
        for (value, limit) in refused {
            let error = #expect(throws: NeutralError.self) { _ = try NeutralEncoding(value) }
            #expect(error?.description.contains(limit) == true)
        }
    }
}
