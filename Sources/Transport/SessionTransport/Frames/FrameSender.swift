internal import SessionCore
import TaskModel
internal import Wire
internal import ZeroMQ

/// A connection of the scheduler: the index of the listening address, and the peer's number there.
struct Route: Hashable, Sendable, BitwiseCopyable {
    let rawValue: UInt64

    init(listener: Int, peer: UInt32) { rawValue = UInt64(listener) << 32 | UInt64(peer) }

    var listener: Int { Int(rawValue >> 32) }
    var peer: UInt32 { UInt32(truncatingIfNeeded: rawValue) }
}

/// Sends frames over a channel. It reuses its buffers.
struct FrameSender: ~Copyable {
    private(set) var sent: UInt64 = 0
    private var bytes = ByteWriter(capacity: 64)
    private var part = Message()

    /// Sends a data frame, with the current acknowledgement. Attachments for which its message has no room
    /// are sent before it.
    mutating func send(
        _ frame: KeptFrame, number: UInt64, of session: borrowing Session, to route: Route?,
        over channel: any Channel
    ) -> Socket.Sent {
        var header = FrameHeader(
            kind: .data, records: frame.records, session: session.id, epoch: session.epoch, number: number,
            acknowledged: session.received)
        var attachments = frame.attachments
        if frame.attachedBytes > channel.attachedBytesMax {
            let result = sendPieces(of: &attachments, &header, to: route, over: channel)
            guard result == .sent else { return result }
        }
        bytes.removeAll()
        bytes.frameHeader(header)
        frame.prepare(header: bytes.bytes)
        let result = channel.send(frame.message, attachments, to: route?.peer)
        if result == .sent { sent += 1 }
        return result
    }

    /// Sends the attachments for which the message has no room, and replaces them by empty ones.
    private mutating func sendPieces(
        of attachments: inout [MessagePart], _ header: inout FrameHeader, to route: Route?,
        over channel: any Channel
    ) -> Socket.Sent {
        let pieceHeader = FrameHeader(
            kind: .piece, session: header.session, epoch: header.epoch, acknowledged: header.acknowledged)
        var room = channel.attachedBytesMax
        for (index, attachment) in attachments.enumerated() {
            let size = attachment.message.count
            if size <= room {
                room -= size
                continue
            }
            for offset in stride(from: 0, to: size, by: Limits.pieceBytesMax) {
                bytes.removeAll()
                bytes.frameHeader(pieceHeader)
                bytes.piece(
                    Piece(frame: header.number, attachment: UInt32(index), size: size, offset: offset))
                part.refill(bytes.bytes)
                let range = offset..<min(offset + Limits.pieceBytesMax, size)
                let piece = MessagePart(Message(sharing: range, of: attachment))
                let result = channel.send(part, [piece], to: route?.peer)
                guard result == .sent else { return result }
            }
            attachments[index] = MessagePart(Message())
            header.attachmentsInPieces += 1
        }
        return .sent
    }

    /// Sends a frame without records.
    mutating func send(
        _ kind: FrameHeader.Kind, number: UInt64 = 0, of session: borrowing Session, to route: Route?,
        over channel: any Channel
    ) -> Socket.Sent {
        bytes.removeAll()
        bytes.frameHeader(
            FrameHeader(
                kind: kind, session: session.id, epoch: session.epoch, number: number,
                acknowledged: session.received))
        return send(bytes.bytes, to: route, over: channel)
    }

    mutating func send(_ handshake: Handshake, to route: Route?, over channel: any Channel) -> Socket.Sent {
        send(handshake.encoded(), to: route, over: channel)
    }

    private mutating func send(_ frame: [UInt8], to route: Route?, over channel: any Channel) -> Socket.Sent {
        part.refill(frame)
        let result = channel.send(part, [], to: route?.peer)
        if result == .sent { sent += 1 }
        return result
    }
}
