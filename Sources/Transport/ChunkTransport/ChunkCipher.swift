// AES-256-GCM for the requests and chunks of one transfer, which has a key of its own.
//
// A box is a nonce, the encrypted bytes and a tag. The nonce is the position in the object, with one bit for
// the direction, so a box is valid in one place only. A nonce that is used again seals the same bytes again,
// because an object never changes.

internal import Ciphers
internal import Wire
internal import ZeroMQ

/// Where a chunk begins in its object.
struct ChunkPosition: Equatable {
    let part: Int
    let offset: Int

    /// No object has so many parts. A holder that connects to its receiver proves the key with this request.
    static let greeting = ChunkPosition(part: Int(UInt32.max), offset: 0)
}

extension ChunkCursor {
    var position: ChunkPosition { ChunkPosition(part: part, offset: offset) }
}

/// A box that claims to contain the next chunk, and has its size.
package struct ArrivedChunk {
    fileprivate let cipher: AEAD
    fileprivate let box: MessagePart
    fileprivate let nonce: [UInt8]

    /// Decrypts it into the place where it stays. If it is not genuine, what was written must not be used.
    package func open(into memory: inout MutableRawSpan, at offset: Int) -> Bool {
        box.message.withBytes {
            cipher.open(
                $0.extracting(droppingFirst: AEAD.nonceBytes), nonce: nonce, into: &memory, at: offset)
        }
    }
}

struct ChunkCipher {
    private static let requestBit: UInt64 = 1 << 63
    private static let emptyBoxBytes = AEAD.nonceBytes + AEAD.tagBytes

    private let cipher: AEAD

    init(key: [UInt8]) { cipher = AEAD(.aes256GCM, key: key) }

    /// An empty box, which proves that its sender has the key. Nil if there is no memory for it.
    func request(_ position: ChunkPosition) -> MessagePart? {
        let nonce = Self.nonce(position, isRequest: true)
        return cipher.seal([], nonce: nonce).map { MessagePart(Message(copying: nonce + $0)) }
    }

    /// Nil unless this is a request that was sealed with the key.
    func position(requestedIn box: MessagePart) -> ChunkPosition? {
        box.message.withBytes { bytes in
            var reader = ByteReader(bytes)
            guard bytes.byteCount == Self.emptyBoxBytes, let part = try? reader.uint32("part"),
                let offset = try? reader.uint64("offset"), offset & Self.requestBit != 0,
                cipher.open(
                    bytes.extracting(droppingFirst: AEAD.nonceBytes), nonce: bytes.copied(0..<AEAD.nonceBytes)
                ) != nil
            else { return nil }
            return ChunkPosition(part: Int(part), offset: Int(offset & ~Self.requestBit))
        }
    }

    /// Nil if there is no memory for the box.
    func seal(_ chunk: RawSpan, at position: ChunkPosition) -> MessagePart? {
        guard var box = Message(count: chunk.byteCount + Self.emptyBoxBytes) else { return nil }
        let nonce = Self.nonce(position, isRequest: false)
        box.overwrite(with: nonce)
        guard box.withMutableBytes({ cipher.seal(chunk, nonce: nonce, toEndOf: &$0) }) else { return nil }
        return MessagePart(box)
    }

    /// Nil if the box has another size than the chunk at the cursor.
    func chunk(in box: MessagePart, at cursor: ChunkCursor) -> ArrivedChunk? {
        guard box.message.count == cursor.range.count + Self.emptyBoxBytes else { return nil }
        return ArrivedChunk(cipher: cipher, box: box, nonce: Self.nonce(cursor.position, isRequest: false))
    }

    private static func nonce(_ position: ChunkPosition, isRequest: Bool) -> [UInt8] {
        var writer = ByteWriter(capacity: AEAD.nonceBytes)
        writer.uint32(UInt32(position.part))
        writer.uint64(UInt64(position.offset) | (isRequest ? requestBit : 0))
        return writer.take()
    }
}
