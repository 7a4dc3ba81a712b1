// Values that the worker keeps, so that they need not be sent again: those that were made here, and those
// that the scheduler sent. The scheduler relies on them, so they are dropped only on its request.
// Larger values are objects, and are in the worker's store instead.

import ObjectStore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

struct HeldValue {
    var value: StoredValue
    let isMade: Bool

    var byteCount: Int { value.byteCount }
}

struct HeldValues: ~Copyable {
    private var sessions: [SessionID: [UInt64: HeldValue]] = [:]
    /// Half of the space is for values that were made here. The other half is for values that were sent
    /// here, and is managed by the scheduler.
    private(set) var madeBytes = 0
    private(set) var sentBytes = 0

    /// The value of a task, for an attempt that needs it.
    mutating func use(_ task: TaskID) -> StoredValue? { sessions[task.session]?[task.sequence]?.value.use() }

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

    var attachments: Range<Int> { firstAttachment..<firstAttachment + payload.attachments }

    func byteCount(in record: ExecutorRecord) -> Int {
        attachments.reduce(payload.inlineCount) { $0 + record.attachments[$1].message.count }
    }

    func value(in record: ExecutorRecord, of process: ExecutorProcess) -> StoredValue {
        let isAttached = payload.form == .attached
        return StoredValue(
            codec: payload.codec,
            inline: isAttached ? nil : process.input.withBody(record) { $0.copied(payload.inline) },
            attachments: Array(record.attachments[attachments]))
    }
}

extension WorkerLoop {
    /// Keeps a value that an executor made, if it is large enough and there is space for it. Returns whether
    /// it was kept.
    func hold(
        _ value: ValuePlace, of record: ExecutorRecord, _ head: OutcomeHead, _ process: ExecutorProcess
    ) -> Bool {
        // The attempt may be disowned. The request to forget its value could then hit that of the next one.
        if link.awaitsAdoption { return false }
        let bytes = value.byteCount(in: record)
        guard bytes >= Limits.heldValueBytesMin, heldValues.hasRoom(forMade: bytes) else { return false }
        heldValues.keep(
            HeldValue(value: value.value(in: record, of: process), isMade: true), of: head.attempt.task)
        return true
    }

    /// Keeps a value that the scheduler sent.
    func hold(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let sent = try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(body: record, of: bytes)
            return try SentValue(decoding: &reader)
        }
        guard sent.payload.attachments == record.attachments, !sent.payload.form.isReference else {
            throw WireError("a value with \(record.attachments) attachments of which it names others")
        }
        if frame.missingBytes(of: record) > 0 {
            heldValues.miss(sent.task, bytes: frame.missingBytes(of: record))
            return
        }
        let value = StoredValue(sent.payload, of: frame, firstAttachment: record.firstAttachment)
        heldValues.keep(HeldValue(value: value, isMade: false), of: sent.task)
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
    ) throws(WireError) -> [StoredValue]? {
        if assignment.dependencies == 0 { return [] }
        return try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(body: record, of: bytes)
            _ = try Assignment(decoding: &reader, flags: record.flags)
            var values: [StoredValue] = []
            for _ in 0...assignment.dependencies {
                let payload = try reader.payload()
                guard payload.form == .reference else { continue }
                var inline = ByteReader(bytes, at: payload.inlineStart)
                let reference = try ObjectReference(decoding: &inline)
                guard reference.owner == link.session, let value = heldValues.use(reference.task),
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
    mutating func write(
        _ record: Record, of frame: ReceivedFrame, held: [StoredValue], objects: [StoredValue]
    ) {
        var attachments: [MessagePart] = []
        let start = tail.beginRecord(record.type, flags: record.flags & ~Record.needsObjects)
        frame.withBytes(of: 0) { bytes in
            do throws(WireError) {
                var reader = ByteReader(body: record, of: bytes)
                let assignment = try Assignment(decoding: &reader, flags: record.flags)
                tail.raw(bytes.extracting(record.bodyStart..<assignment.payloadsStart))
                var (held, objects, ofFrame) = (held[...], objects[...], record.firstAttachment)
                for _ in 0...assignment.dependencies {
                    let payload = try reader.payload()
                    if payload.form.isReference {
                        let value = payload.form == .stored ? objects.removeFirst() : held.removeFirst()
                        // Inline while the record is small enough, as the scheduler does.
                        let isFull =
                            tail.count - start + (value.inline?.count ?? 0) > Limits.frameBytesAcceptedMax / 2
                            && attachments.count < Limits.attachmentsPerRecordMax
                        value.write(to: &tail, attaching: &attachments, isRecordFull: isFull)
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
}
