package import SessionTransport
package import TaskModel
internal import Wire
internal import ZeroMQ

/// One side of one transfer at a `ChunkPort`, with its connection. It ends when its owner drops it.
///
/// By itself, this class only finds out whether a connection can be made.
package class ChunkTransfer {
    package enum State: Equatable {
        case connecting
        case connected
        /// All chunks have arrived. Only a receiver gets here.
        case complete
        case lacksMemory
        case failed(String)
    }

    package let number: UInt64
    package internal(set) var state = State.connecting
    let cipher: ChunkCipher
    /// The port ends with its owner, whose successor binds the same number.
    private weak var port: ChunkPort?
    /// Nil if the other side connects.
    let address: Address?
    private var peer: UInt32?
    /// The transfer fails if no byte arrives until then.
    var silenceEnd: Instant
    private var reads = 0

    package init(
        _ number: UInt64, key: [UInt8], at port: ChunkPort, connectingTo address: Address?, now: Instant
    ) {
        (self.number, cipher, self.port, self.address) = (number, ChunkCipher(key: key), port, address)
        silenceEnd = now + Limits.directSilenceMax
        port.add(self)
        guard let address else { return }
        do { peer = try port.connection(to: address) } catch { state = .failed("\(error)") }
        noteConnection()
    }

    deinit {
        port?.remove(number)
        guard let peer else { return }
        // A client's connection serves one transfer, and its end tells the client to stop. Stores reuse
        // theirs, unless chunks may still be on their way.
        if Transfer.isOfClient(number) || address != nil && state != .complete {
            port?.channel.close(peer)
        } else if let address {
            port?.keep(peer, to: address)
        }
    }

    private var isOver: Bool { state != .connecting && state != .connected }
    private var connection: (isReady: Bool, isBlocked: Bool, reads: Int)? {
        peer.flatMap { port?.channel.state(of: $0) }
    }

    var wakeUp: Instant { isOver ? .distantFuture : silenceEnd }
    /// Whether the socket has taken all that was sent.
    var hasRoom: Bool { state == .connected && connection?.isBlocked == false }

    /// Handles a box from the connection of this transfer.
    func take(_ box: MessagePart, now: Instant) {}

    /// Sends what is due.
    func proceed(now: Instant) {}

    final func receive(_ box: MessagePart, from sender: UInt32, now: Instant) {
        // The first connection that proves the key is the only one, so an overheard request opens no other.
        if peer == nil, !isOver, let position = cipher.position(requestedIn: box) {
            port?.channel.trust(sender)
            (peer, state) = (sender, .connected)
            if position == .greeting { return }
        }
        if sender == peer, !isOver { take(box, now: now) }
    }

    final func tend(now: Instant) {
        guard !isOver else { return }
        if peer != nil {
            guard let connection else {
                return state = .failed(
                    state == .connecting ? "it refuses the connection" : "the connection ended")
            }
            if connection.reads != reads { silenceEnd = max(silenceEnd, now + Limits.directSilenceMax) }
            reads = connection.reads
            noteConnection()
        }
        if now >= silenceEnd {
            state = .failed(
                state == .connecting ? "no connection comes about" : "the next chunk does not come")
        }
        if state == .connected { proceed(now: now) }
    }

    private func noteConnection() {
        if state == .connecting, connection?.isReady == true { state = .connected }
    }

    /// A box that cannot be made or sent ends in silence, like one that is lost on the way.
    final func send(_ boxes: [MessagePart?]) {
        guard let peer else { return }
        var head = ByteWriter(capacity: 8)
        head.uint64(number)
        port?.channel.send(Message(copying: head.bytes), withEach: boxes.compactMap { $0 }, to: peer)
    }
}
