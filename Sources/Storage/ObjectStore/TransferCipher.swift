package import ZeroMQ

/// Seals the requests and chunks of one transfer into boxes. `ChunkCipher` implements it, so that the
/// simulator and the quick tests need not build a library of cryptography.
package protocol TransferCipher: SendableMetatype {
    /// `SealedOffer.keyBytes` random bytes.
    static func newKey() -> [UInt8]
    init(key: [UInt8])

    /// An empty box, which proves that its sender has the key.
    func request(_ position: ChunkPosition) -> MessagePart?
    /// Nil unless this is a request that was sealed with the key.
    func position(requestedIn box: MessagePart) -> ChunkPosition?
    /// Nil if there is no memory for the box.
    func seal(_ chunk: MessagePart, at position: ChunkPosition) -> MessagePart?
    /// Gives `body` the bytes of the chunk at this position, once they are known to be genuine.
    func open(_ box: MessagePart, at position: ChunkPosition, _ body: (RawSpan) -> Void) throws(ChunkRefusal)
}

/// Where a chunk begins in its object.
package struct ChunkPosition {
    package let part: Int
    package let offset: Int

    package init(part: Int, offset: Int) {
        self.part = part
        self.offset = offset
    }
}

package enum ChunkRefusal: Error {
    /// The box is not the expected one. That also happens to those that a closed connection still had.
    case misplaced
    /// It was changed on the way, or sealed with another key.
    case forged
}

/// How a store serves and requests sealed chunks.
package struct Sealing: Hashable, Sendable {
    /// 0 lets the system choose.
    let port: UInt16
    let cipher: any TransferCipher.Type

    package init(port: UInt16, cipher: any TransferCipher.Type) {
        self.port = port
        self.cipher = cipher
    }

    package var onFreePort: Sealing { Sealing(port: 0, cipher: cipher) }

    package static func == (first: Self, second: Self) -> Bool {
        first.port == second.port && first.cipher == second.cipher
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(port) }
}
