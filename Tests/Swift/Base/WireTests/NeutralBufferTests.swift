import Foundation
import TaskModel
import TestTraits
import Testing
import Wire

@Suite(.clockless) struct NeutralBufferTests {
    private final class Owner: ByteOwner {
        let bytes: [UInt8]

        init(_ bytes: [UInt8]) { self.bytes = bytes }

        func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
            NeutralBuffer.array(bytes).withBytes(body)
        }
    }

    /// A head, and zeros that take no memory.
    private final class Sparse: ByteOwner {
        let data: Data

        init(head: [UInt8], zeros: Int) {
            var data = Data(count: head.count + zeros)
            for (offset, byte) in head.enumerated() { data[offset] = byte }
            self.data = data
        }

        func withBytes<Result>(_ body: (RawSpan) -> Result) -> Result {
            // Safe: the span does not outlive the data.
            unsafe data.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in body(unsafe bytes.bytes) }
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

    @Test func `A length has 64 bits only if it needs them`() throws {
        let longest = Int(UInt32.max)
        #expect(try NeutralEncoding(.bytes(Self.unread(longest))).count == 5 + longest)
        #expect(try NeutralEncoding(.bytes(Self.unread(longest + 1))).count == 10 + longest + 1)
    }

    @Test(
        arguments: [
            [0xc1, 0xc6, 0, 0, 0, 1, 0, 0, 0, 0],
            [0xc1, 0xc9, 0, 0, 0, 1, 0, 0, 0, 13, 1, 3, 0x7c, 0x75, 0x31, 1, 0, 0, 0, 0, 1, 0, 0, 0],
        ] as [[UInt8]])
    func `Bytes and arrays of 4 GiB are read and written`(head: [UInt8]) throws {
        let owner = Sparse(head: head, zeros: 1 << 32)
        let encoding = try NeutralEncoding(try NeutralValue(viewing: .view(owner, 0..<owner.data.count)))
        var sizes: [Int] = []
        var written = ByteWriter()
        encoding.forEachPiece { piece in
            if sizes.isEmpty { written.raw(piece) }
            sizes.append(piece.byteCount)
        }
        let bytes = written.take()
        #expect(bytes == head && sizes == [head.count, 1 << 32, 0])
    }

    @Test func `The error for a value that is too large names the limit`() {
        let half = NeutralValue.bytes(Self.unread(Limits.payloadBytesMax / 2))
        let error = #expect(throws: NeutralError.self) { _ = try NeutralEncoding(.array([half, half])) }
        #expect(error?.description.contains("payloadBytesMax") == true)
    }
}
