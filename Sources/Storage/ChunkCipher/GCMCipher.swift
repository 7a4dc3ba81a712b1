// AES-256-GCM for the requests and chunks of one transfer, which has a key of its own.
//
// A box is a nonce, the encrypted bytes and a tag. The nonce is the position in the object, with one bit for
// the direction, so a box is valid in one place only. A nonce that is used again seals the same bytes again,
// because an object never changes.
//
// A box that cannot be made is not sent, and the receiver takes another way after its silence.

internal import Ciphers
package import ObjectStore
package import ZeroMQ

package struct GCMCipher: TransferCipher {
    private static let requestBit: UInt64 = 1 << 63
    private static let emptyBoxBytes = AEAD.nonceBytes + AEAD.tagBytes

    private let cipher: AEAD

    package init(key: [UInt8]) { cipher = AEAD(.aes256GCM, key: key) }

    /// Swift's default generator reads the kernel's secure source.
    package static func newKey() -> [UInt8] { (0..<AEAD.keyBytes).map { _ in .random(in: 0 ... .max) } }

    package func request(_ position: ChunkPosition) -> MessagePart? {
        let nonce = Self.nonce(position, isRequest: true)
        return cipher.seal([], nonce: nonce).map { MessagePart(Message(copying: nonce + $0)) }
    }

    package func position(requestedIn box: MessagePart) -> ChunkPosition? {
        guard let nonce = Self.nonce(of: box), content(of: box, nonce) != nil else { return nil }
        func number(_ range: Range<Int>) -> UInt64 {
            nonce[range].reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        let offset = number(4..<AEAD.nonceBytes)
        guard offset & Self.requestBit != 0 else { return nil }
        return ChunkPosition(part: Int(number(0..<4)), offset: Int(offset & ~Self.requestBit))
    }

    package func seal(_ chunk: MessagePart, at position: ChunkPosition) -> MessagePart? {
        guard var box = Message(count: chunk.message.count + Self.emptyBoxBytes) else { return nil }
        let nonce = Self.nonce(position, isRequest: false)
        box.overwrite(with: nonce)
        let isSealed = chunk.message.withBytes { plain in
            box.withMutableBytes { cipher.seal(plain, nonce: nonce, toEndOf: &$0) }
        }
        guard isSealed else { return nil }
        return MessagePart(box)
    }

    package func open(
        _ box: MessagePart, at position: ChunkPosition, _ body: (RawSpan) -> Void
    ) throws(ChunkRefusal) {
        guard let nonce = Self.nonce(of: box) else { throw .forged }
        guard nonce == Self.nonce(position, isRequest: false) else { throw .misplaced }
        guard let chunk = content(of: box, nonce) else { throw .forged }
        // Every byte of an array of bytes is initialised.
        body(unsafe chunk.span.bytes)
    }

    private func content(of box: MessagePart, _ nonce: [UInt8]) -> [UInt8]? {
        box.message.withBytes { cipher.open($0.extracting(droppingFirst: AEAD.nonceBytes), nonce: nonce) }
    }

    /// Returns nil if the message is too short to be a box.
    private static func nonce(of box: MessagePart) -> [UInt8]? {
        box.message.count < emptyBoxBytes ? nil : Message(sharing: 0..<AEAD.nonceBytes, of: box).bytes
    }

    private static func nonce(_ position: ChunkPosition, isRequest: Bool) -> [UInt8] {
        let offset = UInt64(position.offset) | (isRequest ? requestBit : 0)
        return (0..<4).map { UInt8(truncatingIfNeeded: position.part >> (8 * $0)) }
            + (0..<8).map { UInt8(truncatingIfNeeded: offset >> (8 * UInt64($0))) }
    }
}
