import Posix
import TaskModel
internal import Wire
internal import ZeroMQ

/// Assembles messages from the bytes of one peer, however they are split:
///
///     greeting ─► handshake ─► parts and commands …
///
/// Memory for a part is allocated when its length is known and within the limits. The system provides the
/// pages only when they are filled.
struct ZmtpReader: ~Copyable {
    /// The result of processing some bytes.
    enum Step {
        /// All bytes were consumed, and nothing is complete.
        case hungry
        /// A message is complete. Get it with `takeMessage`.
        case message
        /// The handshake has advanced, and these bytes have to be sent. `isReady` says if it is complete.
        case handshake(answer: [UInt8])
        case ping([UInt8])
    }

    private enum Phase: Hashable {
        /// The number of bytes of the greeting that have arrived.
        case greeting(Int)
        case flags
        /// The number of bytes of the length that are missing.
        case length(missing: Int)
        case body
        /// The missing bytes of an attachment for which there is no memory. They are skipped.
        case excess(Int)
        /// The header of a segment is complete.
        case segment
    }

    private let kind: Zmtp.Kind
    private let messageBytesMax: Int
    private var phase = Phase.greeting(0)
    let curve: CurveServer?
    private(set) var isReady = false
    /// What a stranger may still send; nil once the peer is trusted. CURVE's handshake makes it so.
    var allowance: Int?
    /// What a frame counts beyond its length: the memory that an empty part takes.
    private static let frameCost = 128
    private(set) var peerTakesSegments = false
    var segments = ReceivedSegments()

    private var flags: UInt8 = 0
    private var length: UInt64 = 0
    private var body = Message()
    private var filled = 0

    /// The parts of the message that is being received.
    private var first: Message?
    private var attachments: [MessagePart] = []
    private var messageBytes = 0

    /// - Parameter kind: the socket type of this side.
    init(as kind: Zmtp.Kind, messageBytesMax: Int, curve: CurveServer? = nil) {
        self.curve = curve
        self.kind = kind
        self.messageBytesMax = messageBytesMax
    }

    /// The greeting of this side. The peer's must name the same mechanism.
    var greeting: [UInt8] { curve == nil ? Zmtp.plainGreeting : Zmtp.curveGreeting }

    /// How many bytes of the current part are missing.
    var missing: Int { phase == .body ? body.count - filled : 0 }

    /// Reads available bytes of the current part directly into its memory. Some bytes must be missing.
    mutating func fill(from descriptor: borrowing FileDescriptor) throws(PosixError) -> Transferred {
        let start = filled
        let got = try body.withMutableBytes { bytes throws(PosixError) in
            try descriptor.read(into: &bytes, at: start)
        }
        if case .bytes(let count) = got { filled += count }
        return got
    }

    /// Consumes bytes up to the next complete item, and advances `offset` past them.
    mutating func step(_ bytes: [UInt8], at offset: inout Int, end: Int) throws(ZmtpFault) -> Step {
        while true {
            switch phase {
            case .greeting(let count):
                guard offset < end else { return .hungry }
                guard Zmtp.isGreeting(bytes[offset], at: count, like: greeting) else {
                    let mechanism = curve == nil ? "NULL" : "CURVE"
                    throw ZmtpFault(
                        "no greeting of ZMTP 3 with the mechanism \(mechanism) (its byte \(count))")
                }
                offset += 1
                phase = count + 1 == Zmtp.greetingBytes ? .flags : .greeting(count + 1)
            case .flags:
                guard offset < end else { return .hungry }
                try begin(bytes[offset])
                offset += 1
            case .length(let missing):
                guard offset < end else { return .hungry }
                length = length << 8 | UInt64(bytes[offset])
                offset += 1
                if missing == 1 { try makeRoom() } else { phase = .length(missing: missing - 1) }
            case .body:
                let count = min(body.count - filled, end - offset)
                if count > 0 {
                    body.write(bytes[offset..<(offset + count)], at: filled)
                    filled += count
                    offset += count
                }
                guard filled == body.count else { return .hungry }
                phase = .flags
                if let step = try finish() { return step }
            case .segment:
                guard !segments.isEmpty else { throw ZmtpFault("the header of a segment without one") }
                phase = .flags
                keep(
                    segments.take(count: Int(length)).map { MessagePart($0) }
                        ?? MessagePart(missing: Int(length)))
                if flags & Zmtp.more == 0 { return .message }
            case .excess(let left):
                let count = min(left, end - offset)
                offset += count
                guard count == left else {
                    phase = .excess(left - count)
                    return .hungry
                }
                phase = .flags
                keep(MessagePart(missing: Int(length)))
                if flags & Zmtp.more == 0 { return .message }
            }
        }
    }

    /// The message that the last step completed.
    mutating func takeMessage(from peer: UInt32?) -> RawFrame {
        guard let frame = first.take() else { preconditionFailure("no message is complete") }
        defer {
            attachments = []
            messageBytes = 0
        }
        return RawFrame(frame, attachments: attachments, peer: peer)
    }

    private mutating func begin(_ flags: UInt8) throws(ZmtpFault) {
        let isStandard = flags <= Zmtp.command | Zmtp.long && flags != Zmtp.command | Zmtp.more
        let isSegment = flags & ~Zmtp.more == Zmtp.segment | Zmtp.long && first != nil && curve == nil
        guard isStandard || isSegment else {
            throw ZmtpFault("a ZMTP frame with the flags \(flags)")
        }
        guard isReady || flags & Zmtp.command != 0 else {
            throw ZmtpFault("a ZMTP message before the handshake was over")
        }
        self.flags = flags
        length = 0
        phase = .length(missing: flags & Zmtp.long == 0 ? 1 : 8)
    }

    private mutating func makeRoom() throws(ZmtpFault) {
        let isCommand = flags & Zmtp.command != 0
        // A part that is skipped could not be checked, so CURVE has no exception for attachments.
        let isFrame = first == nil || curve != nil
        let most =
            isCommand ? Limits.commandBytesMax : isFrame ? Limits.messagePartBytesMax : Limits.payloadBytesMax
        guard length <= UInt64(most) else {
            throw ZmtpFault(
                "a ZMTP \(isCommand ? "command" : "message part") of \(length) bytes, at most \(most)")
        }
        let count = Int(length)
        if let left = allowance {
            guard count + Self.frameCost <= left else { throw ZmtpFault("too many bytes without a key") }
            allowance = left - count - Self.frameCost
        }
        if !isCommand {
            messageBytes += count
            guard messageBytes <= messageBytesMax else {
                throw ZmtpFault("a message of more than \(messageBytesMax) bytes")
            }
        }
        if flags & Zmtp.segment != 0 {
            phase = .segment
            return
        }
        guard let room = Message(largeCount: count) else {
            // An attachment belongs to one task, and only that task fails. The connection, and with it all
            // other tasks, continues.
            if !isCommand && !isFrame {
                phase = .excess(count)
                return
            }
            throw ZmtpFault("a message part of \(count) bytes, for which there is no memory")
        }
        body = room
        filled = 0
        phase = .body
    }

    /// Handles a complete frame. Nil if the caller has nothing to do.
    private mutating func finish() throws(ZmtpFault) -> Step? {
        var part = Message()
        swap(&part, &body)
        if isReady, let curve {
            var opened = Message()
            flags = try curve.open(consume part, into: &opened)
            part = opened
            // Only now is a command known as such, and it belongs to no message.
            if flags == Zmtp.command, first == nil { messageBytes = 0 }
        }
        if flags & Zmtp.command != 0 { return try handle(try ZmtpCommand(part.bytes)) }
        if first == nil {
            first = consume part
        } else {
            keep(MessagePart(consume part))
        }
        return flags & Zmtp.more == 0 ? .message : nil
    }

    /// If a message has too many parts, the last ones are dropped, and decoding the records then fails.
    private mutating func keep(_ part: MessagePart) {
        if attachments.count < Limits.attachmentsPerFrameMax { attachments.append(part) }
    }

    /// Unknown commands are ignored, as the specification requires.
    private mutating func handle(_ command: ZmtpCommand) throws(ZmtpFault) -> Step? {
        if command.name == "ERROR" {
            throw ZmtpFault("a ZMTP error: \(String(decoding: command.body.dropFirst(), as: UTF8.self))")
        }
        if isReady { return command.name == "PING" ? .ping(command.body) : nil }
        if let curve {
            let answer = try curve.answer(command)
            if curve.peerKey != nil { (isReady, allowance) = (true, nil) }
            return .handshake(answer: answer)
        }
        guard command.name == "READY" else {
            throw ZmtpFault("the ZMTP command \(command.name) where READY belongs")
        }
        try kind.requirePartner(in: command.body)
        peerTakesSegments = try Zmtp.property(Zmtp.segmentsProperty, in: command.body) != nil
        isReady = true
        return .handshake(answer: [])
    }
}
