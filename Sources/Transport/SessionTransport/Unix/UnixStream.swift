import Posix
import TaskModel
internal import Wire
internal import ZeroMQ

/// A connection over a Unix socket that speaks ZMTP. No method blocks.
final class UnixStream {
    let descriptor: FileDescriptor
    var reader: ZmtpReader
    /// Whether the peer has completed its handshake, so that messages can be sent.
    private(set) var isReady = false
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
    /// The process that has connected; 0 if it is not known.
    var process: Int32 = 0

    private var unsent = UnsentParts()
    private var head = ByteWriter(capacity: 16)

    /// Sends the first part of the handshake.
    init(_ descriptor: consuming FileDescriptor, as kind: Zmtp.Kind, messageBytesMax: Int) {
        // This only fails if the descriptor is not a socket.
        try? descriptor.setSendBuffer(bytes: Int32(Limits.socketSendBufferBytes))
        self.descriptor = descriptor
        reader = ZmtpReader(as: kind, messageBytesMax: messageBytesMax)
        append(Message(copying: Zmtp.greeting + Zmtp.ready(kind)), endsMessage: true)
        flush()
    }

    /// Whether data is pending that can be sent as soon as the peer reads.
    var isBlocked: Bool { !unsent.isEmpty && isReady }

    func becomeReady() {
        isReady = true
        flush()
    }

    /// Sends a message. What cannot be written yet is queued, up to `messagesMax` messages.
    func send(_ frame: borrowing Message, _ attachments: [MessagePart], messagesMax: Int) -> Socket.Sent {
        guard !isBroken, unsent.messages < messagesMax else { return .wouldBlock }
        if unsent.isEmpty && isReady && attachments.isEmpty { return sendAtOnce(frame) }
        let wasBlocked = isBlocked
        append(head: frame.count, more: !attachments.isEmpty)
        var part = Message()
        part.share(frame)
        append(part, endsMessage: attachments.isEmpty)
        for (index, attachment) in attachments.enumerated() {
            let isLast = index + 1 == attachments.count
            if attachment.segment != nil, reader.peerTakesSegments {
                unsent.append(segment: attachment, endsMessage: isLast)
                continue
            }
            append(head: attachment.message.count, more: !isLast)
            unsent.append(attachment, endsMessage: isLast)
        }
        if isReady && !wasBlocked { flush() }
        return isBroken ? .wouldBlock : .sent
    }

    /// Answers a PING, unless earlier data is still pending.
    func answer(_ ping: [UInt8]) {
        guard unsent.isEmpty else { return }
        append(Message(copying: Zmtp.pong(to: ping)), endsMessage: true)
        flush()
    }

    /// Writes as much pending data as the socket accepts.
    func flush() {
        do {
            if try unsent.write(to: descriptor) && !unsent.isEmpty { lastProgress = MonotonicClock.now }
        } catch {
            lose()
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

    private func append(head count: Int, more: Bool) {
        head.removeAll()
        Zmtp.writeHead(flags: more ? Zmtp.more : 0, count: count, to: &head)
        append(Message(copying: head.bytes), endsMessage: false)
    }

    private func append(_ message: consuming Message, endsMessage: Bool) {
        unsent.append(MessagePart(message), endsMessage: endsMessage)
    }

    private func lose() {
        isBroken = true
        unsent.removeAll()
    }
}
