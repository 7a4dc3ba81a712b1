internal import DequeModule
import TaskModel
internal import ZeroMQ

/// A channel between two threads of this process: a bounded queue with a wake-up in each direction.
final class LocalChannel: Channel {
    private let port: LocalPort
    private let inbox: Mailbox<LocalMessage>
    /// The number of a connecting end; nil for the listening end.
    private let number: UInt32?
    private var taken = Deque<LocalMessage>()
    /// Scratch space for `receive`.
    private var messages: [LocalMessage] = []

    /// The listening end. Only one can use a name at a time.
    init(listeningAt name: String, in context: Context) throws(TransportError) {
        port = try LocalPorts.port(name, in: context)
        try port.listen()
        inbox = port.inbox
        number = nil
    }

    /// The connecting end. If nobody listens at this name yet, what it sends is queued.
    init(connectingTo name: String, in context: Context) throws(TransportError) {
        port = try LocalPorts.port(name, in: context)
        inbox = try Mailbox(capacity: LocalPort.messagesMax)
        number = port.join(inbox)
    }

    deinit {
        if let number { port.leave(number) } else { port.stopListening() }
    }

    var descriptor: Int32 { inbox.pollDescriptor }

    // The descriptor stays readable until the inbox has been emptied.
    var hasInput: Bool { !taken.isEmpty }

    func receive() -> RawFrame? {
        if taken.isEmpty {
            inbox.takeAll(into: &messages)
            for message in messages { taken.append(message) }
            messages.removeAll(keepingCapacity: true)
        }
        while let message = taken.popFirst() {
            if let raw = message.frame.open(from: message.peer) { return raw }
        }
        return nil
    }

    func send(_ frame: borrowing Message, _ attachments: [MessagePart], to peer: UInt32?) -> Socket.Sent {
        let receiver = number == nil ? peer.flatMap { port.inbox(of: $0) } : port.inbox
        guard let receiver else { return .unreachable }
        do {
            try receiver.post(LocalMessage(peer: number ?? 0, frame: LocalFrame(frame, attachments)))
            return .sent
        } catch {
            switch error {
            case .full: return .wouldBlock
            case .closed: return .unreachable
            }
        }
    }

    func endTurn(now: Instant) {}
}

struct LocalMessage: Sendable {
    /// The number of the connecting end that sent it; 0 if the listening end did.
    let peer: UInt32
    let frame: LocalFrame
}

/// A frame that is passed from one thread to another.
// Sendable: only the receiver uses these messages, because the sender drops its reference when it has posted
// the frame. The bytes that they share with the sender's own messages are no longer written, and libzmq
// counts references atomically.
final class LocalFrame: @unchecked Sendable {
    private var frame: Message?
    private var attachments: [MessagePart]

    init(_ frame: borrowing Message, _ attachments: [MessagePart]) {
        var own = Message()
        own.share(frame)
        self.frame = consume own
        self.attachments = attachments.map { attachment in
            if let segment = attachment.segment { return MessagePart(segment) }
            var own = Message()
            own.share(attachment.message)
            return MessagePart(own)
        }
    }

    /// Returns the messages. They can be taken only once.
    func open(from peer: UInt32) -> RawFrame? {
        guard let frame = frame.take() else { return nil }
        defer { attachments = [] }
        return RawFrame(frame, attachments: attachments, peer: peer)
    }
}
