import TaskModel
internal import Wire
internal import ZeroMQ

/// A channel over a DEALER or ROUTER socket.
///
/// libzmq signals the descriptor of a socket only when its state changes from "nothing new" to "something
/// new", and any call on the socket may consume that signal. If a `send` processes the arrival of a message
/// among libzmq's internal commands, the message stays in the queue and the descriptor is silent. So after a
/// send, the loop must check `hasInput` before it sleeps. This is not necessary after a `receive` or
/// `hasInput` that found nothing, if nothing was sent since: libzmq's queues were empty then, so the next
/// message is signalled.
///
/// Checking costs several system calls, even if nothing is waiting.
final class SocketChannel: Channel {
    let socket: Socket
    private let isRouter: Bool
    /// Whether the last call on the socket found nothing.
    private var isDrained = false
    /// Whether a receive in this turn found nothing.
    private var wasAsked = false
    /// Scratch space for the part that is being sent, or for the routing id of a received message.
    private var part = Message()

    init(_ kind: Socket.Kind, in context: Context) throws(ZeroMQError) {
        socket = try Socket(kind, in: context)
        isRouter = kind == .router
    }

    var descriptor: Int32 { socket.descriptor }

    var hasInput: Bool {
        if isDrained { return false }
        isDrained = !socket.hasInput
        return !isDrained
    }

    func receive() -> RawFrame? {
        if wasAsked { return nil }
        var peer: UInt32?
        if isRouter && socket.receive(into: &part) {
            peer = part.withBytes { Self.peer(routingID: $0) }
            if let raw = RawFrame(from: socket, peer: peer) { return raw }
        } else if !isRouter, let raw = RawFrame(from: socket, peer: nil) {
            return raw
        }
        isDrained = true
        wasAsked = true
        return nil
    }

    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
        isDrained = false
        if let peer {
            var routing = ByteWriter(capacity: 5)
            routing.uint8(0)
            routing.uint32(peer)
            part.refill(routing.bytes)
            let addressed = socket.send(&part, more: true)
            guard addressed == .sent else { return addressed }
        }
        part.share(frame)
        let sent = socket.send(&part, more: !attachments.isEmpty)
        guard sent == .sent else { return sent }
        for (index, attachment) in attachments.enumerated() {
            part.share(attachment.message)
            _ = socket.send(&part, more: index + 1 < attachments.count)
        }
        return .sent
    }

    var attachedBytesMax: Int { Limits.pieceBytesMax }

    func endTurn(now: Instant) { wasAsked = false }

    /// libzmq's own routing ids consist of a zero byte and 32 bits. Peers cannot choose an id that begins
    /// with zero, so any other id belongs to a foreign program.
    private static func peer(routingID: RawSpan) -> UInt32? {
        guard routingID.byteCount == 5 else { return nil }
        var reader = ByteReader(routingID)
        guard let zero = try? reader.uint8("zero"), zero == 0 else { return nil }
        return try? reader.uint32("peer")
    }
}
