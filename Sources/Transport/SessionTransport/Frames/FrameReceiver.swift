import TaskModel
internal import Wire
package import ZeroMQ

/// A received message that has not been decoded yet.
package struct RawFrame: ~Copyable {
    package var frame: Message
    package var attachments: [MessagePart]
    /// The sender, on the listening side; nil if it cannot be identified.
    package let peer: UInt32?
    /// Whether the bytes may be part of libzmq's receive buffer, which they share with other messages.
    private let isInBuffer: Bool

    /// A message whose parts have their own memory.
    package init(_ frame: consuming Message, attachments: [MessagePart], peer: UInt32?) {
        self.frame = frame
        self.attachments = attachments
        self.peer = peer
        isInBuffer = false
    }

    /// Receives all parts of the next message; nil if none is waiting. If there are too many parts, the last
    /// ones are dropped, and decoding the records then fails.
    init?(from socket: borrowing Socket) {
        var frame = Message()
        guard socket.receive(into: &frame) else { return nil }
        var attachments: [MessagePart] = []
        var hasMore = frame.hasMore
        while hasMore {
            var part = Message()
            guard socket.receive(into: &part) else { break }
            hasMore = part.hasMore
            if attachments.count < Limits.attachmentsPerFrameMax { attachments.append(MessagePart(part)) }
        }
        self.frame = frame
        self.attachments = attachments
        peer = nil
        isInBuffer = true
    }

    var isHandshake: Bool {
        frame.withBytes { Wire.isHandshake($0) }
    }

    func handshake() throws(WireError) -> Handshake {
        try frame.withBytes { bytes throws(WireError) in try Handshake(decoding: bytes) }
    }

    func header() throws(WireError) -> FrameHeader {
        guard frame.count <= Limits.frameBytesAcceptedMax else {
            throw WireError("frame of \(frame.count) bytes, at most \(Limits.frameBytesAcceptedMax)")
        }
        return try frame.withBytes { bytes throws(WireError) in try FrameHeader(decoding: bytes) }
    }

    /// The frame as an object, which stays alive as long as any of its payloads is needed.
    consuming func received(_ header: FrameHeader) -> ReceivedFrame {
        // Otherwise a small frame would keep the whole buffer alive.
        if isInBuffer && frame.count <= Limits.frameBytesCopiedMax {
            return ReceivedFrame(header: header, frame: frame.copied(), attachments: attachments)
        }
        return ReceivedFrame(header: header, frame: frame, attachments: attachments)
    }
}

extension Handshake {
    /// The content of a refusal, as the receiver reports it.
    var refusal: Refusal {
        Refusal(
            code: fields["code"]?.string ?? "malformed", field: fields["field"]?.string ?? "",
            message: fields["message"]?.string ?? "the scheduler refused without saying why")
    }

    static func refusal(
        _ code: RefusalCode, field: String = "", message: String, session: SessionID, epoch: Epoch
    ) -> Handshake {
        Handshake(
            kind: .refusal, role: .scheduler, session: session, epoch: epoch, received: 0,
            fields: [
                Field("code", .string(code.rawValue)), Field("field", .string(field)),
                Field("message", .string(message)), ProtocolVersion.releaseField,
            ])
    }

    /// Why the sender cannot work with this process, which `own` names; nil if it has the same number.
    func mismatch(with own: String) -> String? {
        guard version != ProtocolVersion.current else { return nil }
        return ProtocolVersion.mismatch(
            "the \(role)", speaks: UInt64(version), release: fields["release"]?.string, own: own)
    }
}
