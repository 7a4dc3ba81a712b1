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
                try absorb(record, of: frame)
            }
        } catch {
            logger.error("a frame of the scheduler cannot be read", metadata: ["why": "\(error)"])
        }
    }

    private func absorb(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        guard let type = RecordType.OfScheduler(record.type) else {
            throw WireError("a scheduler does not send \(record.type) to a worker")
        }
        switch type {
        case .assign: try assign(record, of: frame)
        case .function: try define(record, of: frame)
        case .workerSetup: try addSetup(record, of: frame)
        case .retract:
            for attempt in try attempts(record, of: frame) {
                if dropWaiting(attempt) { link.giveBack(attempt) }
                guard let handle = core.find(attempt) else { continue }
                absorb(.retractRequested(handle))
            }
        case .stop:
            for attempt in try attempts(record, of: frame) {
                if dropWaiting(attempt) { link.giveBack(attempt) }
                guard let handle = core.find(attempt) else { continue }
                absorb(.cancelRequested(handle))
            }
        case .freeSlot:
            for attempt in try attempts(record, of: frame) {
                guard let handle = core.find(attempt) else { continue }
                releaseClaim(of: handle)
                absorb(.attemptBlocked(handle))
            }
        case .forgetSession:
            let session = SessionID(try read(record, of: frame).session)
            absorb(.sessionForgotten(session))
            dropAllWaiting(of: session)
            definitions.forget(session)
            keptDefinitions.clearFailure(session)
            heldValues.forget(session)
        case .disown:
            let attempts = try attempts(record, of: frame)
            link.adopted(except: attempts)
            for attempt in attempts where !dropWaiting(attempt) {
                if let handle = core.find(attempt) { absorb(.attemptDisowned(handle)) }
            }
        case .recorded:
            let (frameNumber, _) = try read(record, of: frame)
            link.outgoing.noteRecorded(through: frameNumber)
        case .value: try hold(record, of: frame)
        case .serviceMessage: try takeServiceMessage(record, of: frame)
        case .store:
            let (message, attachments) = try frame.storeMessage(record)
            frame.dropAttachments(of: record)
            store.take(message, attachments, now: now)
        case .forgetValues:
            let tasks = try frame.withBytes(of: 0) { (bytes) throws(WireError) in
                var reader = ByteReader(bytes.extracting(record.body))
                return try reader.taskIDs()
            }
            for task in tasks { heldValues.forget(task) }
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
        if message.service == Checks.service {
            return parts.checks.take(message.bytes, configuration, store, parts)
        }
        if message.service == AccessNote.service {
            let note = try AccessNote(decoding: message)
            for executor in access.take(note, processes, answeringOver: link.outgoing) {
                absorb(.executorOutdated(executor))
            }
            return
        }
        if message.service == PackageEnvironments.service { return packages.isWatched = true }
        guard message.service == ExecutorRestarts.service else { return parts.take(message) }
        let answer = try restarts.take(message, processes, &core, now: now, into: &actions)
        link.outgoing.write(answer)
    }

    private func assign(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let assignment = try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(bytes.extracting(record.body))
            return try Assignment(decoding: &reader, flags: record.flags)
        }
        let attempt = assignment.attempt
        guard UInt64.bitWidth - assignment.devices.leadingZeroBitCount <= configuration.devices.count else {
            link.conclude(
                attempt, .lost, .unservable,
                "This worker has \(configuration.devices.count) gpus, and was told to use others.")
            return
        }
        if let words = keptDefinitions.whyBroken(attempt.task.session, assignment.kind) {
            link.conclude(attempt, .lost, .initializerFailed, words)
            return
        }
        if assignment.mode.isHost, let why = whyNoHost(of: assignment.kind) {
            return link.conclude(attempt, .lost, .unservable, why)
        }
        guard frame.missingBytes(of: record) == 0 else {
            return writeShortOfMemory(attempt, bytes: frame.missingBytes(of: record))
        }
        if let bytes = try missingBytes(ofValuesOf: assignment, record, of: frame) {
            return writeShortOfMemory(attempt, bytes: bytes)
        }
        guard let values = try referredValues(assignment, record, of: frame) else {
            link.conclude(
                attempt, .lost, .malformed,
                "Attempt \(attempt) refers to a value that worker \(configuration.name) does not hold, so it "
                    + "was not run; are scheduler and worker of one release?")
            return
        }
        let function = definitions.row(of: assignment.function, in: attempt.task.session) {
            core.addFunction()
        }
        let milliseconds = Int64(assignment.timeoutMilliseconds)
        var order = AttemptOrder(
            id: attempt, function: function, kind: assignment.kind,
            timeout: milliseconds == 0 ? nil : .milliseconds(milliseconds),
            grace: .milliseconds(Int64(assignment.graceMilliseconds)), rank: assignment.rank,
            devices: assignment.devices, isCounted: assignment.isCounted,
            predecessor: assignment.predecessor?.attempt)
        order.host = assignment.host
        if assignment.mode.isHost {
            order.hosting = HostOrder(
                concurrency: assignment.concurrency, isActor: assignment.mode == .actorHost)
        }
        let payload = AttemptPayload(frame: frame, record: record, function: function, values: values)
        if packages.isInUse, packages.holds(&order, payload, self) { return }
        if try !waitForStore(order, payload) { admit(order, payload) }
    }

    func admit(_ order: AttemptOrder, _ payload: consuming AttemptPayload) {
        // An attempt with the same id can only be one of an earlier scheduler, which will not be reported.
        guard let handle = core.admit(order) else {
            if let claim = payload.claim { store.release(claim, now: now) }
            return link.giveBack(order.id)
        }
        definitions.retain(payload.function)
        payload.handle = handle
        if Int(handle.index) < payloads.count {
            payloads[Int(handle.index)] = payload
        } else {
            payloads.append(payload)
        }
    }

    func writeShortOfMemory(_ attempt: AttemptID, bytes: Int) {
        link.conclude(
            attempt, .lost, .memoryLimit,
            "Worker \(configuration.name) has no memory for \(bytes) bytes of the arguments of attempt "
                + "\(attempt), so it was not run; give the worker more (ulimit -v, cgroup), or send less.")
    }

    private func define(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let (session, number) = try read(record, of: frame)
        let row = definitions.row(of: number, in: SessionID(session)) { core.addFunction() }
        definitions.define(row)
        keptDefinitions.keep(KeptRecord(record, of: frame), function: row)
    }

    private func addSetup(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let (id, number) = try read(record, of: frame)
        let function = definitions.row(of: number, in: SessionID(id)) { core.addFunction() }
        let session = definitions.session(SessionID(id))
        let setup = KeptRecord(record, of: frame)
        if keptDefinitions.wasExpected(setup, of: session) { return }
        definitions.addSetup(calling: function, session: session)
        keptDefinitions.keep(setup, setupOf: session)
        try packages.take(setup: record, of: frame, session: SessionID(id), self)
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
        definitions.takeRemovals(into: &removals)
        for gone in removals {
            switch gone {
            case .forgetFunction(let session, let number, let executor):
                guard let process = processes[executor.int], !process.isClosed else { break }
                let body = process.output.tail.beginRecord(.forgetWorkerFunction)
                process.output.tail.uint64(session.rawValue)
                process.output.tail.uint32(number)
                process.output.tail.endRecord(body)
            case .forgetSession(let session, let executor):
                guard let process = processes[executor.int], !process.isClosed else { break }
                let body = process.output.tail.beginRecord(.forgetSession)
                process.output.tail.uint64(session.rawValue)
                process.output.tail.endRecord(body)
            case .functionGone(let row):
                keptDefinitions.dropFunction(row)
                resultSizes.forget(row)
                absorb(.functionRemoved(row))
            case .sessionGone(let row):
                keptDefinitions.dropSession(row)
                packages.sessionGone(row, now: now)
            }
        }
        removals.removeAll(keepingCapacity: true)
    }
}
