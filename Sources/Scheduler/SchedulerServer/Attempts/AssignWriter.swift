// Sends an attempt to a worker: first the function and the initializers that the worker lacks, then the
// record with the arguments and the values that the task depends on. Payloads are shared with the frames in
// which they arrived.

import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// A value that an attempt needs, and how it gets to the worker.
struct SuppliedValue {
    let task: TaskHandle
    let route: ValueRoute
}

/// The positions of values that arrived inline, but are sent as attachments because the record would become
/// too large.
struct DependencyPlan {
    var attached: Set<Int> = []
}

final class AssignWriter: Part {
    let tables: Tables
    private let telemetry: Telemetry
    private let objects: ObjectTables
    private let outbox: Outbox
    private let catalog: Catalog
    private let ledger: TaskLedger

    /// The values for the next attempt, in order.
    private var supplied: [SuppliedValue] = []

    init(_ basics: Basics, catalog: Catalog, ledger: TaskLedger) {
        tables = basics.tables
        telemetry = basics.telemetry
        objects = basics.objects
        outbox = basics.outbox
        self.catalog = catalog
        self.ledger = ledger
    }

    func assign(
        _ task: TaskHandle, attempt: UInt32, rank: Int8, isCounted: Bool, to worker: WorkerPeer,
        flags: UInt8 = 0
    ) {
        catalog.definitions.ensureEntry(task)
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
        // Only a Python executor has the client's code and packages, which a command needs as a driver.
        if assignment.kind == .command, !worker.about.drives.isEmpty { assignment.kind = .python }
        if !client.defined.setups.isEmpty { setUp(client, assignment.kind, on: worker) }
        if assignment.mode == .actorHost { assignment.actorCode = options.sharing.code }
        if assignment.devices != 0 { assignment.deviceShare = core.deviceShare(of: task).map { UInt16($0) } }
        let isWhole =
            worker.store != nil
            && (client.hasEnqueuedJobs
                || client.isLasting && ledger.lineages.needsWholeValue(task, of: client))
        let wholeFlag = isWhole ? Record.needsWholeValue : 0
        var kindFlags = worker.about.backend.isEmpty ? flagsForWorker(task) : flagsForEngine(task)
        if ledger.lineages.needsDigest(task, of: client, at: worker) { kindFlags |= Record.needsDigest }
        worker.link.beginRecord(.assign, flags: assignment.flags | flags | wholeFlag | kindFlags)
        write(assignment, of: task, plan, over: worker.link, at: worker)
        if !worker.about.backend.isEmpty { append(options.placement.engineFields, over: worker.link) }
        worker.link.endRecord()
    }

    /// What an executor is told about a direct call like this task.
    func directAssignment(of task: TaskHandle, host: AttemptID, for client: ClientPeer) -> Assignment {
        let entry = tasks[task]
        let (function, options) = (functions[entry.function], client.options.usable(entry.options))
        var assignment = Assignment(
            attempt: AttemptID(task: entry.id, number: 1), function: function.number, kind: function.kind,
            resultCodec: resultCodec(function, options, client), mode: options.mode,
            timeoutMilliseconds: options.timeoutMilliseconds, graceMilliseconds: options.graceMilliseconds,
            dependencies: 0)
        assignment.apply(.guest(of: host))
        return assignment
    }

    private func flagsForWorker(_ task: TaskHandle) -> UInt8 {
        core.letWorkerGather(task, now: now) ? Record.mayGather : 0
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
    func runInside(_ task: TaskHandle, attempt: UInt32, on worker: WorkerPeer) {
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
    private func write(
        _ assignment: Assignment, of task: TaskHandle, _ plan: DependencyPlan, over link: OutgoingLink,
        at worker: WorkerPeer
    ) {
        link.writer.assignmentHead(assignment)
        if objects.isInUse, let reference = objects.storedArguments(of: task) {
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
            tasks[value.task].isValueSeen = true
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

    private func resultCodec(_ function: FunctionEntry, _ options: SubmitOptions, _ client: ClientPeer)
        -> Codec
    {
        if function.number == ConversionFunction.number { return .neutral }
        if let codec = options.resultCodec { return codec }
        return function.kind == .python && client.about.python != nil ? .pickle : .neutral
    }

    /// Sends the definition of the function, unless the worker already has it.
    private func introduce(_ key: FunctionKey, of client: ClientPeer, to worker: WorkerPeer) {
        let function = functions[key]
        if function.number == 0 || function.knownBy.contains(worker.handle) { return }
        functions[key].knownBy.insert(worker.handle)
        write(function, of: client, over: worker.link)
    }

    private func write(_ function: FunctionEntry, of client: ClientPeer, over link: OutgoingLink) {
        link.beginRecord(.function, flags: client.hasEnqueuedJobs ? Record.isOfJobs : 0)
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
    private func setUp(_ client: ClientPeer, _ kind: ExecutorKind, on worker: WorkerPeer) {
        for position in client.defined.setups.indices {
            let setup = client.defined.setups[position]
            if setup.sentTo.contains(worker.handle) { continue }
            // A function passes the setups of the other language on to the tasks that it submits.
            guard functions[setup.function].kind == kind || kind != .command && worker.about.isNative else {
                continue
            }
            client.defined.noteSetup(at: position, sentTo: worker.handle)
            introduce(setup.function, of: client, to: worker)
            worker.link.beginRecord(.workerSetup)
            worker.link.writer.uint64(client.about.session.rawValue)
            Self.passOn(client.defined.setups[position].record, over: worker.link)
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

    private func refuse(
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
    func endUnsent(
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
        ledger.releaseArguments(of: task)
        tasks.make(
            MadeOutcome(
                status: status, reason: reason, attempt: attempt, worker: worker.about.session,
                detail: "task \(tasks[task].id) \(why)"),
            payload: nil, for: task)
    }

    /// Whether the arguments of the task or any of the supplied values are objects.
    func needsObjects(_ task: TaskHandle) -> Bool {
        guard objects.isInUse else { return false }
        return objects.storedArguments(of: task) != nil
            || supplied.contains { objects.entry($0.task)?.hasValue == true }
    }

    func write(_ dispatch: Dispatch, to worker: WorkerPeer) {
        supplied = dispatch.supplied
        defer { supplied.removeAll(keepingCapacity: true) }
        guard let (rank, isCounted) = dispatch.order else {
            return runInside(dispatch.task, attempt: dispatch.attempt.number, on: worker)
        }
        assign(
            dispatch.task, attempt: dispatch.attempt.number, rank: rank, isCounted: isCounted, to: worker,
            flags: worker.store == nil ? 0 : Record.needsObjects)
    }

    /// Writes a reference to the object, or its bytes if the receiver has no store.
    private func append(_ reference: StoredReference, over link: OutgoingLink, at worker: WorkerPeer) {
        if worker.store != nil, link === worker.link {
            link.writer.stored(reference)
        } else {
            link.appendPayload(objects.store.value(reference.object.id))
        }
    }

    /// A task that was not stored is submitted again, and its attempts are numbered from 1 again. If the
    /// worker had an attempt of this number, a report of that one may still be on its way. So the number is
    /// skipped.
    func skipsDisowned(_ task: TaskHandle, attempt: UInt32, on worker: WorkerPeer) -> Bool {
        guard core.isCurrent(task),
            worker.disowned.remove(AttemptID(task: core.id(of: task), number: attempt)) != nil
        else { return false }
        sendValuesAlone(to: worker)
        absorb(.attemptReturned(task, attempt: attempt, by: worker.handle))
        tables.decideAgain()
        return true
    }

    // MARK: The values that an attempt depends on

    // Sends the values that an attempt depends on, each by the route that the core determines: before the
    // attempt, as a reference to a value that the worker holds, or inside the record.

    /// Maximum number of inline bytes in one record. The frame that contains it must stay below
    /// `Limits.frameBytesAcceptedMax`.
    private static var inlineDependencyBytesMax: Int { Limits.frameBytesAcceptedMax / 2 }

    /// Decides which values are sent as attachments. References count with the size of their values, because
    /// the worker replaces them with the values when it writes to its executor.
    /// - Parameter hasStore: whether objects are sent as references.
    /// - Returns: nil if the values do not fit into one record.
    private func planDependencies(besides submission: StoredRecord?, hasStore: Bool) -> DependencyPlan? {
        var plan = DependencyPlan()
        var inline = Int(submission?.bodyCount ?? 0) + supplied.count * PayloadView.headerBytes
        var attachments = Int(submission?.attachments ?? 0)
        for (position, supplied) in supplied.enumerated() {
            guard let value = tasks[supplied.task].outcome?.value()?.payload else { continue }
            attachments += value.attachments
            // Its main part may have to be attached as well.
            if let object = objects.storedValue(of: supplied.task) {
                attachments += object.attachments + (hasStore ? 0 : 1)
            }
            if value.form == .inline, inline + value.inlineCount > Self.inlineDependencyBytesMax {
                plan.attached.insert(position)
                attachments += 1
            } else {
                inline += value.inlineCount
            }
        }
        let fits =
            inline <= Limits.frameBytesAcceptedMax - Limits.frameBytesMax
            && attachments <= Limits.attachmentsPerRecordMax
        return fits ? plan : nil
    }

    /// Sends the values that the worker is going to hold.
    private func sendAhead(to worker: WorkerPeer) {
        for supplied in supplied {
            guard case .ahead = supplied.route, let outcome = tasks[supplied.task].outcome,
                let value = outcome.value(), value.payload.form != .stored
            else { continue }
            sendAhead(
                StoredValue(value.payload, of: outcome.frame, firstAttachment: value.firstAttachment),
                of: tasks[supplied.task].id, to: worker)
        }
    }

    func sendAhead(_ value: StoredValue, of task: TaskID, to worker: WorkerPeer) {
        // Tell the worker first which values it can drop. That makes space for this one.
        outbox.forgetValues(on: worker)
        worker.link.beginRecord(.value)
        worker.link.writer.taskID(task)
        worker.link.appendPayload(value)
        worker.link.endRecord()
        telemetry.count(\.dependencyBytesSent, by: UInt64(value.byteCount))
    }

    /// - Parameter attached: whether an inline value is sent as an attachment.
    private func append(
        _ supplied: SuppliedValue, attached: Bool, over link: OutgoingLink, at worker: WorkerPeer
    ) {
        guard let outcome = tasks[supplied.task].outcome, let value = outcome.value() else {
            link.writer.emptyPayload()
            return
        }
        let object = objects.storedValue(of: supplied.task)
        if let object, worker.store != nil || supplied.route == .withTask {
            return append(object, over: link, at: worker)
        }
        let bytes = object?.object.bytes ?? outcome.byteCount(of: value)
        switch supplied.route {
        case .ahead, .reference:
            let reference = ObjectReference(
                tasks[supplied.task].id, at: worker.about.session, size: UInt64(bytes))
            link.writer.reference(value.payload.codec, reference)
            if case .reference = supplied.route { telemetry.count(\.dependencyBytesSaved, by: UInt64(bytes)) }
            return
        case .fromAttempt:
            preconditionFailure("what is handed on has no outcome yet")
        case .withTask:
            telemetry.count(\.dependencyBytesSent, by: UInt64(bytes))
        }
        if attached {
            link.writer.payloadHeader(value.payload.codec, .attached, count: 0)
            link.attach(outcome.frame.withBytes(of: 0) { $0.copied(value.payload.inline) })
        } else {
            link.appendPayload(value.payload, of: outcome.frame, firstAttachment: value.firstAttachment)
        }
    }

    /// Notes a value for the next attempt, until `endSupply`.
    func supply(_ value: SuppliedValue) { supplied.append(value) }

    func endSupply() { supplied.removeAll(keepingCapacity: true) }

    /// For an attempt that is not sent now: the core counts on its values being there, whatever happens to
    /// it.
    /// - Returns: their routes from now on.
    @discardableResult func sendValuesAlone(to worker: WorkerPeer) -> [SuppliedValue] {
        sendAhead(to: worker)
        return supplied.map { $0.route == .ahead ? SuppliedValue(task: $0.task, route: .reference) : $0 }
    }
}
