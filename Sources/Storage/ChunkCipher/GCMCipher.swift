// AES-256-GCM for the requests and chunks of one transfer, which has a key of its own.
//
// A box is a nonce, the encrypted bytes and a tag. The nonce is the position in the object, with one bit for
// the direction, so a box is valid in one place only. A nonce that is used again seals the same bytes again,
// because an object never changes.
//
// The unsafe code lends the bytes of messages to swift-crypto, which takes no spans. It copies what it keeps,
// so no pointer outlives its closure.
//
// Errors of swift-crypto are dropped. Keys and nonces have fixed sizes, so reading a box fails only if it is
// too short or has a wrong tag, and both mean that it is not genuine. A box that cannot be made is not sent,
// and the receiver takes another way after its silence.

internal import Crypto
internal import FoundationEssentials
package import ObjectStore
package import ZeroMQ

package struct GCMCipher: TransferCipher {
    private static let nonceBytes = 12
    private static let requestBit: UInt64 = 1 << 63

    private let key: SymmetricKey

    package init(key: [UInt8]) { self.key = SymmetricKey(data: key) }

    package static func newKey() -> [UInt8] {
        unsafe SymmetricKey(size: .bits256).withUnsafeBytes { unsafe Array($0) }
    }

    package func request(_ position: ChunkPosition) -> MessagePart? {
        seal([UInt8](), Self.nonce(position, isRequest: true))
    }

    package func position(requestedIn box: MessagePart) -> ChunkPosition? {
        let bytes = box.message.bytes
        guard let sealed = try? AES.GCM.SealedBox(combined: bytes),
            (try? AES.GCM.open(sealed, using: key)) != nil
        else { return nil }
        func number(_ range: Range<Int>) -> UInt64 {
            bytes[range].reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        let offset = number(4..<Self.nonceBytes)
        guard offset & Self.requestBit != 0 else { return nil }
        return ChunkPosition(part: Int(number(0..<4)), offset: Int(offset & ~Self.requestBit))
    }

    package func seal(_ chunk: MessagePart, at position: ChunkPosition) -> MessagePart? {
        chunk.message.withBytes { bytes in
            unsafe bytes.withUnsafeBytes { unsafe seal($0, Self.nonce(position, isRequest: false)) }
        }
    }

    package func open(
        _ box: MessagePart, at position: ChunkPosition, _ body: (RawSpan) -> Void
    ) throws(ChunkRefusal) {
        let sealed = box.message.withBytes { bytes in
            unsafe bytes.withUnsafeBytes { unsafe try? AES.GCM.SealedBox(combined: $0) }
        }
        guard let sealed else { throw .forged }
        guard sealed.nonce.elementsEqual(Self.nonce(position, isRequest: false)) else { throw .misplaced }
        guard let chunk = try? AES.GCM.open(sealed, using: key) else { throw .forged }
        unsafe chunk.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in unsafe body(bytes.bytes) }
    }

    private func seal(_ bytes: some DataProtocol, _ nonce: [UInt8]) -> MessagePart? {
        guard let box = try? AES.GCM.seal(bytes, using: key, nonce: .init(data: nonce)).combined,
            var message = Message(count: box.count)
        else { return nil }
        unsafe box.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in
            unsafe message.write(bytes.bytes, at: 0)
        }
        return MessagePart(message)
    }

    private static func nonce(_ position: ChunkPosition, isRequest: Bool) -> [UInt8] {
        let offset = UInt64(position.offset) | (isRequest ? requestBit : 0)
        return (0..<4).map { UInt8(truncatingIfNeeded: position.part >> (8 * $0)) }
            + (0..<8).map { UInt8(truncatingIfNeeded: offset >> (8 * UInt64($0))) }
    }
}
