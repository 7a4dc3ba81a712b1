// The attempts of a `StoreWorker`, from the scheduler's record to their outcome.

import ObjectCore
import ObjectStore
import SessionTransport
import TaskModel
import Wire

extension StoreWorker {
    func take(_ received: LineRecord) throws {
        switch received.record.type {
        case .assign: try assign(received)
        case .store:
            let (message, attachments) = try received.frame.storeMessage(received.record)
            store?.willTake(message)
            store?.local.take(message, attachments, now: world.now)
        case .function:
            try received.read { body, _ in
                let session = SessionID(try body.uint64("session"))
                let definition = try FunctionDefinition(decoding: &body)
                functions[TaskID(session: session, sequence: UInt64(definition.function))] =
                    Int(definition.digest[0]) << 8 | Int(definition.digest[1])
            }
        case .forgetWorkerFunction:
            try received.read { body, _ in
                let session = SessionID(try body.uint64("session"))
                functions[TaskID(session: session, sequence: UInt64(try body.uint32("function")))] = nil
            }
        case .retract, .stop:
            for id in try received.read({ body, _ in try body.attempts() }) {
                guard let attempt = attempts.first(where: { $0.id == id }) else { continue }
                if attempt.state != .running {
                    giveBack(attempt)
                } else if received.record.type == .stop, world.random.happens(700) {
                    finish(attempt, .cancelled, .clientRequest)
                }
            }
        case .value:
            let sent = try received.read { body, _ in try SentValue(decoding: &body) }
            heldValues[sent.task] = received.value(sent.payload)
        case .forgetValues:
            for task in try received.read({ body, _ in try body.taskIDs() }) { heldValues[task] = nil }
        case .forgetSession:
            let session = SessionID(try received.read { body, _ in try body.uint64("session") })
            for attempt in attempts where attempt.id.task.session == session { remove(attempt) }
            functions = functions.filter { $0.key.session != session }
            heldValues = heldValues.filter { $0.key.session != session }
        case .disown: disown(try received.read { body, _ in try body.attempts() })
        case .recorded:
            let last = received.body.number(at: 0)
            unrecorded.removeAll { $0.frame <= last }
        case .drain:
            isDrainConfirmed = true
            drain()
        case let type: throw WireError("a worker gets a record of type \(type)")
        }
    }

    private func assign(_ received: LineRecord) throws {
        let attempt = try decode(received)
        let key = TaskID(session: attempt.id.task.session, sequence: UInt64(attempt.head.function))
        guard let function = functions[key] else { throw WireError("\(attempt.id) has no function") }
        (attempt.function, attempt.resultBytes) = (function, resultSizes[function] ?? 0)
        attempts.append(attempt)
        if isDraining { return giveBack(attempt) }
        let needsObjects = received.record.flags & Wire.Record.needsObjects != 0
        guard attempt.objects.isEmpty || (needsObjects && store != nil) else {
            throw WireError("\(attempt.id) refers to objects that its worker does not fetch")
        }
        guard let store, needsObjects || attempt.resultBytes > 0 else { return admit(attempt) }
        let objects = attempt.objects.map(\.object)
        let isFirst = attempts.count { $0.state == .waiting } == 1
        if attempt.resultBytes == 0, isFirst, let claim = store.local.joinClaim(for: objects) {
            attempt.claim = claim
            return admitWithObjects(attempt)
        }
        attempt.claim = store.local.claim(objects, resultBytes: attempt.resultBytes, now: world.now)
        if isFirst { tendStore() }
    }

    /// Its claim is ready.
    func admitWithObjects(_ attempt: Attempt) {
        for (position, object) in attempt.objects {
            attempt.payloads[position] = store?.local.value(object.id)
            store?.evictions.used(object.id)
        }
        admit(attempt)
    }

    private func decode(_ received: LineRecord) throws -> Attempt {
        try received.read { body, bytes in
            let flags = received.record.flags
            let attempt = Attempt(
                try Wire.Assignment(decoding: &body, flags: flags), flags: flags, over: line)
            var skipped = 0
            for position in 0...attempt.head.dependencies {
                let payload = try body.payload()
                var value: StoredValue?
                switch payload.form {
                case .nothing: break
                case .stored:
                    attempt.objects.append((position, try StoredReference(payload, in: bytes).object))
                case .inline, .attached: value = received.value(payload, skipped: skipped)
                case .reference:
                    var reader = ByteReader(bytes, at: payload.inlineStart)
                    value = heldValues[try ObjectReference(decoding: &reader).task]
                    if value == nil { throw WireError("\(attempt.id) refers to a value that is not held") }
                }
                attempt.payloads.append(value)
                skipped += payload.attachments
            }
            return attempt
        }
    }

    func admit(_ attempt: Attempt) {
        attempt.state = .queued
        guard let predecessor = attempt.head.predecessor else { return }
        if !attempts.contains(where: { $0.id == predecessor.attempt && $0.state != .waiting }) {
            giveBack(attempt)
        }
    }

    func giveBack(_ attempt: Attempt, flags: UInt8 = 0) {
        guard attempts.contains(where: { $0 === attempt }) else { return }
        world.note("worker \(line.session) returns \(attempt.id)")
        remove(attempt)
        write(.returned, attempt.id, flags: flags)
        for follower in followers(of: attempt) { giveBack(follower) }
    }

    func remove(_ attempt: Attempt) {
        attempts.removeAll { $0 === attempt }
        for (_, object) in attempt.objects { store?.evictions.wanted(object.id) }
        guard let claim = attempt.claim, let store else { return }
        world.expect(
            attempt.state == .waiting || store.local.isGranted(claim), "an attempt has lost its claim",
            attempt.id.task)
        store.local.release(claim, now: world.now)
    }

    func followers(of predecessor: Attempt) -> [Attempt] {
        attempts.filter { $0.head.predecessor?.attempt == predecessor.id && $0.state == .queued }
    }

    func write(_ type: RecordType, _ attempt: AttemptID, flags: UInt8 = 0) {
        line.write(type, flags: flags) { link in
            link.writer.uint32(1)
            link.writer.uint32(0)
            link.writer.attempt(attempt)
        }
    }

    // MARK: Running

    func startAttempts() {
        while attempts.count(where: { $0.state == .running }) < slots,
            let attempt = attempts.first(where: { $0.state == .queued && !$0.awaitsPredecessor })
        {
            start(attempt)
        }
    }

    private func start(_ attempt: Attempt) {
        attempt.state = .running
        guard let task = world.auditor.starts(attempt, on: self) else { return }
        let time =
            world.setting.isBroadcast ? .seconds(1) : world.random.interval(.zero, world.setting.runTimeMax)
        if time > .milliseconds(1) { write(.workerStarted, attempt.id) }
        world.plan(after: time) { [self] in
            perform { [self] in if attempts.contains(where: { $0 === attempt }) { end(attempt, task, time) } }
        }
    }

    private func end(_ attempt: Attempt, _ task: ObjectTask, _ time: Interval) {
        let isFirst = attempt.id.task == task.id
        let isConversion = attempt.head.function == .max
        let bytes = isFirst || isConversion ? task.resultBytes : task.laterResultBytes
        let store = attempt.needsWholeValue ? nil : store
        let isObject = store != nil && bytes > world.setting.objectBytesMin
        let raises = !isConversion && (isFirst ? task.raises : task.raisesLater)
        if raises || bytes > store?.local.settings.memoryMax ?? .max {
            task.hasRaised = true
            if !isFirst { world.count(.recomputationFailed) }
            if raises { return finish(attempt, .exception, .none) }
            world.auditor.note(.oversized(task, bytes: bytes), of: attempt.id, on: self)
            return finish(attempt, .exception, .limitExceeded, OutcomeHead.summary(resultBytes: bytes))
        }
        let expected = max(isObject ? bytes : 0, (resultSizes[attempt.function] ?? 0) / 8 * 7)
        resultSizes[attempt.function] = expected > world.setting.objectBytesMin ? expected : 0
        let value = Contents.value(task.label, count: bytes, attempt.head.resultCodec, &world.random)
        report(value, of: attempt, isObject: isObject, time)
        remove(attempt)
        for follower in followers(of: attempt) {
            guard let position = follower.head.predecessor?.dependency else { continue }
            (follower.payloads[1 + position], follower.awaitsPredecessor) = (value, false)
            world.count(.followed)
            start(follower)
        }
        guard isObject, let store, attempts.count * bytes > store.local.freeBytes else { return }
        for other in attempts where other.function == attempt.function && other.resultBytes < bytes / 2 {
            if other.state == .queued { giveBack(other) }
        }
    }

    private func report(_ value: StoredValue, of attempt: Attempt, isObject: Bool, _ time: Interval) {
        world.note("worker \(line.session) finishes \(attempt.id) with \(value.byteCount) bytes")
        let fits = !isObject && value.byteCount >= Limits.heldValueBytesMin && world.random.happens(700)
        let isHeld = fits && !awaitsAdoption
        if isHeld { heldValues[attempt.id.task] = value }
        lastObjectNumber += 1
        let id = ObjectID(task: attempt.id.task, number: lastObjectNumber)
        world.auditor.note(isObject ? .object(id) : .whole(bytes: value.byteCount), of: attempt.id, on: self)
        line.write(.workerFinished, flags: isHeld ? Wire.Record.valueIsHeld : 0) { link in
            var head = OutcomeHead(
                attempt: attempt.id, status: .value, reason: .none, parts: 1, worker: line.session)
            head.ranMicroseconds = time.wireMicroseconds
            link.writer.outcomeHead(head)
            link.writer.outcomePartHead(.value)
            guard isObject, let store else { return link.appendPayload(value) }
            world.auditor.made(SizedObject(id, bytes: value.byteCount), over: line)
            store.evictions.stored(id, isKept: true)
            link.writer.stored(store.local.add(value, as: id, now: world.now))
        }
        keepOutcome(of: attempt.id, object: isObject ? id : nil)
    }

    private func finish(
        _ attempt: Attempt, _ status: OutcomeStatus, _ reason: OutcomeReason, _ summary: [UInt8]? = nil
    ) {
        world.note("worker \(line.session) finishes \(attempt.id): \(status)")
        line.write(.workerFinished) { link in
            link.writer.outcomeHead(
                OutcomeHead(
                    attempt: attempt.id, status: status, reason: reason, parts: summary == nil ? 0 : 1,
                    worker: line.session))
            guard let summary else { return }
            link.writer.outcomePartHead(.exceptionSummary)
            link.writer.inlinePayload(.neutral, summary)
        }
        keepOutcome(of: attempt.id)
        remove(attempt)
        for follower in followers(of: attempt) { giveBack(follower) }
    }
}
