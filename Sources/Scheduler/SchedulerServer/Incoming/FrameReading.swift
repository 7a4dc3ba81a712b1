// Splits frames into records and passes these to their handlers. Every length is checked before it is used.
// The first malformed record ends the session of its peer, and affects no other session.

import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    mutating func receive(_ frame: ReceivedFrame, from transport: TransportHandle) {
        guard let peer = peers[transport] else { return receive(frame, fromJoining: transport) }
        do throws(WireError) {
            try frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
                switch peer {
                case .client(let client): try receive(frame, bytes, from: client)
                case .worker(let worker): try receive(frame, bytes, from: worker)
                }
            }
        } catch {
            expel(transport, error)
        }
    }

    private mutating func receive(
        _ frame: ReceivedFrame, _ bytes: RawSpan, from client: ClientPeer
    ) throws(WireError) {
        client.lastHeard = now
        client.isReturning = false
        var reader = ByteReader(bytes, at: FrameHeader.bytes)
        var attachments = 0
        for position in 0..<Int(frame.header.records) {
            let record = try reader.record(attachmentsBefore: attachments)
            attachments += record.attachments
            guard attachments <= frame.attachmentCount else { throw Self.attachmentsMissing(frame) }
            observer?.takes(record: position, ofFrame: frame.header.number, from: client.about.session)
            try take(record, bytes, of: frame, from: client)
        }
        guard attachments == frame.attachmentCount else { throw Self.attachmentsMissing(frame) }
    }

    private mutating func receive(
        _ frame: ReceivedFrame, _ bytes: RawSpan, from worker: WorkerPeer
    ) throws(WireError) {
        worker.lastHeard = now
        if state.isDurable {
            worker.lastFrame = frame.header.number
            returning.confirmationDue = min(returning.confirmationDue, now + Limits.recordedInterval)
        }
        var reader = ByteReader(bytes, at: FrameHeader.bytes)
        var attachments = 0
        for position in 0..<Int(frame.header.records) {
            let record = try reader.record(attachmentsBefore: attachments)
            attachments += record.attachments
            guard attachments <= frame.attachmentCount else { throw Self.attachmentsMissing(frame) }
            observer?.takes(record: position, ofFrame: frame.header.number, from: worker.about.session)
            try take(record, bytes, of: frame, from: worker)
        }
        guard attachments == frame.attachmentCount else { throw Self.attachmentsMissing(frame) }
    }

    private static func attachmentsMissing(_ frame: ReceivedFrame) -> WireError {
        WireError("the records of a frame do not own its \(frame.attachmentCount) attachments")
    }

    /// A reader for the body of one record, which cannot read beyond its end.
    @_lifetime(copy bytes)
    static func body(_ record: Record, _ bytes: RawSpan) -> ByteReader {
        ByteReader(bytes.extracting(0..<record.body.upperBound), at: record.bodyStart)
    }

    static func expectEnd(
        _ body: borrowing ByteReader, _ record: Record, attachments: Int = 0
    ) throws(WireError) {
        guard body.remaining == 0 else {
            throw WireError("\(body.remaining) bytes left over in a record of type \(record.type)")
        }
        guard attachments == record.attachments else {
            throw WireError(
                "a record of type \(record.type) has \(record.attachments) attachments, its payloads "
                    + "\(attachments)"
            )
        }
    }

    /// The size of one of several payloads. `firstAttachment` is the index of its first attachment in the
    /// frame.
    static func byteCount(_ payload: PayloadView, firstAttachment: Int, in frame: ReceivedFrame) -> Int {
        var count = payload.inlineCount
        for index in 0..<payload.attachments { count += frame.byteCount(of: 1 + firstAttachment + index) }
        return count
    }

    /// The size of a record's only payload, whether it is inline or attached.
    static func byteCount(_ payload: PayloadView, of record: Record, in frame: ReceivedFrame) -> Int {
        var count = payload.inlineCount
        for attachment in 0..<record.attachments {
            count += frame.byteCount(of: 1 + record.firstAttachment + attachment)
        }
        return count
    }
}
