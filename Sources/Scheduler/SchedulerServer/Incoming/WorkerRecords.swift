// Handles the records of workers. An outcome is stored as it arrived if the core commits it, and dropped
// otherwise.

import Logging
import ObjectCore
import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// What a worker, or a client that ran a task itself, has reported about the end of an attempt.
struct EndedAttempt {
    let report: AttemptReport
    let head: OutcomeHead
    let outcome: StoredRecord
    let hasOutput: Bool
    let isInside: Bool
    /// Set if the value is an object.
    var stored: (reference: StoredReference, protection: Protection)?
}

extension SchedulerLoop {
    mutating func take(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, from worker: WorkerPeer
    ) throws(WireError) {
        guard let type = RecordType.OfWorker(record.type) else {
            throw WireError("a worker does not send records of type \(record.type)")
        }
        switch type {
        case .workerFinished:
            if worker.isReturning { try adopt(outcome: record, bytes, of: worker) }
            let isHeld = record.flags & Record.valueIsHeld != 0
            let finished = try finish(record, bytes, of: frame, by: worker.handle, isHeld: isHeld)
            if !finished.isKnown, isHeld { forgetValue(of: finished.task, on: worker) }
        case .workerStarted:
            for attempt in try attempts(record, bytes) {
                guard let task = core.task(attempt.task) else { continue }
                absorb(.attemptStarted(task, attempt: attempt.number, by: worker.handle))
                feed?.started(task, attempt, on: worker.about.session, at: now)
                if hosting.isInUse { services.attemptStarted(attempt) }
            }
        case .returned:
            for attempt in try attempts(record, bytes) {
                guard let task = core.task(attempt.task) else { continue }
                if record.flags & Record.lacksRoom != 0 {
                    absorb(.value(.roomLacked(task, attempt: attempt.number, at: worker.handle)))
                    continue
                }
                absorb(.attemptReturned(task, attempt: attempt.number, by: worker.handle))
            }
        case .holding: try take(holding: record, of: frame, from: worker)
        case .report:
            try report(record, bytes, from: worker)
        case .store:
            try takeStoreRecord(record, of: frame, from: worker)
        case .serviceMessage:
            var body = Self.body(record, bytes)
            let message = try ServiceMessage(decoding: &body)
            if message.service == AccessNote.service {
                return TaskAccess.take(try AccessNote(decoding: message), from: worker, in: &self)
            }
            services.take(message, from: worker.about.session)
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
    /// - Returns: the task, and whether its value is of use.
    private mutating func finish(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, by worker: WorkerHandle?, isHeld: Bool
    ) throws(WireError) -> (task: TaskID, isKnown: Bool) {
        var body = Self.body(record, bytes)
        let head = try OutcomeHead(decoding: &body)
        if record.attachments > 0, frame.missingBytes(of: record) > 0 {
            let detail = Self.lackOfMemory(frame.missingBytes(of: record), of: "its result")
            return try fail(head, detail, frame.header, by: worker)
        }
        var attachments = 0
        var codec = Codec.raw
        var valueBytes = 0
        var hasOutput = false
        var stored: StoredReference?
        for _ in 0..<head.parts {
            let part = try body.outcomePart()
            let first = attachments
            attachments += part.payload.attachments
            guard attachments <= record.attachments else { break }
            switch part.kind {
            case .value where part.payload.form == .stored:
                stored = try StoredReference(part.payload, in: bytes)
                (codec, valueBytes) = (part.payload.codec, stored?.object.bytes ?? 0)
            case .value:
                codec = part.payload.codec
                valueBytes = Self.byteCount(
                    part.payload, firstAttachment: record.firstAttachment + first, in: frame)
            case .standardOutput, .standardError, .log, .traceback: hasOutput = true
            case .exceptionSummary: break
            }
        }
        try Self.expectEnd(body, record, attachments: attachments)
        let holder = try stored.map { (object) throws(WireError) in try self.holder(of: object, head, worker)
        }
        guard let task = core.task(head.attempt.task) else {
            if let stored, let holder { send(.command(.free(stored.object.id)), to: holder.about.session) }
            counters.unknownOutcomes &+= 1
            return (head.attempt.task, false)
        }
        if stored == nil, head.status == .value, let why = lackOfRoom(forResult: valueBytes, of: task) {
            frame.dropAttachments(of: record)
            // Its worker has to drop the value, as for an unknown task.
            return (try fail(head, why, frame.header, by: worker).task, false)
        }
        let report = AttemptReport(
            task: task, attempt: head.attempt.number,
            worker: worker ?? WorkerHandle(index: .max, generation: .max), status: head.status,
            reason: head.reason, codec: codec, isRetryable: isRetryable(head, record, of: frame, task),
            ranMicroseconds: head.ranMicroseconds, valueBytes: UInt32(clamping: valueBytes),
            isHeld: isHeld && head.status == .value,
            argumentBytes: tasks.holds(task) ? Int(tasks[task].submissionBytes) : 0)
        let ended = EndedAttempt(
            report: report, head: head, outcome: StoredRecord(record, of: frame), hasOutput: hasOutput,
            isInside: worker == nil)
        if let stored, let holder { finish(ended, stored: stored, at: holder) } else { finish(ended) }
        return (head.attempt.task, true)
    }

    /// The worker that has reported a stored value. Throws if it cannot have one.
    private func holder(
        of stored: StoredReference, _ head: OutcomeHead, _ worker: WorkerHandle?
    ) throws(WireError) -> WorkerPeer {
        guard let peer = worker.flatMap({ peers.worker($0) }), peer.store != nil, head.status == .value,
            stored.object.id.task == head.attempt.task, stored.object.id.number > 0,
            head.attempt.number > 0, stored.object.bytes >= Limits.heldValueBytesMin
        else { throw WireError("an outcome refers to an object that its attempt has not made") }
        return peer
    }

    /// Keeps the outcome if the core commits it. Returns whether it does.
    @discardableResult mutating func commit(_ ended: EndedAttempt, storage: ValueStorage = .outcome) -> Bool {
        let (head, task) = (ended.head, ended.report.task)
        if head.reason == .limitExceeded, !ended.isInside, repeatAtLargerStore(ended) { return false }
        let submitted = core.isCurrent(task) ? core.submitted(task) : now
        let mayLack = ended.hasOutput || head.reason == .initializerFailed
        let verdict =
            if mayLack, let requirement = requirement(avoidingWorkerOf: ended) {
                core.move(ended.report, to: requirement, now: now, into: &actions)
            } else if ended.isInside {
                core.finishInside(ended.report, now: now, into: &actions)
            } else {
                core.finish(ended.report, storage: storage, now: now, into: &actions)
            }
        observer?.finished(head.attempt, head.status, verdict)
        if verdict != .stale {
            if let worker = peers.worker(ended.report.worker) { worker.lastAttemptEnd = now }
            if ended.hasOutput { keepOutput(of: head.attempt, ended.outcome, isLast: verdict == .committed) }
            feed?.finished(ended, isLast: verdict == .committed, submitted: submitted, at: now)
        }
        guard verdict == .committed else { return false }
        let ran = Interval.microseconds(Int64(head.ranMicroseconds))
        let waited = Interval(nanoseconds: (now - submitted).nanoseconds - ran.nanoseconds)
        releaseArguments(of: task)
        keepEndedName(of: tasks[task])
        (tasks[task].choice, tasks[task].estimatedMicroseconds) = core.placement(of: task)
        tasks.keep(ended.outcome, for: task, waitedMicroseconds: waited.wireMicroseconds)
        if ended.report.valueBytes > objectBytesMin, ended.stored == nil {
            noteRecordedValue(of: ended.report)
        }
        if head.status != .value { noteFailure(head, ended.outcome) }
        if head.status == .value, let objects = objectsInUse {
            storeRecomputed(ended.outcome, of: task, objects)
        }
        return true
    }

    /// Replaces an outcome whose attachments were dropped by a failure. Its value would be wrong.
    private mutating func fail(
        _ received: OutcomeHead, _ detail: String, _ header: FrameHeader, by worker: WorkerHandle?
    ) throws(WireError) -> (task: TaskID, isKnown: Bool) {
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

    private mutating func noteFailure(_ head: OutcomeHead, _ outcome: StoredRecord) {
        guard watchers.areWatching else { return }
        publish(.taskFailed(head.attempt.task, head.status, head.reason, detail: outcome.detail()))
    }

    private mutating func keepOutput(of attempt: AttemptID, _ outcome: StoredRecord, isLast: Bool) {
        var kept: [TaskOutputPart] = []
        outcome.forEachPart { part, bytes in
            switch part.kind {
            case .standardOutput, .standardError, .log, .traceback:
                kept.append(TaskOutputPart(kind: part.kind, codec: part.payload.codec, bytes: bytes()))
            case .value, .exceptionSummary:
                break
            }
        }
        if isLast { outputs.keep(kept, of: attempt.task) }
        guard !isLast || watch.output[attempt.task] != nil else { return }
        for part in kept { watch.output.add(OutputPiece(attempt, part.kind, part: part.bytes)) }
    }

    private mutating func report(
        _ record: Record, _ bytes: RawSpan, from worker: WorkerPeer
    ) throws(WireError) {
        var body = Self.body(record, bytes)
        let count = try body.uint32("number of fields")
        try body.skip(4, "zero")
        let fields = try body.fields(count: count)
        try Self.expectEnd(body, record)
        if case .bytes(let report)? = fields["metrics"]?.value { return configuration.takeMetrics(report) }
        if let piece = OutputPiece(fields) {
            let task = core.task(piece.attempt.task).flatMap { core.snapshot(of: $0) }
            if task?.attempt == piece.attempt.number, task?.worker == worker.handle {
                watch.output.add(piece)
            }
            return
        }
        try WorkerWatch.take(report: fields, of: worker, in: &self)
        worker.reportedRunning = Int(clamping: fields["running"]?.unsigned ?? 0)
        worker.reportedQueued = Int(clamping: fields["queued"]?.unsigned ?? 0)
        worker.residentBytes = fields["rss"]?.unsigned ?? worker.residentBytes
        if fields["draining"]?.flag == true, !worker.isDraining {
            worker.isDraining = true
            absorb(.workerDraining(worker.handle))
            sendDrain(to: worker, flags: Record.confirmsDrain)
            logger.info("worker draining", metadata: metadata(worker.about))
            publish(.workerDraining(worker.about.session))
        }
    }
}
