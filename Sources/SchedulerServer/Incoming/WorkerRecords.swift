// Handles the records of workers. An outcome is stored as it arrived if the core commits it, and dropped
// otherwise.

import Logging
import SchedulerCore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension SchedulerLoop {
    mutating func take(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, from worker: WorkerPeer
    ) throws(WireError) {
        guard let type = RecordType.OfWorker(record.type) else {
            throw WireError("a worker does not send records of type \(record.type)")
        }
        switch type {
        case .workerFinished:
            let isHeld = record.flags & Record.valueIsHeld != 0
            let finished = try finish(record, bytes, of: frame, by: worker.handle, isHeld: isHeld)
            if !finished.isKnown, isHeld { forgetValue(of: finished.task, on: worker) }
        case .workerStarted:
            for attempt in try attempts(record, bytes) {
                guard let task = core.task(attempt.task) else { continue }
                absorb(.attemptStarted(task, attempt: attempt.number, by: worker.handle))
            }
        case .returned:
            for attempt in try attempts(record, bytes) {
                guard let task = core.task(attempt.task) else { continue }
                absorb(.attemptReturned(task, attempt: attempt.number, by: worker.handle))
            }
        case .report:
            try report(record, bytes, from: worker)
        }
    }

    private func attempts(_ record: Record, _ bytes: RawSpan) throws(WireError) -> [AttemptID] {
        var body = Self.body(record, bytes)
        let attempts = try body.attempts()
        try Self.expectEnd(body, record)
        return attempts
    }

    /// Handles the outcome of a task that the client ran inside the task that waited for it.
    mutating func finish(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, inside client: ClientPeer
    ) throws(WireError) {
        var body = Self.body(record, bytes)
        let session = try OutcomeHead(decoding: &body).attempt.task.session
        guard session == client.about.session else { throw WireError("the outcome of another client's task") }
        _ = try finish(record, bytes, of: frame, by: nil, isHeld: false)
    }

    /// - worker: nil if the client of the task ran it.
    /// - isHeld: whether the worker keeps the value, if there is one.
    /// - Returns: the task, and whether it is known.
    private mutating func finish(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, by worker: WorkerHandle?, isHeld: Bool
    ) throws(WireError) -> (task: TaskID, isKnown: Bool) {
        var body = Self.body(record, bytes)
        let head = try OutcomeHead(decoding: &body)
        if record.attachments > 0, frame.missingBytes(of: record) > 0 {
            return try fail(head, lacking: frame.missingBytes(of: record), frame.header, by: worker)
        }
        var attachments = 0
        var codec = Codec.raw
        var valueBytes = 0
        var hasOutput = false
        for _ in 0..<head.parts {
            let part = try body.outcomePart()
            let first = attachments
            attachments += part.payload.attachments
            guard attachments <= record.attachments else { break }
            switch part.kind {
            case .value:
                codec = part.payload.codec
                valueBytes = Self.byteCount(
                    part.payload, firstAttachment: record.firstAttachment + first, in: frame)
            case .standardOutput, .standardError, .log, .traceback: hasOutput = true
            case .exceptionSummary: break
            }
        }
        try Self.expectEnd(body, record, attachments: attachments)
        guard let task = core.task(head.attempt.task) else {
            counters.unknownOutcomes &+= 1
            return (head.attempt.task, false)
        }
        let report = AttemptReport(
            task: task, attempt: head.attempt.number,
            worker: worker ?? WorkerHandle(index: .max, generation: .max), status: head.status,
            reason: head.reason, codec: codec, isRetryable: isRetryable(head, record, of: frame, task),
            ranMicroseconds: head.ranMicroseconds, valueBytes: UInt32(clamping: valueBytes),
            isHeld: isHeld && head.status == .value,
            argumentBytes: tasks.holds(task) ? Int(tasks[task].submissionBytes) : 0)
        let submitted = core.submitted(task)
        let verdict =
            worker == nil
            ? core.finishInside(report, now: now, into: &actions)
            : core.finish(report, now: now, into: &actions)
        observer?.finished(head.attempt, head.status, verdict)
        switch verdict {
        case .committed:
            let ran = Interval.microseconds(Int64(head.ranMicroseconds))
            let waited = Interval(nanoseconds: (now - submitted).nanoseconds - ran.nanoseconds)
            releaseArguments(of: task)
            keepEndedName(of: tasks[task])
            (tasks[task].choice, tasks[task].estimatedMicroseconds) = core.placement(of: task)
            tasks.keep(
                StoredRecord(record, of: frame), for: task, waitedMicroseconds: waited.wireMicroseconds)
            if hasOutput { keepOutput(of: head.attempt.task, record, frame) }
            if head.status != .value { noteFailure(head, bytes) }
        case .dropped, .stale:
            break
        }
        return (head.attempt.task, true)
    }

    /// Replaces an outcome whose attachments were dropped by a failure. Its value would be wrong.
    private mutating func fail(
        _ received: OutcomeHead, lacking count: Int, _ header: FrameHeader, by worker: WorkerHandle?
    ) throws(WireError) -> (task: TaskID, isKnown: Bool) {
        let detail =
            "the scheduler has no memory or descriptor for \(count) bytes of its result; start it with more "
            + "(ulimit -v, ulimit -n), or return less"
        var head = OutcomeHead(
            attempt: received.attempt, status: .exception, reason: .limitExceeded, parts: 0,
            worker: received.worker)
        head.detailCount = detail.utf8.count
        var writer = ByteWriter()
        writer.frameHeader(header)
        let start = writer.beginRecord(.workerFinished)
        writer.outcomeHead(head)
        writer.text(detail)
        writer.endRecord(start)
        let frame = ReceivedFrame(header: header, frame: Message(copying: writer.bytes), attachments: [])
        return try frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
            var reader = ByteReader(bytes, at: FrameHeader.bytes)
            let record = try reader.record(attachmentsBefore: 0)
            return try finish(record, bytes, of: frame, by: worker, isHeld: false)
        }
    }

    private mutating func noteFailure(_ head: OutcomeHead, _ bytes: RawSpan) {
        guard watchers.areWatching else { return }
        let detail = String(decoding: bytes.copied(head.detail), as: UTF8.self)
        publish(.taskFailed(head.attempt.task, head.status, head.reason, detail: detail))
    }

    private mutating func keepOutput(of task: TaskID, _ record: Record, _ frame: ReceivedFrame) {
        var kept: [TaskOutputPart] = []
        StoredRecord(record, of: frame).forEachPart { part, bytes in
            switch part.kind {
            case .standardOutput, .standardError, .log, .traceback:
                kept.append(TaskOutputPart(kind: part.kind, codec: part.payload.codec, bytes: bytes()))
            case .value, .exceptionSummary:
                break
            }
        }
        outputs.keep(kept, of: task)
    }

    private mutating func report(
        _ record: Record, _ bytes: RawSpan, from worker: WorkerPeer
    ) throws(WireError) {
        var body = Self.body(record, bytes)
        let count = try body.uint32("number of fields")
        try body.skip(4, "zero")
        let fields = try body.fields(count: count)
        try Self.expectEnd(body, record)
        worker.reportedRunning = Int(clamping: fields["running"]?.unsigned ?? 0)
        worker.reportedQueued = Int(clamping: fields["queued"]?.unsigned ?? 0)
        worker.residentBytes = fields["rss"]?.unsigned ?? worker.residentBytes
        if fields["draining"]?.flag == true, !worker.isDraining {
            worker.isDraining = true
            absorb(.workerDraining(worker.handle))
            logger.info("worker draining", metadata: metadata(worker.about))
            publish(.workerDraining(worker.about.session))
        }
    }
}
