import Logging
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Handles the records of the scheduler.
extension WorkerLoop {
    func absorb(_ frame: ReceivedFrame) {
        var position = FrameHeader.bytes
        var attachmentsBefore = 0
        do {
            for _ in 0..<frame.header.records {
                let record = try frame.withBytes(of: 0) { (bytes) throws(WireError) in
                    var reader = ByteReader(bytes, at: position)
                    return try reader.record(attachmentsBefore: attachmentsBefore)
                }
                position = record.bodyStart + record.bodyCount
                attachmentsBefore += record.attachments
                simulation?.notes(.takes(record, frame))
                try absorb(record, of: frame)
            }
        } catch {
            simulation?.notes(.cannotRead(error, from: nil))
            logger.error("a frame of the scheduler cannot be read", metadata: ["why": "\(error)"])
        }
    }

    private func absorb(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        guard let type = RecordType.OfScheduler(rawValue: record.type.rawValue) else {
            throw WireError("a scheduler does not send \(record.type) to a worker")
        }
        switch type {
        case .assign: try assign(record, of: frame)
        case .directAttempt: try take(inquiry: record, of: frame)
        case .function: try define(record, of: frame)
        case .workerSetup: try addSetup(record, of: frame)
        case .retract, .stop:
            for attempt in try attempts(record, of: frame) {
                if dropWaiting(attempt) { link.giveBack(attempt) }
                guard let handle = core.find(attempt) else { continue }
                absorb(type == .stop ? .cancelRequested(handle) : .retractRequested(handle))
            }
        case .freeSlot:
            for attempt in try attempts(record, of: frame) {
                guard let handle = core.find(attempt) else { continue }
                values.releaseClaim(of: handle, now: now)
                absorb(.attemptBlocked(handle, onSteps: record.flags & Record.waitsForSteps != 0))
            }
        case .forgetSession:
            let session = SessionID(try read(record, of: frame).session)
            absorb(.sessionForgotten(session))
            dropAllWaiting(of: session)
            definitions.forget(session)
            values.forget(session)
        case .disown:
            let attempts = try attempts(record, of: frame)
            link.adopted(except: attempts)
            for attempt in attempts where !dropWaiting(attempt) {
                if let handle = core.find(attempt) { absorb(.attemptDisowned(handle)) }
            }
        case .recorded:
            let (frameNumber, _) = try read(record, of: frame)
            link.outgoing.noteRecorded(through: frameNumber)
        case .value: try values.hold(record, of: frame)
        case .serviceMessage: try takeServiceMessage(record, of: frame)
        case .store:
            let (message, attachments) = try frame.storeMessage(record)
            frame.dropAttachments(of: record)
            store.take(message, attachments, now: now)
        case .forgetValues: try values.forget(record, of: frame)
        case .forgetWorkerFunction:
            let (session, function) = try read(record, of: frame)
            definitions.forget(function, in: SessionID(session))
        case .drain:
            link.confirmDrain()
            if record.flags & Record.confirmsDrain != 0 { return }
            logger.info("draining on request", metadata: ["attempts": "\(core.attemptCount)"])
            drain(withTimeout: record.flags & Record.drainsWithoutTimeout == 0)
        }
    }

    private func takeServiceMessage(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let message = try frame.readBody(of: record) { (body, _) throws(WireError) in
            try ServiceMessage(decoding: &body)
        }
        switch message.service {
        case Checks.service: parts.checks.take(message.bytes, configuration, store, parts)
        case DebugMessage.service: try take(fromScheduler: try DebugMessage(decoding: message.bytes))
        case AccessNote.service, ExecutorRestarts.service:
            if message.service == ExecutorRestarts.service {
                environments.deployedAt = WallClock.sinceUnixEpoch
            }
            try executors.take(message, actors: core.actorCount, over: link.outgoing, parts: parts, now: now)
            { executor in
                absorb(.executorOutdated(executor))
                return core.isOutdated(executor)
            }
        case OrderlyEnd.actorService:
            let actor = TaskID(String(decoding: message.bytes, as: UTF8.self))
            let attempt = core.heldAttempts().last { $0.id.task == actor }?.id
            if let executor = attempt.flatMap({ core.executor(running: $0) }) {
                executors[executor]?.isHurried = true
            }
        default: parts.take(message)
        }
    }

    private func define(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let (session, number) = try read(record, of: frame)
        let row = definitions.row(of: number, in: SessionID(session)) { core.addFunction() }
        definitions.define(row, by: KeptRecord(record, of: frame))
    }

    private func addSetup(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let (id, number) = try read(record, of: frame)
        let function = definitions.row(of: number, in: SessionID(id)) { core.addFunction() }
        let session = definitions.session(SessionID(id))
        var kept = KeptRecord(record, of: frame)
        guard !definitions.repeats(kept, of: session) else { return }
        if definitions.bringsCode(function), let code = try CodeSetup.read(record, of: frame) {
            kept.environment = take(code, of: SessionID(id), row: session)
        }
        if let number = definitions.number(ofSwiftInitializer: function, calledWith: kept) {
            environments.takeSwiftInitializer(number, of: SessionID(id), row: session)
        }
        definitions.addSetup(kept, calling: function, to: session)
    }

    /// Reads the session at the start of a record, and the function if the body is long enough.
    private func read(
        _ record: Record, of frame: ReceivedFrame
    ) throws(WireError) -> (session: UInt64, function: UInt32) {
        try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(bytes.extracting(record.body))
            let session = try reader.uint64("session")
            return (session, reader.remaining >= 4 ? try reader.uint32("function") : 0)
        }
    }

    private func attempts(_ record: Record, of frame: ReceivedFrame) throws(WireError) -> [AttemptID] {
        try frame.readBody(of: record) { (body, _) throws(WireError) in try body.attempts() }
    }

    // MARK: Definitions that are no longer used

    /// Tells executors which definitions no attempt needs any more.
    func writeRemovals() {
        for gone in definitions.takeRemovals() {
            switch gone {
            case .forgetFunction(let session, let number, let executor):
                executors[executor]?.write(.forgetWorkerFunction) { body in
                    body.uint64(session.rawValue)
                    body.uint32(number)
                }
            case .forgetSession(let session, let executor):
                executors[executor]?.write(.forgetSession) { $0.uint64(session.rawValue) }
            case .functionGone(let row):
                values.forgetResults(of: row)
                absorb(.functionRemoved(row))
            case .sessionGone(let row): sessionGone(row)
            }
        }
    }
}
