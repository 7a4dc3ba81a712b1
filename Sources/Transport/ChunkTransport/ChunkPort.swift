// The direct route of large values between machines, for workers, the scheduler and Swift clients alike.
// `python/src/isthmus/_transport/sealed.py` has the same for Python clients.
//
// A transfer has a number and a key, which only the encrypted sessions with the scheduler carry. Its receiver
// (`IncomingChunks`) requests chunks within a window, and its holder (`OutgoingChunks`) answers. Either of
// them may be the one that connects. Nothing is repeated here: after a failure, the owner of the transfer
// goes on through the sessions.

internal import Ciphers
internal import Posix
package import SessionTransport
package import TaskModel
internal import Wire
internal import ZeroMQ

/// The connections of one loop. Call `turn` when `descriptor` is readable or `wakeUp` has come, and then look
/// at the states of the transfers.
package final class ChunkPort {
    private struct Entry { weak var transfer: ChunkTransfer? }

    /// Chunks of one connection that a turn handles. Tasks wait for them, about 0.15 ms for each.
    private static let roundsPerTurnMax = 2

    let channel: StreamChannel
    private var transfers: [UInt64: Entry] = [:]
    private var lastTurn = Instant.origin
    /// Connections that this side has made and no transfer uses, oldest first.
    private var idle: [(address: Address, peer: UInt32)] = []

    package init() throws(TransportError) {
        guard AEAD.isAvailable else { throw TransportError("OpenSSL's libcrypto is not installed") }
        do {
            channel = try StreamChannel(
                PortRules(
                    .provedByMessage, messageBytesMax: Limits.pieceBytesMax + Limits.storeRequestBytesMax,
                    unsentMessagesMax: Limits.directQueueMessages))
        } catch {
            throw TransportError("\(error)")
        }
    }

    package static func newKey() -> [UInt8] { randomBytes(AEAD.keyBytes) }

    /// Returns the numeric address, with the port that the system has chosen for 0.
    package func listen(host: String, port: UInt16) throws(TransportError) -> Address {
        do { return try channel.listen(host: host, port: port) } catch { throw TransportError("\(error)") }
    }

    package var descriptor: Int32 { channel.descriptor }

    /// Always after the last turn, so that an owner who works until nothing is due gets back to its sessions.
    package var wakeUp: Instant { max(due, lastTurn + Interval(nanoseconds: 1)) }

    private var due: Instant {
        transfers.values.reduce(channel.wakeUp) { min($0, $1.transfer?.wakeUp ?? .distantFuture) }
    }

    package func turn(now: Instant) {
        lastTurn = now
        for _ in 0..<Self.roundsPerTurnMax {
            var isQuiet = true
            while let message = channel.receive() {
                isQuiet = false
                take(message, now)
            }
            channel.endTurn(now: now)
            for entry in transfers.values { entry.transfer?.tend(now: now) }
            if isQuiet, due > now { return }
        }
    }

    /// A message has the number of its transfer and a box. That of a transfer which has just ended is no
    /// fault.
    private func take(_ message: borrowing RawFrame, _ now: Instant) {
        let number = message.frame.withBytes { bytes in
            var reader = ByteReader(bytes)
            return try? reader.uint64("transfer")
        }
        guard let number, let peer = message.peer, message.attachments.count == 1 else { return }
        transfers[number]?.transfer?.receive(message.attachments[0], from: peer, now: now)
    }

    // MARK: For transfers

    func add(_ transfer: ChunkTransfer) { transfers[transfer.number] = Entry(transfer: transfer) }

    /// Called while a transfer is freed. A later one may have taken its number.
    func remove(_ number: UInt64) { if transfers[number]?.transfer == nil { transfers[number] = nil } }

    func connection(to address: Address) throws -> UInt32 {
        idle.removeAll { channel.state(of: $0.peer) == nil }
        if let place = idle.lastIndex(where: { $0.address == address }) { return idle.remove(at: place).peer }
        guard case .tcp(let host, let port) = address else { throw TransportError("it is not a tcp address") }
        return try channel.connect(host: host, port: port)
    }

    func keep(_ peer: UInt32, to address: Address) {
        idle.append((address, peer))
        if idle.count > Limits.storeConnectionsMax { channel.close(idle.removeFirst().peer) }
    }
}
