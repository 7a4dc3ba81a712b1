// Sends an attempt to a worker: first the function and the initializers that the worker lacks, then the
// record with the arguments and the values that the task depends on. Payloads are shared with the frames in
// which they arrived.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    /// An outcome names the last attempt that a worker had. The core may have placed a later one by then.
    mutating func note(attempt: UInt32, of task: TaskHandle, on worker: WorkerPeer) {
        tasks[task].attempt = attempt
        tasks[task].worker = worker.handle
        (tasks[task].choice, tasks[task].estimatedMicroseconds) = core.placement(of: task)
    }

    mutating func assign(
        _ task: TaskHandle, attempt: UInt32, rank: Int8, isCounted: Bool, to worker: WorkerPeer,
        flags: UInt8 = 0
    ) {
        ensureEntry(task)
        note(attempt: attempt, of: task, on: worker)
        let entry = tasks[task]
        guard let client = peers.client(entry.client) else { return }
        let function = functions[entry.function]
        let options = client.options.usable(entry.options)
        var plan = DependencyPlan()
        if !supplied.isEmpty {
            sendAhead(to: worker)
            guard let planned = planDependencies(besides: entry.submission, hasStore: worker.store != nil)
            else {
                refuse(task, attempt, at: worker)
                return
            }
            plan = planned
        }
        let predecessor = predecessor()
        introduce(entry.function, of: client, to: worker)

        var assignment = Assignment(
            attempt: AttemptID(task: entry.id, number: attempt), function: function.number,
            kind: function.kind, resultCodec: resultCodec(function, options, client), mode: options.mode,
            rank: rank, timeoutMilliseconds: options.timeoutMilliseconds,
            graceMilliseconds: options.graceMilliseconds, dependencies: supplied.count,
            devices: core.devices(of: task), isCounted: isCounted, predecessor: predecessor)
        if core.sharesExecutors { assignment.apply(core.sharingOrder(of: task)) }
        if !client.setups.isEmpty { setUp(client, assignment.kind, on: worker) }
        let isWhole = client.isLasting && worker.store != nil && needsWholeValue(task, of: client)
        let wholeFlag = isWhole ? Record.needsWholeValue : 0
        let engineFlags = worker.about.backend.isEmpty ? 0 : flagsForEngine(task)
        worker.link.beginRecord(.assign, flags: assignment.flags | flags | wholeFlag | engineFlags)
        write(assignment, of: task, plan, over: worker.link, at: worker)
        if !worker.about.backend.isEmpty { append(options.placement.engineFields, over: worker.link) }
        worker.link.endRecord()
    }

    /// Tells an engine what to do with a call that turns out to need the cluster's own workers.
    private func flagsForEngine(_ task: TaskHandle) -> UInt8 {
        let stays: UInt8 = core.canMove(task) ? 0 : Record.stays
        let once: UInt8 = core.isIdempotent(task) ? 0 : Record.isNotIdempotent
        return stays | once
    }

    private func append(_ fields: [Field], over link: OutgoingLink) {
        if fields.isEmpty { return }
        link.writer.uint32(UInt32(fields.count))
        link.writer.fields(fields)
    }

    /// Sends an attempt to the client of its session, which is in a process of this worker, and runs it
    /// inside the task that waits for it. The function is sent every time, because the client does not keep
    /// it.
    mutating func runInside(_ task: TaskHandle, attempt: UInt32, on worker: WorkerPeer) {
        note(attempt: attempt, of: task, on: worker)
        let entry = tasks[task]
        guard let client = peers.client(entry.client) else { return }
        guard let plan = planDependencies(besides: entry.submission, hasStore: false) else {
            refuse(task, attempt, at: worker, isInside: true)
            return
        }
        let function = functions[entry.function]
        let options = client.options.usable(entry.options)
        if function.number != 0 { write(function, of: client, over: client.link) }
        let assignment = Assignment(
            attempt: AttemptID(task: entry.id, number: attempt), function: function.number,
            kind: function.kind, resultCodec: resultCodec(function, options, client), mode: options.mode,
            timeoutMilliseconds: options.timeoutMilliseconds, graceMilliseconds: options.graceMilliseconds,
            dependencies: supplied.count)
        client.link.beginRecord(.runInside, flags: assignment.flags)
        client.link.writer.uint64(worker.about.session.rawValue)
        write(assignment, of: task, plan, over: client.link, at: worker)
        client.link.endRecord()
    }

    /// Writes the body of a record: the attempt, its arguments, and the values that it needs.
    private mutating func write(
        _ assignment: Assignment, of task: TaskHandle, _ plan: DependencyPlan, over link: OutgoingLink,
        at worker: WorkerPeer
    ) {
        link.writer.assignmentHead(assignment)
        if hasObjects, let reference = storedArguments(of: task) {
            append(reference, over: link, at: worker)
        } else if let submission = tasks[task].submission {
            submission.withBody { (body, _) throws(WireError) in
                let arguments = try Submission(decoding: &body, flags: submission.flags).arguments
                link.appendPayload(
                    arguments, of: submission.frame, firstAttachment: Int(submission.firstAttachment))
            }
        } else {
            link.writer.inlinePayload(.neutral, ConversionFunction.arguments)
        }
        for (position, value) in supplied.enumerated() {
            append(value, attached: plan.attached.contains(position), over: link, at: worker)
        }
    }

    /// The attempt that will produce a missing value, if one of the dependencies is not complete yet. The
    /// worker passes that value on to the new attempt.
    private func predecessor() -> Assignment.Predecessor? {
        for (position, value) in supplied.enumerated() {
            guard case .fromAttempt = value.route else { continue }
            let entry = tasks[value.task]
            let attempt = AttemptID(task: entry.id, number: entry.attempt)
            return Assignment.Predecessor(attempt: attempt, dependency: position)
        }
        return nil
    }

    /// Creates the entry of a conversion when it is first needed. All other tasks get theirs when they are
    /// submitted.
    mutating func ensureEntry(_ task: TaskHandle) {
        if tasks.holds(task) { return }
        let id = core.id(of: task)
        guard let session = core.session(id.session), let client = peers.client(session) else {
            preconditionFailure("a task outlived its session")
        }
        let function = conversion(of: client)
        functions[function].tasks += 1
        tasks.insert(
            TaskEntry(
                id: id, client: session, submission: nil, submissionBytes: 0, function: function, options: 0),
            at: task)
    }

    private func resultCodec(_ function: FunctionEntry, _ options: SubmitOptions, _ client: ClientPeer)
        -> Codec
    {
        if function.number == ConversionFunction.number { return .neutral }
        if let codec = options.resultCodec { return codec }
        return function.kind == .python && client.about.python != nil ? .pickle : .neutral
    }

    /// Sends the definition of the function, unless the worker already has it.
    private mutating func introduce(_ key: FunctionKey, of client: ClientPeer, to worker: WorkerPeer) {
        let function = functions[key]
        if function.number == 0 || function.knownBy.contains(worker.handle) { return }
        functions[key].knownBy.insert(worker.handle)
        write(function, of: client, over: worker.link)
    }

    private func write(_ function: FunctionEntry, of client: ClientPeer, over link: OutgoingLink) {
        link.beginRecord(.function)
        link.writer.uint64(client.about.session.rawValue)
        if let definition = function.definition {
            Self.passOn(definition, over: link)
        } else {
            link.writer.functionHead(
                function: ConversionFunction.number, kind: .python, digest: ConversionFunction.digest)
            link.writer.inlinePayload(.raw, Array(ConversionFunction.name.utf8))
        }
        link.endRecord()
    }

    /// Sends the session's initializers for this kind of executor, unless the worker already has them.
    private mutating func setUp(_ client: ClientPeer, _ kind: ExecutorKind, on worker: WorkerPeer) {
        for position in client.setups.indices {
            let setup = client.setups[position]
            if setup.sentTo.contains(worker.handle) { continue }
            // A Swift function passes the session's code on to the Python tasks that it submits.
            guard
                functions[setup.function].kind == kind
                    || kind == .swift && functions.name(setup.function).hasPrefix("isthmus_bridge.shipping.")
            else { continue }
            client.setups[position].sentTo.insert(worker.handle)
            introduce(setup.function, of: client, to: worker)
            worker.link.beginRecord(.workerSetup)
            worker.link.writer.uint64(client.about.session.rawValue)
            Self.passOn(client.setups[position].record, over: worker.link)
            worker.link.endRecord()
        }
    }

    /// Forwards a stored record. Its body is copied, and its attachments are shared.
    private static func passOn(_ record: StoredRecord, over link: OutgoingLink) {
        record.frame.withBytes(of: 0) { bytes in link.writer.raw(bytes.extracting(record.body)) }
        for attachment in 0..<Int(record.attachments) {
            link.attach(part: 1 + Int(record.firstAttachment) + attachment, of: record.frame)
        }
    }
}

extension SchedulerLoop {
    private mutating func refuse(
        _ task: TaskHandle, _ attempt: UInt32, at worker: WorkerPeer, isInside: Bool = false
    ) {
        let why =
            "was refused: the values of its \(supplied.count) dependencies have more than "
            + "\(Limits.attachmentsPerRecordMax) large parts (attachmentsPerRecordMax); combine them in "
            + "several steps"
        endUnsent(task, attempt, at: worker, isInside: isInside, .refused, .limitExceeded, why)
    }

    /// Ends an attempt that cannot be sent, as if its worker had reported that.
    /// - Parameter why: continues "task … ".
    mutating func endUnsent(
        _ task: TaskHandle, _ attempt: UInt32, at worker: WorkerPeer, isInside: Bool, _ status: OutcomeStatus,
        _ reason: OutcomeReason, _ why: String
    ) {
        let report = AttemptReport(
            task: task, attempt: attempt, worker: worker.handle, status: status, reason: reason, codec: .raw,
            ranMicroseconds: 0)
        let verdict =
            isInside
            ? core.finishInside(report, now: now, into: &actions)
            : core.finish(report, now: now, into: &actions)
        guard verdict == .committed else { return }
        releaseArguments(of: task)
        tasks.make(
            MadeOutcome(
                status: status, reason: reason, attempt: attempt, worker: worker.about.session,
                detail: "task \(tasks[task].id) \(why)"),
            payload: nil, for: task)
    }
}
