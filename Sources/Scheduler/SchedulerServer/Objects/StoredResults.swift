// Turns large arguments and values into objects, keeps what is needed to compute a value again, and frees all
// of it with its task.

import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension SchedulerLoop {
    // MARK: What clients send

    /// Adds a large payload of a submission to the scheduler's store.
    mutating func storeSubmitted(
        _ value: StoredValue, for task: TaskHandle, replicas: Int, _ objects: ObjectTables
    ) -> StoredReference {
        hasObjects = true
        let reference = objects.store.add(value, as: ObjectID(task: tasks[task].id, number: 0), now: now)
        objects.add(
            reference, of: task, by: .scheduler, Protection(replicas: replicas, isRecomputable: false), now)
        return reference
    }

    func isObject(bytes: Int, of client: ClientPeer) -> Bool {
        bytes > objectBytesMin && objects != nil && !client.isLasting
    }

    /// Refuses a value that is put while the store cannot make room for it. Arguments need no such check: the
    /// credit of their client bounds them, and they go when their task has run.
    func checkRoom(forPut bytes: Int, of client: ClientPeer) throws(SubmitRefusal) {
        if client.isLasting { return try checkRoom(forLastingPut: bytes) }
        guard isObject(bytes: bytes, of: client), let store = objects?.store, store.isInTrouble,
            store.freeBytes < bytes
        else { return }
        throw SubmitRefusal(
            reason: .limitExceeded,
            message:
                "the object store of the scheduler has no room for \(sizeText(bytes)): "
                + store.report.trouble
        )
    }

    /// Keeps the value of a task that a client has put, as if a worker had returned it.
    mutating func keepPut(
        _ payload: PayloadView, _ record: Record, of frame: ReceivedFrame, for task: TaskHandle,
        replicas: Int, from client: ClientPeer
    ) {
        let bytes = Self.byteCount(payload, of: record, in: frame)
        if isObject(bytes: bytes, of: client), let objects {
            let value = frame.takeValue(payload, of: record)
            let reference = storeSubmitted(value, for: task, replicas: replicas, objects)
            return keepPut(reference, for: task, frame.header, objects)
        }
        let outcome = outcome(ofPut: task, frame.header) {
            $0.appendPayload(payload, of: frame, firstAttachment: record.firstAttachment)
        }
        guard isServedFromStore(put: bytes), let objects else { return keep(outcome, ofPut: task) }
        keep(setAside(outcome, ofPut: task, objects), ofPut: task)
        storePut(task, number: 0, objects)
    }

    mutating func keepPut(
        _ reference: StoredReference, for task: TaskHandle, _ header: FrameHeader, _ objects: ObjectTables
    ) {
        setValue(reference, of: task, objects)
        objects.unsettledPuts.append(task)
        keep(outcome(ofPut: task, header) { $0.writer.stored(reference) }, ofPut: task)
    }

    private mutating func keep(_ outcome: StoredRecord, ofPut task: TaskHandle) {
        releaseArguments(of: task)
        tasks.keep(outcome, for: task, waitedMicroseconds: 0)
    }

    func outcome(ofPut task: TaskHandle, _ header: FrameHeader, writeValue: (OutgoingLink) -> Void)
        -> StoredRecord
    {
        let link = OutgoingLink()
        link.beginRecord(.workerFinished)
        link.writer.outcomeHead(
            OutcomeHead(
                attempt: AttemptID(task: tasks[task].id, number: 0), status: .value, reason: .none, parts: 1,
                worker: .scheduler))
        link.writer.outcomePartHead(.value)
        writeValue(link)
        link.endRecord()
        return StoredRecord(link.lastRecord, header)
    }

    // MARK: What workers return

    /// Handles the end of an attempt whose value is in the store of its worker.
    mutating func finish(_ ended: EndedAttempt, stored reference: StoredReference, at worker: WorkerPeer) {
        guard let objects, !objects.directory.contains(reference.object.id) else { return }
        let task = ended.report.task
        guard isCurrent(task, ended.report.attempt, on: worker.handle) else {
            // A repeated outcome may be the recorded one, and its object is still needed then.
            if !worker.isReturning { send(.command(.free(reference.object.id)), to: worker.about.session) }
            commit(ended)
            return
        }
        hasObjects = true
        if worker.isReturning { worker.unannounced.insert(reference.object.id) }
        let original = objects[task].original
        let protection =
            original.map { objects[$0].protection }
            ?? Protection(replicas: replicas(of: task), isRecomputable: getsLineage(task))
        objects.add(reference, of: original ?? task, by: worker.about.session, protection, now)
        var ended = ended
        ended.stored = (reference, protection)
        let needsNoCopy = original != nil || protection == Protection(replicas: 1, isRecomputable: true)
        if needsNoCopy, !followsUncommitted(task, objects) {
            commit(stored: ended, objects)
        } else {
            objects.uncommitted.append((ended, reference.object.id))
        }
    }

    /// Handles the end of an attempt that has made no object.
    mutating func finish(_ ended: EndedAttempt) {
        if let objects = objectsInUse, followsUncommitted(ended.report.task, objects) {
            objects.uncommitted.append((ended, nil))
        } else {
            commit(ended)
        }
    }

    /// Whether the task got a value in a chain that is not committed yet. The core would drop its outcome,
    /// and run it again.
    private func followsUncommitted(_ task: TaskHandle, _ objects: ObjectTables) -> Bool {
        guard !objects.uncommitted.isEmpty, let predecessor = core.predecessor(of: task) else { return false }
        return objects.uncommitted.contains { $0.attempt.report.task == predecessor }
    }

    func replicas(of task: TaskHandle) -> Int {
        peers.client(tasks[task].client)?.options.usable(tasks[task].options).replicas ?? 1
    }

    /// In a durable session, the limits of the lineage were checked when the attempt was sent.
    private func getsLineage(_ task: TaskHandle) -> Bool {
        peers.client(tasks[task].client)?.isDurable == true
            ? core.isIdempotent(task) : core.canRecompute(task, submissionBytes: lineageBytes(of: task))
    }

    /// Keeps the submission and the function of a task that is about to end.
    func keepLineage(of task: TaskHandle, _ objects: ObjectTables) -> ValueStorage {
        let function = tasks[task].function
        objects[task].lineage = Lineage(
            submission: tasks[task].submission?.detached(), function: functions[function],
            functionName: functions.name(function))
        return .recomputable(submissionBytes: lineageBytes(of: task))
    }

    func lineageBytes(of task: TaskHandle) -> Int {
        let definition = functions[tasks[task].function].definition?.byteCount ?? 0
        return definition + (objects?[task].arguments?.object.bytes ?? Int(tasks[task].submissionBytes))
    }

    /// Whether an outcome need not wait for further copies of its value. It does not wait for stores whose
    /// disks take nothing, because only its own end may free room there. The copies are made later.
    func hasPossibleCopies(_ id: ObjectID, _ objects: ObjectTables) -> Bool {
        objects.directory.isProtected(id)
            || objects.directory.isDeclinedByAll(id, now: now) { store in
                guard store != .scheduler else { return objects.store.isInTrouble }
                return core.worker(store).flatMap { peers.worker($0) }?.store?.trouble.isEmpty == false
            }
    }

    /// Commits the values that have their copies now, and those of attempts that nobody waits for any more.
    mutating func commitProtected(_ objects: ObjectTables, orOf stopped: TaskHandle? = nil) {
        let waiting = objects.uncommitted
        objects.uncommitted = []
        for (var ended, id) in waiting {
            reviewLineage(of: &ended, objects)
            let report = ended.report
            if let id, !objects.directory.contains(id) {
                // The only copy is gone. If its worker is gone too, the attempt has ended with it.
                var lost = report
                (lost.status, lost.reason) = (.lost, .workerLost)
                objects.hasNews = true
                _ = core.finish(lost, now: now, into: &actions)
            } else if report.task == stopped
                || id.map({ hasPossibleCopies($0, objects) }) != false
                    && !followsUncommitted(report.task, objects)
            {
                objects.hasNews = true
                if id == nil { commit(ended) } else { commit(stored: ended, objects) }
            } else {
                objects.uncommitted.append((ended, id))
            }
        }
    }

    /// A lineage only counts once its value is committed, so others may have taken its room meanwhile.
    private func reviewLineage(of ended: inout EndedAttempt, _ objects: ObjectTables) {
        let task = ended.report.task
        guard let (reference, protection) = ended.stored, protection.isRecomputable,
            isCurrent(task, ended.report.attempt, on: ended.report.worker), objects[task].original == nil,
            !getsLineage(task)
        else { return }
        ended.stored = (reference, Protection(replicas: protection.replicas, isRecomputable: false))
        objects.absorb(.lineageDenied(reference.object.id), now)
    }

    private mutating func commit(stored ended: EndedAttempt, _ objects: ObjectTables) {
        guard let (reference, protection) = ended.stored else { return }
        let task = ended.report.task
        objects.hasNews = true
        guard isCurrent(task, ended.report.attempt, on: ended.report.worker) else {
            objects.remove(reference.object.id, now)
            commit(ended)
            return
        }
        let original = objects[task].original
        let storage = original == nil && protection.isRecomputable ? keepLineage(of: task, objects) : .stored
        guard commit(ended, storage: storage) else {
            objects[task].lineage = nil
            return objects.remove(reference.object.id, now)
        }
        objects[original ?? task].protection = protection
        setValue(reference, of: original ?? task, objects)
    }

    /// A recomputation has returned its value in its outcome, because that is small this time or comes from
    /// an engine. It replaces an object, so it has to be one.
    mutating func storeRecomputed(_ outcome: StoredRecord, of task: TaskHandle, _ objects: ObjectTables) {
        guard let original = objects[task].original, let (payload, first) = outcome.value(),
            payload.form != .stored
        else { return }
        let value = StoredValue(payload, of: outcome.frame, firstAttachment: first)
        // An earlier leader may have had an internal task with the same id.
        let number = UInt32(truncatingIfNeeded: leadership.previousEpoch.rawValue)
        let reference = objects.store.add(value, as: ObjectID(task: tasks[task].id, number: number), now: now)
        objects.add(reference, of: original, by: .scheduler, objects[original].protection, now)
        setValue(reference, of: original, objects)
    }

    mutating func setValue(_ reference: StoredReference, of task: TaskHandle, _ objects: ObjectTables) {
        objects[task].hasValue = true
        objects[task].value = reference
        objects[task].valueBytes = reference.object.bytes
        objects[task].recomputationFailure = nil
        for store in objects.directory.holders(of: reference.object.id) {
            if let worker = core.worker(store) { absorbValueEvent(.copied(task, to: worker)) }
        }
    }

    // MARK: Lineage

    /// Creates the entry of a recomputation. Its function gets a number that no client uses.
    mutating func recompute(_ task: TaskHandle, of original: TaskHandle) {
        guard let objects, let lineage = objects[original].lineage, core.isCurrent(task),
            let client = peers.client(tasks[original].client)
        else { return }
        var function = client.callable ?? FunctionKey(0)
        if lineage.submission == nil {
            function = conversion(of: client)
        } else if lineage.function.number != 0 {
            let last = objects.lastFunctionNumber
            objects.lastFunctionNumber =
                last + 1 == ConversionFunction.number ? Limits.reservedFunctionsStart : last + 1
            function = functions.insert(lineage.function.renumbered(last), name: lineage.functionName)
        }
        functions[function].tasks += 1
        client.options.retain(tasks[original].options)
        tasks.insert(
            TaskEntry(
                id: core.id(of: task), client: client.handle, submission: lineage.submission,
                submissionBytes: 0,
                function: function, options: tasks[original].options),
            at: task)
        objects[task].original = original
    }

    mutating func discardValue(of task: TaskHandle) {
        guard let objects else { return }
        objects.remove(objects[task].value.take()?.object.id, now)
    }

    /// Frees the arguments of a task that has ended, unless they are needed to run it again.
    func releaseStoredArguments(of task: TaskHandle, _ objects: ObjectTables) {
        guard let entry = objects.tasks[task.index], entry.lineage == nil else { return }
        if entry.isUploading { endUpload(of: task, objects) }
        objects.remove(objects[task].arguments.take()?.object.id, now)
    }

    mutating func forgetObjects(of task: TaskHandle, _ objects: ObjectTables) {
        if objects.tasks[task.index]?.isUploading == true { endUpload(of: task, objects) }
        guard let entry = objects.tasks.removeValue(forKey: task.index) else { return }
        if entry.isDeliveryOwed, let client = peers.client(tasks[task].client) {
            sendAbandoned(tasks[task].id, to: client)
        }
        if entry.putOutcome != nil { objects.lastingPutBytes -= entry.valueBytes }
        objects.remove(entry.arguments?.object.id, now)
        objects.remove(entry.value?.object.id, now)
        guard let original = entry.original, core.isCurrent(original), objects[original].value == nil,
            tasks[task].isMade || tasks[task].outcome.map({ $0.head().status != .value }) == true
        else { return }
        objects[original].recomputationFailure = String(
            firstCause(of: task).message.prefix(Self.failureCharactersMax))
    }

    /// The failure of a recomputation may quote that of another one, and so on.
    private static var failureCharactersMax: Int { 1_000 }

    /// Says that the value of a task is lost, and why it does not come back.
    func describeLoss(of task: TaskHandle) -> String {
        guard tasks.holds(task) else { return "a large value was lost with the stores that held it" }
        let name = FirstCause.name(tasks[task].id, function: displayName(of: tasks[task]))
        let why =
            objects?[task].recomputationFailure.map { "computing it again failed: \($0)" }
            ?? "it cannot be computed again: it was put, its task has idempotent=False, or its lineage was "
            + "too long or too large for the scheduler's --object-memory. Submit it again; the option "
            + "replicas keeps more copies"
        return "the value of \(name) was lost with the stores that held it, and \(why)"
    }
}

extension ReceivedFrame {
    /// Moves the only payload of a record out of the frame.
    func takeValue(_ payload: PayloadView, of record: Record) -> StoredValue {
        defer { dropAttachments(of: record) }
        return StoredValue(payload, of: self, firstAttachment: record.firstAttachment)
    }
}

extension FunctionEntry {
    /// The same function under another number, for a single task.
    fileprivate func renumbered(_ number: UInt32) -> FunctionEntry {
        var entry = FunctionEntry(
            client: client, number: number, kind: kind,
            definition: definition?.detached(withFunction: number),
            whenPickled: whenPickled, whenNeutral: whenNeutral)
        entry.isForgotten = true
        return entry
    }
}

extension StoredRecord {
    /// A record in a frame of its own.
    init(_ written: (bytes: [UInt8], attachments: [MessagePart]), _ header: FrameHeader) {
        let frame = ReceivedFrame(
            header: header, frame: Message(copying: written.bytes), attachments: written.attachments)
        let record = frame.withBytes(of: 0) { bytes in
            var reader = ByteReader(bytes)
            return try? reader.record(attachmentsBefore: 0)
        }
        guard let record else { preconditionFailure("a record that was written here cannot be read") }
        self.init(record, of: frame)
    }

    /// A copy that does not keep the other records of the frame in memory.
    /// - Parameter number: replaces that of the function, which is at `offset` in the body.
    func detached(withFunction number: UInt32? = nil, at offset: Int = 0) -> StoredRecord {
        var writer = ByteWriter()
        frame.withBytes(of: 0) { writer.raw($0.extracting(whole)) }
        if let number { writer.patch(number, at: Record.headerBytes + offset) }
        let own = (0..<Int(attachments)).map { frame.share(part: 1 + Int(firstAttachment) + $0) }
        return StoredRecord((writer.take(), own), frame.header)
    }
}
