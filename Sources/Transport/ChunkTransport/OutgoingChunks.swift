internal import DequeModule
package import SessionTransport
package import TaskModel
package import ZeroMQ

/// The holder's side of a transfer. It seals a requested chunk only when the socket has room, so a slow
/// receiver costs the memory of one chunk.
package final class OutgoingChunks: ChunkTransfer {
    private let parts: [MessagePart]
    private var requests = Deque<ChunkPosition>()
    package private(set) var sentBytes = 0

    package init(
        _ parts: [MessagePart], number: UInt64, key: [UInt8], at port: ChunkPort,
        connectingTo address: Address?,
        now: Instant
    ) {
        self.parts = parts
        super.init(number, key: key, at: port, connectingTo: address, now: now)
        // The receiver decides when to give up.
        silenceEnd = .distantFuture
        if address != nil { send([cipher.request(.greeting)]) }
    }

    override var wakeUp: Instant { hasRoom && !requests.isEmpty ? .origin : .distantFuture }

    override func take(_ box: MessagePart, now: Instant) {
        guard requests.count < Limits.windowChunksMax, let position = cipher.position(requestedIn: box),
            position.part < parts.count, position.offset < parts[position.part].message.count
        else { return }
        requests.append(position)
    }

    override func proceed(now: Instant) {
        guard hasRoom, let position = requests.popFirst() else { return }
        let part = parts[position.part]
        let range = position.offset..<min(position.offset + Limits.pieceBytesMax, part.message.count)
        send([part.message.withBytes { cipher.seal($0.extracting(range), at: position) }])
        sentBytes += range.count
    }
}
