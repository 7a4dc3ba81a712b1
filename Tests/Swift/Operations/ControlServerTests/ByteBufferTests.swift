import NIOCore
import TestTraits
import Testing
import Wire

/// It is here because the tests of Wire do not build SwiftNIO.
@Suite(.exclusive) struct ByteBufferTests {
    @Test(arguments: [0, 1, 2, 3, 1_000]) func `A ByteBuffer crosses as its readable bytes`(count: Int) throws
    {
        let bytes = (0..<count).map { UInt8(truncatingIfNeeded: 255 - 7 * $0) }
        var buffer = ByteBuffer(bytes: [9] + bytes)
        buffer.moveReaderIndex(forwardBy: 1)
        let value = try NeutralValue(encoding: [buffer], dependencies: NeutralDependencies())
        #expect(value == .array([.bytes(bytes)]))
        #expect(try value.decoded(as: [ByteBuffer].self) == [buffer])
    }

    @Test func `The text that earlier releases have stored is still read`() throws {
        #expect(try NeutralValue.string("dGVh").decoded(as: ByteBuffer.self) == ByteBuffer(string: "tea"))
    }
}
