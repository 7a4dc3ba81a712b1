package import ObjectCore
import ObjectStore
import SessionTransport
package import TaskModel
package import Wire
package import WorkerCore
import ZeroMQ

/// An attempt that the core does not have yet.
package struct AssignedAttempt {
    package internal(set) var order: AttemptOrder
    package internal(set) var payload: AttemptPayload
    /// The restart of its session whose code it gets; nil for the latest.
    var code: UInt64?

    init(_ assignment: Assignment, _ payload: consuming AttemptPayload) {
        let milliseconds = Int64(assignment.timeoutMilliseconds)
        order = AttemptOrder(
            id: assignment.attempt, function: payload.function, kind: assignment.kind,
            timeout: milliseconds == 0 ? nil : .milliseconds(milliseconds),
            grace: .milliseconds(Int64(assignment.graceMilliseconds)), rank: assignment.rank,
            devices: assignment.devices, isCounted: assignment.isCounted,
            predecessor: assignment.predecessor?.attempt)
        order.host = assignment.host
        order.mayGather = payload.record.flags & Record.mayGather != 0
        if assignment.mode.isHost {
            order.hosting = HostOrder(
                concurrency: assignment.concurrency, isActor: assignment.mode == .actorHost)
        }
        self.payload = payload
    }
}

/// Whether an attempt may go on to the core.
enum Clearance {
    case granted
    /// The part that was asked keeps it, and hands it out later.
    case pending
    /// The scheduler has been told.
    case refused
}

/// The record of an attempt, and what it refers to.
package struct AttemptPayload {
    let frame: ReceivedFrame
    let record: Record
    let function: FunctionRow
    /// The held values and the objects, each in order.
    let values: [StoredValue]
    var objects: [StoredValue] = []
    /// Its room in the store, of which so much is for its result.
    package internal(set) var claim: ClaimID?
    var resultBytes = 0

    var needsWholeValue: Bool { record.flags & Record.needsWholeValue != 0 }
    var needsDigest: Bool { record.flags & Record.needsDigest != 0 }

    /// The objects that its record names.
    package func neededObjects() throws(WireError) -> [SizedObject] {
        var objects: [SizedObject] = []
        guard record.flags & Record.needsObjects != 0 else { return [] }
        try frame.forEachPayload(ofAssignment: record) { (payload, bytes) throws(WireError) in
            if payload.form == .stored { objects.append(try StoredReference(payload, in: bytes).object) }
        }
        return objects
    }

    /// Whether it has too little room, now that a function is known to return so much.
    func underestimates(_ bytes: Int, of function: FunctionRow) -> Bool {
        self.function == function && resultBytes < bytes / 2
    }

    /// Writes the record with values in place of its references, which executors do not support.
    /// - Returns: its attachments.
    func writeResolved(to writer: inout ByteWriter, isBatched: Bool = false) -> [MessagePart] {
        var attachments: [MessagePart] = []
        var (held, objects, ofFrame) = (values[...], objects[...], record.firstAttachment)
        let start = writer.beginRecord(record.type, flags: flagsForExecutor(isBatched: isBatched))
        do {
            try frame.forEachPayload(ofAssignment: record) { (payload, bytes) throws(WireError) in
                if writer.count == start {
                    writer.raw(bytes.extracting(record.bodyStart..<payload.whole.lowerBound))
                }
                if payload.form.isReference {
                    let value = payload.form == .stored ? objects.removeFirst() : held.removeFirst()
                    // Inline while the record is small enough, as the scheduler does.
                    let isFull =
                        writer.count - start + (value.inline?.count ?? 0) > Limits.frameBytesAcceptedMax / 2
                        && attachments.count < Limits.attachmentsPerRecordMax
                    value.write(to: &writer, attaching: &attachments, isRecordFull: isFull)
                } else {
                    writer.raw(bytes.extracting(payload.whole))
                    for part in 0..<payload.attachments {
                        attachments.append(frame.share(part: 1 + ofFrame + part))
                    }
                    ofFrame += payload.attachments
                }
            }
        } catch {
            preconditionFailure("the record was decoded when it came: \(error)")
        }
        writer.endRecord(start, attachments: attachments.count)
        return attachments
    }

    private func flagsForExecutor(isBatched: Bool) -> UInt8 {
        let ofWorker = Record.needsObjects | Record.needsDigest | Record.mayGather
        return record.flags & ~ofWorker | (isBatched ? Record.mayGather : 0)
    }

    func write(to output: inout ExecutorOutput, isBatched: Bool) {
        if values.isEmpty, objects.isEmpty {
            let flags = flagsForExecutor(isBatched: isBatched)
            let start = output.tail.beginRecord(record.type, flags: flags, attachments: record.attachments)
            frame.withBytes(of: 0) { output.tail.raw($0.extracting(record.body)) }
            output.tail.endRecord(start)
            for part in 0..<record.attachments {
                output.attach(frame.share(part: 1 + record.firstAttachment + part))
            }
        } else {
            for part in writeResolved(to: &output.tail, isBatched: isBatched) { output.attach(part) }
        }
    }
}

extension ReceivedFrame {
    /// Visits the arguments, and then the value of each dependency.
    func forEachPayload(
        ofAssignment record: Record, _ visit: (PayloadView, RawSpan) throws(WireError) -> Void
    ) throws(WireError) {
        try readBody(of: record) { (body, bytes) throws(WireError) in
            let assignment = try Assignment(decoding: &body, flags: record.flags)
            for _ in 0...assignment.dependencies { try visit(try body.payload(), bytes) }
        }
    }
}
