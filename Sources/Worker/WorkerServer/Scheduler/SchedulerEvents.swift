import Logging
import ObjectStore
import Posix
import SessionTransport
import TaskModel
import Wire
import WorkerCore

/// Handles events and records from the scheduler.
extension WorkerLoop {
    func takeSchedulerEvents() {
        guard let connector else { return }
        while let event = connector.next(now: now) {
            switch event {
            case .welcomed(let welcome, let resumed):
                logger.info(
                    "joined", metadata: ["session": "\(connector.session)", "resumed": "\(resumed)"])
                isWelcome = true
                storesValues = welcome.fields["objects"]?.flag == true
                noteDurability(of: welcome)
                store.schedulerAddress = connector.address
                store.reportAgain()
                selfWatch.output.startOver()
                giveUpAt = .distantFuture
                reportRunning()
                reportAt = now
                joined()
            case .received(let frame):
                absorb(frame)
            case .interrupted:
                logger.warning("the connection to the scheduler is gone; what runs goes on")
                isWelcome = false
                planToGiveUp()
            case .unblocked:
                break
            case .refused(let refusal):
                refused(refusal)
            case .closed:
                // If this worker is stopping too, it needs no new session, and idle hosts end by themselves.
                takeCommands()
                if case .ended = stage { return }
                logger.info("the scheduler has closed the session")
                if canReturn { returnWithWork() } else { beginAnew(after: Limits.reconnectDelayMax) }
            }
        }
    }

    /// Logs why there is no connection (a wrong key, no scheduler), whenever the reason changes.
    func noteTrouble() {
        guard let connector, connector.trouble != loggedTrouble else { return }
        // The search for a leader changes the reason many times a second.
        if connector.link.retainsFrames, connector.trouble != nil, now < troubleLogAt { return }
        loggedTrouble = connector.trouble
        guard let why = loggedTrouble else { return }
        troubleLogAt = now + Limits.admissionLogInterval
        logger.warning("no connection to the scheduler; retrying", metadata: ["why": "\(why)"])
    }

    private func refused(_ refusal: Refusal) {
        switch RefusalCode(rawValue: refusal.code) {
        case .session, .epoch, .standby:
            if canReturn { return returnWithWork() }
            logger.warning("the scheduler does not know this worker any more; joining anew")
            beginAnew(after: .zero)
        case .malformed, .hello:
            logger.error("refused by the scheduler; joining anew", metadata: ["why": "\(refusal)"])
            beginAnew(after: Limits.reconnectDelayMax)
        case .version, .role, .python, .cloudpickle, .limit, .unauthorised, .field, nil:
            failure = WorkerError(
                "The scheduler at \(configuration.scheduler) refuses this worker: \(refusal)")
        }
    }

    /// Begins a new session. The attempts of the old one are dropped, because the scheduler has assigned
    /// them to other workers.
    private func beginAnew(after delay: Interval) {
        giveUpAt = .distantFuture
        (awaitsAdoption, disowned) = (false, [])
        if let link = connector?.link {
            link.retainsFrames = false
            _ = link.takeUnrecorded()
        }
        let before = actions.count
        core.absorb(.expelled, now: now, into: &actions)
        for case .kill(let executor, _) in actions[before...] {
            processes[executor.int]?.killed = "the scheduler had given up this worker and what it ran"
        }
        endSession()
        store.expel(now: now)
        storesValues = false
        definitions.forgetAll()
        keptDefinitions.clearAllFailures()
        restartAt = now + delay
        if case .leaving = stage { stage = .ended }
    }

    /// Drops the held values, which no other session knows, and the attempts that wait for the store.
    /// - Returns: these attempts.
    @discardableResult func endSession(keeping kept: Set<AttemptID> = []) -> [AttemptID] {
        isWelcome = false
        isDrainConfirmed = false
        reportAt = .distantFuture
        heldValues.removeAll()
        parts.endSession()
        packages.isWatched = false
        return dropAllWaiting(keeping: kept)
    }

    func planToGiveUp() {
        guard var time = configuration.giveUpAfter else { return }
        if configuration.waitsOutOutages, let connector { time = max(time, connector.outageMax) }
        giveUpAt = min(giveUpAt, now + time)
    }

    /// Stops all attempts after the scheduler was unreachable for too long, because nobody needs them any
    /// more. If it comes back, the worker must begin a new session: the old one included these attempts.
    func giveUpWhenDue() {
        guard now >= giveUpAt else { return }
        giveUpAt = .distantFuture
        logger.warning(
            "the scheduler has been unreachable for too long; running tasks are stopped",
            metadata: ["attempts": "\(core.attemptCount)"])
        beginAnew(after: .zero)
    }

    func restartWhenDue() {
        guard now >= restartAt, let connector else { return }
        restartAt = .distantFuture
        connector.restart(session: SessionID(randomUInt64()), fields: helloFields(), now: now)
    }

    // MARK: Records

    private func absorb(_ frame: ReceivedFrame) {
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
                if dropWaiting(attempt) { writeAttempt(.returned, attempt) }
                guard let handle = core.find(attempt) else { continue }
                core.absorb(.retractRequested(handle), now: now, into: &actions)
            }
        case .stop:
            for attempt in try attempts(record, of: frame) {
                if dropWaiting(attempt) { writeAttempt(.returned, attempt) }
                guard let handle = core.find(attempt) else { continue }
                core.absorb(.cancelRequested(handle), now: now, into: &actions)
            }
        case .freeSlot:
            for attempt in try attempts(record, of: frame) {
                guard let handle = core.find(attempt) else { continue }
                releaseClaim(of: handle)
                core.absorb(.attemptBlocked(handle), now: now, into: &actions)
            }
        case .forgetSession:
            let session = SessionID(try read(record, of: frame).session)
            core.absorb(.sessionForgotten(session), now: now, into: &actions)
            dropAllWaiting(of: session)
            definitions.forget(session)
            keptDefinitions.clearFailure(session)
            heldValues.forget(session)
        case .disown: disown(try attempts(record, of: frame))
        case .recorded:
            let (frameNumber, _) = try read(record, of: frame)
            connector?.link.noteRecorded(through: frameNumber)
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
            isDrainConfirmed = true
            if record.flags & Record.confirmsDrain != 0 { return }
            logger.info("draining on request", metadata: ["attempts": "\(core.attemptCount)"])
            drain(withTimeout: record.flags & Record.drainsWithoutTimeout == 0)
        }
    }

    private func takeServiceMessage(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let message = try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var body = ByteReader(body: record, of: bytes)
            return try ServiceMessage(decoding: &body)
        }
        if message.service == Checks.service {
            return parts.checks.take(message.bytes, configuration, store, parts)
        }
        if message.service == AccessNote.service {
            let note = try AccessNote(decoding: message)
            for executor in access.take(note, processes, answeringOver: connector?.link) {
                core.absorb(.executorOutdated(executor), now: now, into: &actions)
            }
            return
        }
        if message.service == PackageEnvironments.service { return packages.isWatched = true }
        guard message.service == ExecutorRestarts.service else { return parts.take(message) }
        let answer = try restarts.take(message, processes, &core, now: now, into: &actions)
        connector?.link.write(answer)
    }

    private func assign(_ record: Record, of frame: ReceivedFrame) throws(WireError) {
        let assignment = try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(bytes.extracting(record.body))
            return try Assignment(decoding: &reader, flags: record.flags)
        }
        let attempt = assignment.attempt
        guard UInt64.bitWidth - assignment.devices.leadingZeroBitCount <= configuration.devices.count else {
            writeOutcome(
                attempt, .lost, .unservable,
                "This worker has \(configuration.devices.count) gpus, and was told to use others.", parts: [])
            return
        }
        if let words = keptDefinitions.whyBroken(attempt.task.session, assignment.kind) {
            writeOutcome(attempt, .lost, .initializerFailed, words, parts: [])
            return
        }
        if assignment.mode.isHost, let why = whyNoHost(of: assignment.kind) {
            return writeOutcome(attempt, .lost, .unservable, why, parts: [])
        }
        guard frame.missingBytes(of: record) == 0 else {
            return writeShortOfMemory(attempt, bytes: frame.missingBytes(of: record))
        }
        if let bytes = try missingBytes(ofValuesOf: assignment, record, of: frame) {
            return writeShortOfMemory(attempt, bytes: bytes)
        }
        guard let values = try referredValues(assignment, record, of: frame) else {
            writeOutcome(
                attempt, .lost, .malformed,
                "Attempt \(attempt) refers to a value that worker \(configuration.name) does not hold, so it "
                    + "was not run; are scheduler and worker of one release?", parts: [])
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
            return writeAttempt(.returned, order.id)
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
        writeOutcome(
            attempt, .lost, .memoryLimit,
            "Worker \(configuration.name) has no memory for \(bytes) bytes of the arguments of attempt "
                + "\(attempt), so it was not run; give the worker more (ulimit -v, cgroup), or send less.",
            parts: [])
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
        try frame.withBytes(of: 0) { (bytes) throws(WireError) in
            var reader = ByteReader(bytes.extracting(record.body))
            return try reader.attempts()
        }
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
                core.absorb(.functionRemoved(row), now: now, into: &actions)
            case .sessionGone(let row):
                keptDefinitions.dropSession(row)
                packages.sessionGone(row, now: now)
            }
        }
        removals.removeAll(keepingCapacity: true)
    }
}
