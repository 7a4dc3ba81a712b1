internal import DequeModule
import Posix
import TaskModel
internal import Wire
internal import ZeroMQ

/// A connection over a Unix socket or TCP that speaks ZMTP. No method blocks.
final class ZmtpStream {
    let descriptor: FileDescriptor
    var reader: ZmtpReader
    /// Whether the peer has completed its handshake, so that messages can be sent.
    var isReady: Bool { reader.isReady }
    /// The numeric address of the peer; nil on a Unix socket.
    let host: String?
    /// While this is set, messages are only queued.
    var isGathering = false
    /// How often bytes have been read.
    var reads = 0
    /// Whether writing has failed, because the peer has closed the connection. What the peer sent before,
    /// such as a goodbye, can still be read, and matters more than its absence. Therefore the peer only
    /// counts as unreachable once everything has been read.
    private var isBroken = false
    /// When the peer last read something while more was pending.
    var lastProgress = Instant.origin
    /// What the poller was last told to wait for.
    var isWatchedForWriting = false
    /// Whether the stream is on the list of those that are checked for stalled peers.
    var isSuspect = false
    /// Whether the connection is kept even if the peer does not read.
    var isExempt = false
    /// Whether the key of the peer was revoked after its handshake.
    var isRevoked = false
    /// The process that has connected; 0 if it is not known.
    var process: Int32 = 0

    private var unsent = UnsentParts()
    /// With CURVE, the parts behind `unsent`. They are encrypted when the socket has room, because a copy of
    /// all that waits could be as large as a value.
    private var unsealed = Deque<(part: MessagePart, flags: UInt8)>()
    private var unsealedMessages = 0
    private var head = ByteWriter(capacity: 16)

    /// Sends the first part of the handshake.
    init(
        _ descriptor: consuming FileDescriptor, as kind: Zmtp.Kind, messageBytesMax: Int, host: String? = nil,
        curve: CurveServer? = nil
    ) {
        if host == nil {
            // This only fails if the descriptor is not a socket.
            try? descriptor.setSendBuffer(bytes: Int32(Limits.socketSendBufferBytes))
        } else {
            descriptor.configureTCP()
        }
        self.descriptor = descriptor
        self.host = host
        reader = ZmtpReader(as: kind, messageBytesMax: messageBytesMax, curve: curve)
        sendHandshake(reader.greeting + (curve == nil ? Zmtp.ready(kind, takesSegments: host == nil) : []))
    }

    /// Whether data is pending that can be sent as soon as the socket has room. On a Unix socket, messages
    /// wait for the handshake, which says whether the peer takes segments.
    var isBlocked: Bool { !unsealed.isEmpty || !unsent.isEmpty && (isReady || host != nil) }

    func sendHandshake(_ bytes: [UInt8]) {
        if !bytes.isEmpty { append(Message(copying: bytes), endsMessage: true) }
        flush()
    }

    /// Sends a message. What cannot be written yet is queued, up to `messagesMax` messages.
    func send(_ frame: borrowing Message, _ attachments: [MessagePart], messagesMax: Int) -> Socket.Sent {
        guard !isBroken, unsent.messages + unsealedMessages < messagesMax else { return .wouldBlock }
        if unsent.isEmpty && isReady && attachments.isEmpty && reader.curve == nil {
            return sendAtOnce(frame)
        }
        let wasBlocked = isBlocked
        var part = Message()
        part.share(frame)
        append(MessagePart(part), flags: attachments.isEmpty ? 0 : Zmtp.more)
        for (index, attachment) in attachments.enumerated() {
            append(attachment, flags: index + 1 == attachments.count ? 0 : Zmtp.more)
        }
        if isReady && !wasBlocked && !isGathering { flush() }
        return isBroken ? .wouldBlock : .sent
    }

    /// Answers a PING, unless earlier data is still pending.
    func answer(_ ping: [UInt8]) {
        guard !isBlocked else { return }
        append(MessagePart(Message(copying: Zmtp.pong(to: ping))), flags: Zmtp.command)
        flush()
    }

    /// Writes as much pending data as the socket accepts.
    func flush() {
        do {
            if unsent.isEmpty, let curve = reader.curve { try seal(with: curve) }
            if try unsent.write(to: descriptor) && !unsent.isEmpty { lastProgress = MonotonicClock.now }
        } catch {
            lose()
        }
    }

    /// Encrypts about one piece, so that a large value does not keep the loop from its other peers.
    private func seal(with curve: CurveServer) throws(PosixError) {
        var bytes = 0
        while bytes < Limits.pieceBytesMax, let (part, flags) = unsealed.popFirst() {
            guard let frame = curve.seal(part.message, flags: flags) else {
                // The peer's session repeats what is missing over its next connection.
                descriptor.shutDown()
                throw PosixError("no memory", code: 0)
            }
            bytes += frame.count
            if flags != Zmtp.more { unsealedMessages -= 1 }
            append(frame, endsMessage: flags != Zmtp.more)
        }
    }

    private func sendAtOnce(_ frame: borrowing Message) -> Socket.Sent {
        head.removeAll()
        Zmtp.writeHead(flags: 0, count: frame.count, to: &head)
        var written = 0
        do {
            let result = try frame.withBytes { bytes throws(PosixError) in
                try descriptor.write(head.bytes, bytes)
            }
            if case .bytes(let count) = result { written = count }
        } catch {
            lose()
            return .wouldBlock
        }
        if written < head.count + frame.count {
            append(Message(copying: head.bytes), endsMessage: false)
            var part = Message()
            part.share(frame)
            append(part, endsMessage: true)
            unsent.account(written)
        }
        return .sent
    }

    private func append(_ part: MessagePart, flags: UInt8) {
        if reader.curve != nil {
            unsealed.append((part, flags))
            if flags != Zmtp.more { unsealedMessages += 1 }
        } else if part.segment != nil, reader.peerTakesSegments, host == nil {
            unsent.append(segment: part, endsMessage: flags != Zmtp.more)
        } else {
            head.removeAll()
            Zmtp.writeHead(flags: flags, count: part.message.count, to: &head)
            append(Message(copying: head.bytes), endsMessage: false)
            unsent.append(part, endsMessage: flags != Zmtp.more)
        }
    }

    private func append(_ message: consuming Message, endsMessage: Bool) {
        unsent.append(MessagePart(message), endsMessage: endsMessage)
    }

    private func lose() {
        isBroken = true
        unsent.removeAll()
        (unsealed, unsealedMessages) = (Deque(), 0)
    }
}
