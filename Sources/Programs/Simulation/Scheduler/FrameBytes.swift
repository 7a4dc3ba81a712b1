import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension Frame {
    /// The header of the frame in the protocol; nil for a handshake.
    var header: FrameHeader? {
        func header(
            _ kind: FrameHeader.Kind, _ number: UInt64, _ acknowledged: UInt64, _ epoch: Epoch
        ) -> FrameHeader {
            FrameHeader(
                kind: kind, session: session, epoch: epoch, number: number, acknowledged: acknowledged)
        }
        switch kind {
        case .hello, .welcome, .refusal: return nil
        case .data(let number, let acknowledged, let epoch):
            return header(.data, number, acknowledged, epoch)
        case .acknowledge(let number, let acknowledged, let epoch):
            return header(.acknowledge, number, acknowledged, epoch)
        case .resend(let number, let acknowledged, let epoch):
            return header(.resend, number, acknowledged, epoch)
        case .goodbye(let epoch): return header(.goodbye, 0, 0, epoch)
        }
    }

    /// Reads a frame of the scheduler.
    init(
        _ bytes: RawSpan, _ attachments: [MessagePart], _ payloads: Payloads, _ world: World
    ) throws(WireError) {
        if Wire.isHandshake(bytes) {
            self.init(try Handshake(decoding: bytes))
            return
        }
        let header = try FrameHeader(decoding: bytes)
        let (number, acknowledged, epoch) = (header.number, header.acknowledged, header.epoch)
        switch header.kind {
        case .data:
            let read = try ReadRecords(
                bytes, at: FrameHeader.bytes, count: Int(header.records), attachments, payloads, world)
            self.init(
                session: header.session, kind: .data(number, acknowledged: acknowledged, epoch: epoch),
                records: read.records)
        case .acknowledge:
            self.init(
                session: header.session, kind: .acknowledge(number, acknowledged: acknowledged, epoch: epoch))
        case .resend:
            self.init(
                session: header.session, kind: .resend(number, acknowledged: acknowledged, epoch: epoch))
        case .goodbye: self.init(session: header.session, kind: .goodbye(epoch: epoch))
        case .piece: throw WireError("a piece, though this channel takes attachments of any size")
        }
    }

    private init(_ handshake: Handshake) {
        func interval(_ name: String) -> Interval {
            .milliseconds(Int64(handshake.fields[name]?.unsigned ?? 0))
        }
        let kind: Kind
        switch handshake.kind {
        case .hello, .refusal:
            kind = .refusal(hello: handshake.fields["code"]?.string == RefusalCode.hello.rawValue)
        case .welcome:
            kind = .welcome(
                epoch: handshake.epoch, received: handshake.received,
                begun: handshake.fields["begun"]?.unsigned ?? 0,
                incarnation: handshake.fields["incarnation"]?.unsigned ?? 0,
                heartbeat: interval("heartbeat_ms"), lease: interval("lease_ms"))
        }
        self.init(session: handshake.session, kind: kind)
    }
}
