// Values that the worker keeps, so that they need not be sent again: those that were made here, and those
// that the scheduler sent. The scheduler relies on them, so they are dropped only on its request.
//
// A large value that many attempts need moves to shared memory, where executors map it instead of reading it.

import Posix
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// The bytes of a value, which may be shared with other objects.
struct HeldValue {
    let codec: Codec
    let buffers: Int
    /// Nil if the first attachment is the main part.
    let inline: [UInt8]?
    private(set) var attachments: [MessagePart]
    let isMade: Bool
    let byteCount: Int
    private var uses = 0

    init(codec: Codec, buffers: Int, inline: [UInt8]?, attachments: [MessagePart], isMade: Bool) {
        self.codec = codec
        self.buffers = buffers
        self.inline = inline
        self.attachments = attachments
        self.isMade = isMade
        byteCount = attachments.reduce(inline?.count ?? 0) { $0 + $1.message.count }
    }

    fileprivate mutating func use() -> HeldValue {
        uses += 1
        if uses == Limits.segmentUsesMin { attachments = attachments.map { $0.shared() } }
        return self
    }
}

extension MessagePart {
    /// The same bytes in shared memory. If the system refuses, they are sent to each executor as before.
    fileprivate func shared() -> MessagePart {
        guard segment == nil, message.count >= Limits.segmentBytesMin,
            let copy = try? message.withBytes({ (bytes) throws(PosixError) in try Segment(copying: bytes) })
        else { return self }
        return MessagePart(copy)
    }
}

struct HeldValues: ~Copyable {
    private var sessions: [SessionID: [UInt64: HeldValue]] = [:]
    /// Half of the space is for values that were made here. The other half is for values that were sent
    /// here, and is managed by the scheduler.
    private(set) var madeBytes = 0
    private(set) var sentBytes = 0

    /// The value of a task, for an attempt that needs it.
    mutating func use(_ task: TaskID) -> HeldValue? { sessions[task.session]?[task.sequence]?.use() }

    /// Values that were sent here but did not fit into memory, with their sizes.
    private(set) var misses: [TaskID: Int] = [:]

    mutating func miss(_ task: TaskID, bytes: Int) {
        forget(task)
        misses[task] = bytes
    }

    func hasRoom(forMade bytes: Int) -> Bool { madeBytes + bytes <= Limits.heldValuesBytesMax / 2 }

    mutating func keep(_ value: HeldValue, of task: TaskID) {
        forget(task)
        sessions[task.session, default: [:]][task.sequence] = value
        count(value, 1)
    }

    mutating func forget(_ task: TaskID) {
        if !misses.isEmpty { misses[task] = nil }
        guard let value = sessions[task.session]?.removeValue(forKey: task.sequence) else { return }
        count(value, -1)
        if sessions[task.session]?.isEmpty == true { sessions[task.session] = nil }
    }

    mutating func forget(_ session: SessionID) {
        if !misses.isEmpty { misses = misses.filter { $0.key.session != session } }
        guard let values = sessions.removeValue(forKey: session) else { return }
        for value in values.values { count(value, -1) }
    }

    mutating func removeAll() {
        sessions = [:]
        misses = [:]
        (madeBytes, sentBytes) = (0, 0)
    }

    private mutating func count(_ value: HeldValue, _ sign: Int) {
        if value.isMade { madeBytes += sign * value.byteCount } else { sentBytes += sign * value.byteCount }
    }
}

/// The position of the value in an outcome.
struct ValuePlace {
    let payload: PayloadView
    /// The index of its first attachment among those of the record.
    let firstAttachment: Int
}

extension WorkerLoop {
    /// Keeps a value that an executor made, if it is large enough and there is space for it. Returns whether
    /// it was kept.
    func hold(
        _ value: ValuePlace, of record: ExecutorRecord, _ head: OutcomeHead, _ process: ExecutorProcess
    ) -> Bool {
        let payload = value.payload
        let attachments = record.attachments[value.firstAttachment...].prefix(payload.attachments)
        let bytes = attachments.reduce(payload.inlineCount) { $0 + $1.message.count }
        guard bytes >= Limits.heldValueBytesMin, heldValues.hasRoom(forMade: bytes) else { return false }
        let inline = payload.form == .inline
        heldValues.keep(
            HeldValue(
                codec: payload.codec, buffers: payload.buffers,
                inline: inline ? process.input.withBody(record) { $0.copied(payload.inline) } : nil,
                attachments: Array(attachments), isMade: true),
            of: head.attempt.task)
        return true
    }

    /// Keeps a value that the scheduler sent.
    func hold(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let (sent, inline) = try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(body: record, of: bytes)
            let sent = try SentValue(decoding: &reader)
            // Copy it, because the frame may contain much more.
            return (sent, sent.payload.form == .inline ? bytes.copied(sent.payload.inline) : nil)
        }
        guard sent.payload.attachments == record.attachments, sent.payload.form != .reference else {
            throw WireError("a value with \(record.attachments) attachments of which it names others")
        }
        let attachments = (0..<record.attachments).map { index in
            frame.share(part: 1 + record.firstAttachment + index)
        }
        if frame.missingBytes(of: record) > 0 {
            heldValues.miss(sent.task, bytes: frame.missingBytes(of: record))
            return
        }
        heldValues.keep(
            HeldValue(
                codec: sent.payload.codec, buffers: sent.payload.buffers, inline: inline,
                attachments: attachments, isMade: false),
            of: sent.task)
    }

    /// If an attempt refers to a value that did not fit into memory, returns the size of that value.
    func missingBytes(
        ofValuesOf assignment: Assignment, _ record: Record, of frame: ReceivedFrame
    ) throws(WireError) -> Int? {
        if assignment.dependencies == 0 || heldValues.misses.isEmpty { return nil }
        return try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(body: record, of: bytes)
            _ = try Assignment(decoding: &reader, flags: record.flags)
            for _ in 0...assignment.dependencies {
                let payload = try reader.payload()
                guard payload.form == .reference else { continue }
                var inline = ByteReader(bytes, at: payload.inlineStart)
                let reference = try ObjectReference(decoding: &inline)
                if let bytes = heldValues.misses[reference.task] { return bytes }
            }
            return nil
        }
    }

    /// The values that an attempt refers to, in order. They are looked up when the attempt arrives, so it
    /// keeps them even if they are forgotten afterwards.
    ///
    /// - Returns: nil if any of the values is not here.
    func referredValues(
        _ assignment: Assignment, _ record: Record, of frame: ReceivedFrame
    ) throws(WireError) -> [HeldValue]? {
        if assignment.dependencies == 0 { return [] }
        return try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(body: record, of: bytes)
            _ = try Assignment(decoding: &reader, flags: record.flags)
            var values: [HeldValue] = []
            for _ in 0...assignment.dependencies {
                let payload = try reader.payload()
                guard payload.form == .reference else { continue }
                var inline = ByteReader(bytes, at: payload.inlineStart)
                let reference = try ObjectReference(decoding: &inline)
                guard reference.owner == connector?.session, let value = heldValues.use(reference.task),
                    reference.size == UInt64(value.byteCount), value.codec == payload.codec
                else { return nil }
                values.append(value)
            }
            return values
        }
    }
}

extension ExecutorOutput {
    /// Writes an assignment, with references replaced by the bytes of the values, because executors do not
    /// support references.
    mutating func write(_ record: Record, of frame: ReceivedFrame, with values: [HeldValue]) {
        var attachments: [MessagePart] = []
        let start = tail.beginRecord(record.type, flags: record.flags)
        frame.withBytes(of: 0) { bytes in
            do throws(WireError) {
                var reader = ByteReader(body: record, of: bytes)
                let assignment = try Assignment(decoding: &reader, flags: record.flags)
                tail.raw(bytes.extracting(record.bodyStart..<assignment.payloadsStart))
                var (value, ofFrame) = (0, record.firstAttachment)
                for _ in 0...assignment.dependencies {
                    let payload = try reader.payload()
                    if payload.form == .reference {
                        write(values[value], &attachments, bytesSoFar: tail.count - start)
                        value += 1
                    } else {
                        tail.raw(bytes.extracting(payload.whole))
                        for part in 0..<payload.attachments {
                            attachments.append(frame.share(part: 1 + ofFrame + part))
                        }
                        ofFrame += payload.attachments
                    }
                }
            } catch {
                preconditionFailure("the record was decoded when it came: \(error)")
            }
        }
        tail.endRecord(start, attachments: attachments.count)
        for attachment in attachments { attach(attachment) }
    }

    /// Writes the value inline while the record is small enough, as the scheduler does.
    private mutating func write(_ value: HeldValue, _ attachments: inout [MessagePart], bytesSoFar: Int) {
        defer { attachments += value.attachments }
        guard let inline = value.inline else {
            tail.payloadHeader(value.codec, .attached, buffers: value.buffers, count: 0)
            return
        }
        let isFull = bytesSoFar + inline.count > Limits.frameBytesAcceptedMax / 2
        if isFull, attachments.count < Limits.attachmentsPerRecordMax {
            tail.payloadHeader(value.codec, .attached, buffers: value.buffers, count: 0)
            attachments.append(MessagePart(Message(sharing: inline)))
        } else {
            tail.payloadHeader(value.codec, .inline, buffers: value.buffers, count: inline.count)
            tail.raw(inline)
        }
    }
}
