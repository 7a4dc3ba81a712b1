// Handles the records of clients. Definitions are stored with the session, and a submission becomes a task.

import ObjectStore
import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

extension SchedulerLoop {
    mutating func take(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, from client: ClientPeer
    ) throws(WireError) {
        guard let type = RecordType.OfClient(record.type) else {
            throw WireError("a client does not send records of type \(record.type)")
        }
        var body = Self.body(record, bytes)
        switch type {
        case .defineFunction, .forgetFunction, .defineOptions, .forgetOptions, .setup:
            try takeDefinition(record, bytes, of: frame, from: client)
        case .submit:
            let submission = try Submission(decoding: &body, flags: record.flags)
            try Self.expectEnd(body, record, attachments: submission.arguments.attachments)
            client.lastSubmission = max(client.lastSubmission, submission.sequence)
            if client.hasReturned { noteLoss(before: submission.sequence, of: client) }
            if let access = client.access, access.isSuspended(in: self) {
                return try deny(submission.sequence, flags: record.flags, of: client)
            }
            guard record.flags & Submission.isAttached == 0 else {
                return try submitAttached(submission, StoredRecord(record, of: frame), from: client)
            }
            try submit(submission, record, bytes, of: frame, from: client)
        case .cancel:
            let sequence = try body.uint64("sequence")
            try Self.expectEnd(body, record)
            if let task = core.task(client.handle, sequence: sequence) {
                absorb(.cancelRequested(original(of: task) ?? task, alsoRunning: record.flags & 1 != 0))
            }
        case .release:
            try release(&body, of: client)
        case .want:
            let sequence = try body.uint64("sequence")
            try Self.expectEnd(body, record)
            want(sequence, by: client)
        case .expect:
            let sequence = try body.uint64("sequence")
            try Self.expectEnd(body, record)
            sendExpected(sequence, to: client)
        case .skip:
            let sequence = try body.uint64("sequence")
            try Self.expectEnd(body, record)
            if client.hasReturned { noteLoss(before: sequence, of: client) }
            _ = try useUp(sequence, of: client)
        case .memory:
            let request = try body.uint64("request")
            try Self.expectEnd(body, record)
            reportMemory(request, to: client)
        case .batches: answer(try BatchRequest(decoding: &body), of: client)
        case .call:
            let call = try ServiceCall(decoding: &body, flags: record.flags)
            try Self.expectEnd(body, record)
            try take(call, from: client)
        case .demand:
            let demand = try ServiceDemand(decoding: &body)
            try Self.expectEnd(body, record)
            services.take(demand, from: client.about.session)
        case .transfer: try takeTransfer(record, &body, of: frame, from: client)
        case .blocked:
            let attempts = try body.attempts()
            let awaited = record.flags & Record.namesAwaited == 0 ? nil : try body.uint64("awaited task")
            try Self.expectEnd(body, record)
            for attempt in attempts { wait(attempt, for: awaited, flags: record.flags, of: client) }
        case .workerFinished:
            try finish(record, bytes, of: frame, inside: client)
        }
    }

    private mutating func deny(_ sequence: UInt64, flags: UInt8, of client: ClientPeer) throws(WireError) {
        let refusal = SubmitRefusal(reason: .sessionClosed, message: TaskAccess.endedText)
        try refuse(sequence, refusal, named: "", of: client)
        if flags & Submission.isUploaded != 0 { client.link.write(.ended(sequence)) }
    }

    private mutating func release(_ body: inout ByteReader, of client: ClientPeer) throws(WireError) {
        let ranges = Int(try body.uint32("number of ranges"))
        try body.skip(4, "zero")
        guard body.remaining == ranges * 16 else {
            throw WireError("\(ranges) ranges in \(body.remaining) bytes")
        }
        for _ in 0..<ranges {
            let (first, count) = (try body.uint64("first"), try body.uint64("count"))
            if client.batch == nil {
                absorb(.released(client.handle, first: first, count: count))
            } else {
                release(first: first, count: count, inBatchOf: client)
            }
        }
        if hasObjects, !client.deliveries.active.isEmpty { reviewDeliveries() }
    }

    private mutating func wait(
        _ attempt: AttemptID, for awaited: UInt64?, flags: UInt8, of client: ClientPeer
    ) {
        guard let task = core.task(attempt.task) else { return }
        if hosting.isInUse { noteInLine(task, attempt, waits: flags & Record.goesOn == 0, through: client) }
        guard flags & Record.goesOn == 0 else {
            return absorb(.taskResumed(task, attempt: attempt.number))
        }
        // Only executors run the initializers of a session, but those that it has inherited have run there.
        // A task of a batch must not depend on the process of its client.
        let canRunInside =
            flags & Record.canRunInside != 0 && client.batch == nil
            && client.setups.allSatisfy { $0.record.flags & 1 != 0 }
        absorb(
            .taskBlocked(
                task, attempt: attempt.number,
                on: awaited.flatMap { core.task(client.handle, sequence: $0) }, canRunInside: canRunInside))
    }

    mutating func takeDefinition(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, from client: ClientPeer
    ) throws(WireError) {
        guard frame.missingBytes(of: record) == 0 else {
            throw WireError("a definition for which the scheduler has no memory or descriptor")
        }
        let frame = frame.keepingOnly(record)
        try define(record, bytes, of: frame, from: client)
        // Only now, because the next scheduler must be able to read all that is stored.
        if client.isDurable {
            client.unstored.append((StoredRecord(record, of: frame), client.lastSubmission))
        }
    }

    private mutating func define(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, from client: ClientPeer
    ) throws(WireError) {
        let type = RecordType.OfClient(record.type)
        var body = Self.body(record, bytes)
        if type == .defineFunction {
            let definition = try FunctionDefinition(decoding: &body)
            try Self.expectEnd(body, record, attachments: definition.definition.attachments)
            return try define(definition, record, bytes, of: frame, from: client)
        }
        let number = try body.uint32("number")
        switch type {
        case .forgetFunction:
            try Self.expectEnd(body, record)
            forgetFunction(number, of: client)
        case .defineOptions:
            let count = try body.uint32("number of fields")
            let fields = try body.fields(count: count)
            try Self.expectEnd(body, record)
            let isReused = try client.options.define(number, fields, isLimited: leadership.role != .standby)
            if isReused { client.refinements = [:] }
        case .forgetOptions:
            try Self.expectEnd(body, record)
            client.options.forget(number)
        case .setup:
            try body.skip(4, "zero")
            let arguments = try body.payload()
            try Self.expectEnd(body, record, attachments: arguments.attachments)
            try setUp(number, StoredRecord(record, of: frame), of: client)
        case .defineFunction, .submit, .cancel, .release, .want, .blocked, .expect, .skip, .memory,
            .transfer, .batches, .call, .demand, .workerFinished, nil:
            throw WireError("a record of type \(record.type) is no definition")
        }
    }

    private mutating func submit(
        _ submission: Submission, _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame,
        from client: ClientPeer
    ) throws(WireError) {
        let arguments = submission.arguments
        guard !arguments.form.isReference else { throw WireError("a client does not send references") }
        guard let options = client.options.index(of: submission.options) else {
            throw WireError("task \(submission.sequence) names the undefined options \(submission.options)")
        }
        let function = try function(submission.function, submission.kind, of: client)
        let upload =
            record.flags & Submission.isUploaded == 0 ? nil : try uploadLayout(arguments, bytes, from: client)
        let size = upload?.byteCount ?? Self.byteCount(arguments, of: record, in: frame)
        let requirement: RequirementID
        let asked: SubmitOptions
        do throws(SubmitRefusal) {
            let missing = frame.missingBytes(of: record)
            guard missing == 0 else { throw SubmitRefusal(lacking: missing) }
            asked = try usable(options, size: size, of: client)
            if record.flags & Submission.isValue != 0 { try checkRoom(forPut: size, of: client) }
            if asked.sharing.isShared { try check(asked.sharing, of: submission.kind) }
            let base = try self.requirement(function, codec: arguments.codec)
            requirement = try refine(base, asked.placement, options: options, of: client)
        } catch {
            try refuse(submission.sequence, error, named: functions.name(function), of: client)
            if upload != nil { client.link.write(.ended(submission.sequence)) }
            // Other records of the frame may be kept for long.
            return frame.dropAttachments(of: record)
        }
        let isPut = record.flags & Submission.isValue != 0
        let admission =
            isPut
            ? try put(submission, bytes: upload == nil ? size : nil, function, requirement, of: client)
            : try admit(submission, bytes, function, requirement, asked, of: client)
        observer?.submitted(taskID(submission.sequence, client), admission)
        switch admission {
        case .admitted(let task):
            let stored = StoredRecord(record, of: frame)
            addEntry(task, stored, bytes: size, function: function, options: options, of: client)
            if let parent = submission.parent, !isPut { noteIfOfJob(task, parent: parent, of: client) }
            if let upload {
                let replicas = isPut ? asked.replicas : nil
                begin(
                    ClientUpload(
                        task, sequence: submission.sequence, upload,
                        chunkBytes: configuration.objects.chunkBytes, replicasOfPut: replicas),
                    from: client)
            } else if isPut {
                keepPut(arguments, record, of: frame, for: task, replicas: asked.replicas, from: client)
            } else if isObject(bytes: size, of: client), let objects {
                let value = frame.takeValue(arguments, of: record)
                let reference = storeSubmitted(value, for: task, replicas: 1, objects)
                objects[task].arguments = reference
            }
        case .duplicate:
            break
        case .refused(let refusal):
            sendRefusal(
                submission.sequence, submitRefusal(refusal, requirement, submission.sequence, client),
                named: displayName(options, function, of: client), to: client)
            if upload != nil { client.link.write(.ended(submission.sequence)) }
        case .malformed(let misnumbering):
            throw WireError(misnumbering, submission.sequence)
        }
    }

    /// Keeps what the server needs of a task that the core has admitted.
    mutating func addEntry(
        _ task: TaskHandle, _ submission: StoredRecord?, bytes: Int, function: FunctionKey, options: UInt32,
        of client: ClientPeer
    ) {
        functions[function].tasks += 1
        client.options.retain(options)
        feed?.opened(task, named: displayName(options, function, of: client))
        let counted = min(bytes, Limits.countedPayloadBytesMax)
        client.payloadBytes += counted
        if !isObject(bytes: bytes, of: client) { arguments.add(bytes, of: task) }
        tasks.insert(
            TaskEntry(
                id: core.id(of: task), client: client.handle, submission: submission,
                submissionBytes: UInt32(counted), function: function, options: options),
            at: task)
        if core.sharesExecutors { noteIfActor(task, of: client) }
    }

    private mutating func admit(
        _ submission: Submission, _ bytes: RawSpan, _ function: FunctionKey, _ requirement: RequirementID,
        _ asked: borrowing SubmitOptions, of client: ClientPeer
    ) throws(WireError) -> Admission {
        sequences.removeAll(keepingCapacity: true)
        if submission.dependencies > 0 {
            var reader = ByteReader(bytes, at: submission.dependenciesStart)
            for _ in 0..<submission.dependencies { sequences.append(try reader.uint64("dependency")) }
        }
        return core.submit(
            client.handle, sequence: submission.sequence, function: function, requirement: requirement,
            options: TaskOptions(submission, asked), dependencies: sequences, now: now,
            into: &actions)
    }

    /// - Parameter bytes: nil if the value is still to be uploaded.
    private mutating func put(
        _ submission: Submission, bytes: Int?, _ function: FunctionKey, _ requirement: RequirementID,
        of client: ClientPeer
    ) throws(WireError) -> Admission {
        guard submission.dependencies == 0 else { throw WireError("a value that is put has dependencies") }
        guard let bytes else {
            return core.admitPut(
                client.handle, sequence: submission.sequence, function: function, requirement: requirement,
                now: now, into: &actions)
        }
        let isStored = isObject(bytes: bytes, of: client) || isServedFromStore(put: bytes)
        return core.put(
            client.handle, sequence: submission.sequence, function: function, requirement: requirement,
            codec: submission.arguments.codec, bytes: bytes, storage: isStored ? .stored : .outcome,
            now: now, into: &actions)
    }

    private func submitRefusal(
        _ refusal: Admission.Refusal, _ requirement: RequirementID, _ sequence: UInt64, _ client: ClientPeer
    ) -> SubmitRefusal {
        if case .unservable = refusal {
            return SubmitRefusal(reason: .unservable, message: unservableText(requirement))
        }
        if case .unknownDependency(let dependency) = refusal, let cause = client.refused[dependency] {
            let among =
                taskID(dependency, client) == cause.task
                ? "" : " by way of task \(taskID(dependency, client))"
            return SubmitRefusal(
                reason: .dependencyFailed,
                message: "it depends\(among) on \(cause.name), which \(cause.how): \(cause.message)",
                cause: cause)
        }
        return SubmitRefusal(refusal, taskID(sequence, client))
    }

    private func taskID(_ sequence: UInt64, _ client: ClientPeer) -> TaskID {
        TaskID(session: client.about.session, sequence: sequence)
    }

    private func usable(
        _ options: UInt32, size: Int, of client: ClientPeer
    ) throws(SubmitRefusal) -> SubmitOptions {
        // The next scheduler runs the tasks of a durable session.
        guard stop == .serving || client.isDurable else {
            throw SubmitRefusal(
                reason: .sessionClosed, message: "the scheduler is stopping; submit it to another one")
        }
        guard size <= Limits.payloadBytesMax else {
            throw SubmitRefusal(
                reason: .limitExceeded,
                message: "its arguments have \(size) bytes, at most \(Limits.payloadBytesMax) are taken "
                    + "(payloadBytesMax); pass a path or split the data")
        }
        if client.batch != nil { try checkRoom(inBatchOf: client) }
        if isObject(bytes: size, of: client), size > configuration.objects.memoryMax {
            throw SubmitRefusal(
                reason: .limitExceeded,
                message:
                    "it has \(sizeText(size)), more than the object store of the scheduler "
                    + "(\(sizeText(configuration.objects.memoryMax))); raise --object-memory"
            )
        }
        guard client.payloadBytes + min(size, Limits.countedPayloadBytesMax) <= configuration.sessionBytes
        else {
            throw SubmitRefusal(
                reason: .limitExceeded,
                message: "the arguments of unfinished tasks would exceed \(configuration.sessionBytes) bytes "
                    + "(sessionPayloadBytesMax); wait for some results first")
        }
        try checkMemory(forArguments: size, of: client)
        return try client.options.admitting(options)
    }

    func requirement(_ function: FunctionKey, codec: Codec) throws(SubmitRefusal) -> RequirementID {
        let entry = functions[function]
        switch codec {
        case .pickle:
            if let requirement = entry.whenPickled { return requirement }
            throw SubmitRefusal(
                reason: .unservable,
                message: entry.kind != .python
                    ? "a \(entry.kind == .swift ? "Swift function" : "command") takes neutral arguments, and "
                        + "these are pickled"
                    : "its arguments are pickled, but its client named no Python version in its hello")
        case .neutral, .raw:
            if let requirement = entry.whenNeutral { return requirement }
            throw SubmitRefusal(
                reason: .unservable,
                message:
                    "function 0 needs pickled arguments that carry the callable; define the function first")
        }
    }

    /// Refuses a submission: consumes its sequence number, and tells the client why.
    private mutating func refuse(
        _ sequence: UInt64, _ refusal: SubmitRefusal, named name: String, of client: ClientPeer
    ) throws(WireError) {
        if try useUp(sequence, of: client) { sendRefusal(sequence, refusal, named: name, to: client) }
    }

    /// Marks the sequence number of a submission that does not become a task. Returns false if it was known.
    private mutating func useUp(_ sequence: UInt64, of client: ClientPeer) throws(WireError) -> Bool {
        switch core.refuse(client.handle, sequence: sequence) {
        case nil:
            observer?.refused(taskID(sequence, client))
            return true
        case .duplicate, .admitted, .refused: return false
        case .malformed(let misnumbering): throw WireError(misnumbering, sequence)
        }
    }

    private mutating func setUp(
        _ number: UInt32, _ record: StoredRecord, of client: ClientPeer
    ) throws(WireError) {
        // An initializer runs in executors of its function's language. If the callable is among the
        // arguments, that is Python.
        let kind = client.functions[number].map { functions[$0].kind } ?? .python
        let setup = SessionSetup(function: try function(number, kind, of: client), record: record)
        // A client that returns to a restarted scheduler repeats its definitions.
        if client.setups.contains(where: { $0.function == setup.function && $0.record.isEqual(to: record) }) {
            return
        }
        guard client.setups.count < Limits.setupsPerSessionMax else {
            throw WireError("more than \(Limits.setupsPerSessionMax) setups in one session")
        }
        client.setups.append(setup)
    }
}

extension WireError {
    /// The error for an invalid sequence number.
    init(_ misnumbering: Admission.Misnumbering, _ sequence: UInt64) {
        switch misnumbering {
        case .gap(let expected): self.init("task \(sequence) was submitted where \(expected) was next")
        case .reserved: self.init("\(sequence) cannot number a task")
        }
    }
}

/// Why a submission is refused. `message` completes "task … was refused: ".
struct SubmitRefusal: Error, Hashable, Sendable {
    let reason: OutcomeReason
    let message: String
    /// Why a dependency was refused, if that is the reason.
    var cause: FirstCause?

    init(reason: OutcomeReason, message: String, cause: FirstCause? = nil) {
        self.reason = reason
        self.message = message
        self.cause = cause
    }

    init(lacking bytes: Int) {
        reason = .limitExceeded
        message =
            "the scheduler has no memory for \(bytes) bytes of its arguments; start it with more "
            + "(ulimit -v, ulimit -n, a cgroup), or send less"
    }

    init(_ refusal: Admission.Refusal, _ task: TaskID) {
        reason = refusal == .unservable ? .unservable : .limitExceeded
        switch refusal {
        case .unservable:
            message = "no worker can run it, and none is expected that could"
        case .sessionTasks(let limit):
            message = "its session has \(limit) unfinished tasks, which is the limit; wait for some of them"
        case .tasks:
            message =
                "the scheduler holds as many tasks as it can; wait, and release results that are not needed"
        case .dependencies:
            message = "it depends on more than \(Limits.dependenciesPerTaskMax) tasks"
        case .unknownDependency(let sequence):
            message =
                "it depends on task \(TaskID(session: task.session, sequence: sequence)), which was never "
                + "accepted or was released; keep the future until what depends on it is submitted"
        }
    }
}

extension ReceivedFrame {
    /// The frame without the attachments of other records. A definition outlives the arguments beside it.
    fileprivate func keepingOnly(_ record: Record) -> ReceivedFrame {
        if attachmentCount == record.attachments { return self }
        let before = [MessagePart](repeating: MessagePart(Message()), count: record.firstAttachment)
        let own = (0..<record.attachments).map { share(part: 1 + record.firstAttachment + $0) }
        var bytes = Message()
        bytes.share(share(part: 0).message)
        return ReceivedFrame(header: header, frame: bytes, attachments: before + own)
    }
}
