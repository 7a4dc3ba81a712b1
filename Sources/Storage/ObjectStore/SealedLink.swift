import Posix
package import SessionTransport
import TaskModel
package import Wire
import ZeroMQ

/// A message at the scheduler's chunk port that claims to come from a client.
package struct ClientBox {
    package let link: UInt64
    let box: MessagePart
    let route: [UInt8]
}

/// The connection of one client to the scheduler's chunk port, with a key of its own.
///
/// A box has only the bytes of a chunk. Its nonce is the direction and the number of the chunk, and the
/// record with that number in the session says where the bytes belong.
package final class SealedLink {
    /// Set in the numbers of these links, and never in those of transfers between stores.
    static let numberBit: UInt64 = 1 << 63
    private static let invitationKind: UInt8 = 6
    private static let isSealedFlag: UInt8 = 1
    private static let toClient = 1
    private static let fromClient = 2

    package let number = randomUInt64() | SealedLink.numberBit
    private let cipher: any TransferCipher
    /// It ends with its store, whose successor binds the same number.
    private weak var port: TransferPort?
    private let session: OutgoingLink
    /// The connection over which the greeting came.
    private var route: [UInt8]?
    private var lastSealed: UInt64 = 0

    /// Writes the invitation into the session. Nil if the store has no chunk port.
    package init?(at store: LocalStore, inviting session: OutgoingLink) {
        guard let port = store.sealedPort, let (offer, cipher) = store.newSealedOffer() else { return nil }
        self.cipher = cipher
        self.port = port
        self.session = session
        session.beginRecord(.transfer)
        session.writer.uint8(Self.invitationKind)
        session.writer.uint64(number)
        session.writer.uint16(offer.port)
        session.writer.raw(offer.key)
        session.endRecord()
    }

    package var isConnected: Bool { route != nil }

    /// The first box that proves the key chooses the connection.
    package func takeGreeting(_ arrived: ClientBox) {
        if route == nil, cipher.position(requestedIn: arrived.box) != nil { route = arrived.route }
    }

    /// A box that cannot be made or sent ends in silence, like one that is lost on the way.
    package func send(_ chunk: ClientTransfer.Chunk, _ bytes: [UInt8]) {
        precondition(chunk.number > lastSealed, "a nonce is used once")
        lastSealed = chunk.number
        let position = ChunkPosition(part: Self.toClient, offset: Int(chunk.number))
        if let route, let box = cipher.seal(MessagePart(Message(sharing: bytes)), at: position) {
            port?.reply(LocalStore.head(number), box, to: route)
        }
        announce(.chunk(chunk))
    }

    package func request(_ chunk: ClientTransfer.Chunk) { announce(.read(chunk)) }

    /// Gives `body` the bytes of the chunk, once they are known to be genuine.
    package func open(
        _ arrived: ClientBox, as chunk: ClientTransfer.Chunk, _ body: (RawSpan) -> Void
    ) throws(ChunkRefusal) {
        // A stranger must not be able to end the link.
        guard arrived.route == route else { throw .misplaced }
        var isWhole = false
        try cipher.open(arrived.box, at: ChunkPosition(part: Self.fromClient, offset: Int(chunk.number))) {
            isWhole = $0.byteCount == chunk.count
            if isWhole { body($0) }
        }
        guard isWhole else { throw .forged }
    }

    private func announce(_ transfer: ClientTransfer) {
        session.beginRecord(.transfer, flags: Self.isSealedFlag)
        transfer.encode(into: &session.writer)
        session.endRecord()
    }
}
