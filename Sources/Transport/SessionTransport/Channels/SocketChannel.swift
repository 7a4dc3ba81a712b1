package import TaskModel
package import ZeroMQ

/// A channel over a DEALER socket.
///
/// libzmq signals the descriptor of a socket only when its state changes from "nothing new" to "something
/// new", and any call on the socket may consume that signal. If a `send` processes the arrival of a message
/// among libzmq's internal commands, the message stays in the queue and the descriptor is silent. So after a
/// send, the loop must check `hasInput` before it sleeps. This is not necessary after a `receive` or
/// `hasInput` that found nothing, if nothing was sent since: libzmq's queues were empty then, so the next
/// message is signalled.
///
/// Checking costs several system calls, even if nothing is waiting.
package final class SocketChannel: Channel {
    package let socket: Socket
    /// Whether the last call on the socket found nothing.
    private var isDrained = false
    /// Whether a receive in this turn found nothing.
    private var wasAsked = false
    /// Scratch space for the part that is being sent.
    private var part = Message()

    package init(in context: Context) throws(ZeroMQError) { socket = try Socket(.dealer, in: context) }

    package var descriptor: Int32 { socket.descriptor }

    package var hasInput: Bool {
        if isDrained { return false }
        isDrained = !socket.hasInput
        return !isDrained
    }

    package func receive() -> RawFrame? {
        if wasAsked { return nil }
        if let raw = RawFrame(from: socket) { return raw }
        isDrained = true
        wasAsked = true
        return nil
    }

    package func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?)
        -> Socket.Sent
    {
        isDrained = false
        part.share(frame)
        let sent = socket.send(&part, more: !attachments.isEmpty)
        guard sent == .sent else { return sent }
        for (index, attachment) in attachments.enumerated() {
            part.share(attachment.message)
            _ = socket.send(&part, more: index + 1 < attachments.count)
        }
        return .sent
    }

    package var attachedBytesMax: Int { Limits.pieceBytesMax }

    package func endTurn(now: Instant) { wasAsked = false }
}
