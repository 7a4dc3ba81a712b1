import Posix
import TaskModel
internal import ZeroMQ

/// The connecting end of an `ipc` address. It has one connection and does not reconnect. What is sent before
/// the end of the handshake is queued.
final class UnixDialingChannel: Channel {
    private var poller: Poller
    /// Nil if the connection failed or has ended.
    private var stream: ZmtpStream?
    private var input = StreamInput()
    /// Whether bytes of the last read may be left.
    private var isReading = false
    private var wasRead = false
    private var report: ConnectionReport?

    init(to path: String) throws(PosixError) {
        poller = try Poller()
        do {
            let descriptor = try FileDescriptor.connected(toUnixSocket: path)
            let user = try descriptor.peer().user
            // Root may connect to any user's scheduler, and every user trusts root.
            guard user == CurrentUser.id || user == 0 || CurrentUser.id == 0 else {
                report = .strange("it belongs to another user (\(user))")
                return
            }
            try poller.watch(descriptor.rawValue, token: 0)
            // The size of what a scheduler sends for one task is not limited.
            stream = ZmtpStream(descriptor, as: .dealer, messageBytesMax: .max)
        } catch {
            report = .unanswered("\(error)")
        }
    }

    var descriptor: Int32 { poller.rawValue }

    var hasInput: Bool { isReading || report != nil }

    /// Whether the connection failed or has ended.
    var isOver: Bool { stream == nil }

    /// Returns the latest change of the connection's state, once.
    func takeReport() -> ConnectionReport? { report.take() }

    func receive() -> RawFrame? {
        while let stream {
            if isReading {
                if let frame = take(from: stream) { return frame }
                isReading = false
            }
            guard !wasRead else { return nil }
            wasRead = true
            if stream.isBlocked { flush(stream) }
            switch input.read(from: stream) {
            case .some: isReading = true
            case .nothing: return nil
            case .ended: end(.lost)
            }
        }
        return nil
    }

    /// The next message in the bytes that were read; nil if they are used up.
    private func take(from stream: ZmtpStream) -> RawFrame? {
        do {
            while true {
                switch try input.next(of: stream) {
                case .hungry: return nil
                case .message: return stream.reader.takeMessage(from: nil)
                case .handshake(let answer):
                    stream.sendHandshake(answer)
                    watch(stream)
                    report = .connected
                case .ping(let body):
                    stream.answer(body)
                    watch(stream)
                }
            }
        } catch {
            input.discard()
            end(.strange(error.description))
            return nil
        }
    }

    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
        guard let stream else { return .unreachable }
        // The session limits what is unacknowledged. The channel itself must not drop anything.
        let sent = stream.send(frame, attachments, messagesMax: .max)
        watch(stream)
        return sent
    }

    func endTurn(now: Instant) { wasRead = false }

    /// Gives the last frame time to be sent.
    func linger() {
        guard let stream else { return }
        SessionTransport.linger([stream])
    }

    private func flush(_ stream: ZmtpStream) {
        stream.flush()
        watch(stream)
    }

    private func end(_ report: ConnectionReport) {
        self.report = report
        if let stream { try? poller.unwatch(stream.descriptor.rawValue) }
        stream = nil
    }

    /// Tells the poller to wait for writability only while data is pending.
    private func watch(_ stream: ZmtpStream) {
        guard stream.isBlocked != stream.isWatchedForWriting else { return }
        stream.isWatchedForWriting = stream.isBlocked
        let interest: Poller.Readiness = stream.isBlocked ? [.readable, .writable] : .readable
        try? poller.change(stream.descriptor.rawValue, to: interest, token: 0)
    }
}

/// A change of a connection's state.
enum ConnectionReport: Hashable {
    case connected
    case lost
    /// Nobody listens at the address. The text is the reason, if it is known.
    case unanswered(String?)
    /// The peer did not accept the key.
    case keyRefused
    /// The connection ended before both sides had authenticated each other.
    case handshakeFailed
    /// The peer is not a scheduler, judging by its bytes or by the user that owns it.
    case strange(String)
}
