// Handles tasks from their submission until they are ready.
//
// A submission is completely checked before anything is changed. Its dependencies become edges, and the task
// is ready when no value is *missing*. A value is missing while the producer has none. It is also missing if
// it is pickled and the consumer cannot read pickles; then a conversion, which all such consumers share,
// creates the neutral form.

package import TaskModel

extension Scheduler {
    /// Submits a task of a client. O(1), plus the number of dependencies.
    /// - Parameters:
    ///   - sequence: 1 for the first task of the session, then without gaps.
    ///   - dependencies: sequence numbers of the same session, in the order in which the values are needed.
    /// - Returns: what to do with the payload.
    package mutating func submit(
        _ session: SessionHandle, sequence: UInt64, function: FunctionKey, requirement: RequirementID,
        options: TaskOptions, dependencies: [UInt64], now: Instant, into actions: inout [Action]
    ) -> Admission {
        if let repeated = useUp(session, sequence) { return repeated }
        if let refusal = refusal(session.row, requirement, options.sharing, dependencies, now: now) {
            counters.refused += 1
            sessions.markAccepted(session.row)
            return .refused(refusal)
        }

        let task = makeTask(session.row, function, requirement, options, now: now)
        if options.isNested { sessions[session.row].isNested = true }
        admit(task, as: sequence, options, into: &actions)
        if options.sharing != .none { share(task, options.sharing) }
        if options.deadlineMilliseconds > 0 {
            setDeadline(task, at: now + .milliseconds(Int64(options.deadlineMilliseconds)))
        }
        if options.isDirect {
            pause(task, .forDirectAnswer)
        } else if dependencies.isEmpty {
            becomeReady(task, now: now)
        } else {
            connect(task, dependencies, now: now, into: &actions)
        }
        return .admitted(tasks.handle(task))
    }

    /// Adds a task that has ended already, with a value that its client has sent. It needs no worker.
    /// - Parameter requirement: what an executor needs to read the value.
    package mutating func put(
        _ session: SessionHandle, sequence: UInt64, function: FunctionKey, requirement: RequirementID,
        codec: Codec, bytes: Int, storage: ValueStorage, now: Instant, into actions: inout [Action]
    ) -> Admission {
        let admission = admitPut(
            session, sequence: sequence, function: function, requirement: requirement, now: now,
            into: &actions)
        if case .admitted(let task) = admission {
            endPut(task.row, codec: codec, bytes: bytes, storage: storage, now: now, into: &actions)
        }
        return admission
    }

    /// Like `put`, for a value that has not arrived yet. `awaitUpload` or `Event.taskAttached` must follow.
    package mutating func admitPut(
        _ session: SessionHandle, sequence: UInt64, function: FunctionKey, requirement: RequirementID,
        now: Instant, into actions: inout [Action]
    ) -> Admission {
        if let repeated = useUp(session, sequence) { return repeated }
        if tasks.known >= Limits.tasksMax {
            counters.refused += 1
            sessions.markAccepted(session.row)
            return .refused(.tasks)
        }
        let task = makeTask(session.row, function, requirement, TaskOptions(), now: now)
        admit(task, as: sequence, TaskOptions(), into: &actions)
        return .admitted(tasks.handle(task))
    }

    mutating func endPut(
        _ task: TaskRow, codec: Codec, bytes: Int, storage: ValueStorage, now: Instant,
        into actions: inout [Action]
    ) {
        let end = TaskEnd(
            status: .value, reason: .none, codec: codec, valueBytes: UInt32(clamping: bytes), storage: storage
        )
        self.end(task, end, now: now, into: &actions)
        announce(now: now, into: &actions)
    }

    private mutating func admit(
        _ task: TaskRow, as sequence: UInt64, _ options: TaskOptions, into actions: inout [Action]
    ) {
        let session = tasks[task].session
        tasks[task].sequence = sequence
        sequences.insert(task, at: sequence, in: &sessions[session].directory)
        sessions[session].unfinished += 1
        sessions[session].unrecorded += 1
        counters.submitted += 1
        record(.submitted(tasks.handle(task)), into: &actions)
        guard log.keepsFacts else { return }
        let row = tasks[task]
        log.write(
            .submitted(
                Fact.Submission(
                    task: taskID(task), at: row.submitted, function: row.function,
                    requirement: row.requirement, options: options)))
    }

    /// Refuses a submission for a reason that only the server knows, such as an option or a payload limit.
    /// - Returns: nil if the sequence number is now used up, and the client must be told with an outcome
    ///   `refused`. Otherwise `duplicate` or `malformed`, and there is nothing to tell.
    package mutating func refuse(_ session: SessionHandle, sequence: UInt64) -> Admission? {
        if let repeated = useUp(session, sequence) { return repeated }
        counters.refused += 1
        sessions.markAccepted(session.row)
        return nil
    }

    /// Advances the watermark. If the sequence number is not the next one, returns the result for the
    /// caller.
    private mutating func useUp(_ session: SessionHandle, _ sequence: UInt64) -> Admission? {
        precondition(sessions.isCurrent(session), "a submission belongs to an open session")
        guard sequence > 0, sequence & Self.internalBit == 0 else { return .malformed(.reserved) }
        let watermark = sessions[session.row].watermark
        if sequence <= watermark {
            counters.duplicates += 1
            return .duplicate
        }
        guard sequence == watermark + 1 else { return .malformed(.gap(expected: watermark + 1)) }
        sessions[session.row].watermark = sequence
        return nil
    }

    private func refusal(
        _ session: SessionRow, _ requirement: RequirementID, _ sharing: Sharing, _ dependencies: [UInt64],
        now: Instant
    ) -> Admission.Refusal? {
        let tasksMax = sessions[session].tasksMax
        if sessions[session].unfinished >= tasksMax { return .sessionTasks(limit: tasksMax) }
        if tasks.known >= Limits.tasksMax { return .tasks }
        if isRefusedAtOnce(requirement, now: now), !callsWorkerOnDemand(sharing) { return .unservable }
        if dependencies.isEmpty { return nil }
        if dependencies.count > Limits.dependenciesPerTaskMax { return .dependencies }
        for sequence in dependencies {
            // A released task may still exist because of other consumers. This must not make a difference
            // here.
            let producer = sequences.row(sequence, in: sessions[session].directory)
            if producer == .none || tasks[producer].flags.contains(.released) {
                return .unknownDependency(sequence)
            }
        }
        return nil
    }

    /// Creates a task in the phase `waiting`, without edges.
    mutating func makeTask(
        _ session: SessionRow, _ function: FunctionKey, _ requirement: RequirementID, _ options: TaskOptions,
        now: Instant
    ) -> TaskRow {
        let task = tasks.allocate()
        let (phase, generation) = (tasks[task].phase, tasks[task].generation)
        var row = TaskRecord.fresh
        row.phase = phase
        row.generation = generation
        row.submitted = now
        row.session = session
        row.function = function
        row.requirement = requirement
        row.flags = options.idempotent ? [.idempotent] : []
        if options.needsNeutral { row.flags.insert(.needsNeutral) }
        row.mayHaveRun = options.isRepeated && options.idempotent
        row.retriesLeft = options.idempotent ? options.retries : 0
        row.priority = options.priority
        row.policy = options.idempotent ? policies.take(options) : .none
        row.lane = queues.lane(
            ReadyQueues.queue(requirement, priority: options.priority), session: session,
            firstOfSession: &sessions[session].firstLane)
        tasks[task] = row
        tasks.link(task, toSession: &sessions[session].firstTask)
        return task
    }

    mutating func connect(
        _ task: TaskRow, _ dependencies: [UInt64], now: Instant, into actions: inout [Action]
    ) {
        let session = tasks[task].session
        var missing: UInt32 = 0
        var failed = TaskRow.none
        for sequence in dependencies.reversed() {
            let producer = sequences.row(sequence, in: sessions[session].directory)
            edges.add(from: producer, to: task, in: &tasks)
            if stored.isInUse { dropLostConversion(of: producer, into: &actions) }
            switch supply(of: producer, to: task, now: now) {
            case .present: break
            case .missing:
                missing += 1
                noteChain(producer)
            case .failed(let cause): failed = cause
            }
        }
        tasks.update(.waiting(missing: missing), task)
        if failed != .none {
            fail(task, because: failed, now: now, into: &actions)
            announce(now: now, into: &actions)
        } else if missing == 0 {
            becomeReady(task, now: now)
        }
    }

    enum Supply {
        case present
        case missing
        case failed(TaskRow)
    }

    mutating func supply(of producer: TaskRow, to consumer: TaskRow, now: Instant) -> Supply {
        guard let ending = tasks[producer].phase.ending else { return .missing }
        guard ending.status == .value else { return .failed(producer) }
        guard tasks[consumer].flags.contains(.needsNeutral), ending.codec == .pickle else { return .present }
        let conversion = conversion(of: producer, for: consumer, now: now)
        guard let converted = tasks[conversion].phase.ending else { return .missing }
        return converted.status == .value ? .present : .failed(conversion)
    }

    /// The task that converts a pickled value to neutral form. It is created on first use. An executor that
    /// could create the pickle can also read it, so the conversion has the same base requirement as the task
    /// that produced the value, but not its other demands.
    mutating func conversion(of producer: TaskRow, for consumer: TaskRow, now: Instant) -> TaskRow {
        guard var ending = tasks[producer].phase.ending else {
            preconditionFailure("only a value is converted")
        }
        if ending.conversion != .none { return ending.conversion }
        let made = tasks[producer]
        let options = TaskOptions(priority: tasks[consumer].priority)
        let requirement = demands.base(made.requirement)
        let task = makeTask(made.session, made.function, requirement, options, now: now)
        makeInternal(task)
        tasks[task].flags.insert(.conversion)
        tasks[task].source = producer
        ending.conversion = task
        if case .settled = made.phase {
            tasks.update(.settled(ending), producer)
        } else {
            tasks.update(.ended(ending), producer)
        }
        counters.conversions += 1
        becomeReady(task, now: now)
        return task
    }

    mutating func makeInternal(_ task: TaskRow) {
        tasks[task].flags.insert(.released)
        tasks[task].sequence = Self.internalBit | UInt64(tasks[task].generation) << 32 | UInt64(task.rawValue)
    }

    mutating func becomeReady(_ task: TaskRow, now: Instant) {
        tasks.enter(.ready(since: now), task)
        if hasLargeValues(tasks[task]) { tasks[task].flags.insert(.needsLargeValues) }
        if tasks[task].isGuest { return enqueue(guest: task, again: tasks[task].attempt > 0) }
        queues.add(task, now: now, &tasks)
        noteIfUnserved(tasks[task].requirement)
    }

    // MARK: Acceptance

    mutating func recorded(upTo number: UInt64, now: Instant, into actions: inout [Action]) {
        while let pending = log.popFirst(upTo: number) {
            switch pending.entry {
            case .submitted(let handle):
                guard isLive(handle) else { continue }
                let session = tasks[handle.row].session
                sessions[session].unrecorded -= 1
                sessions[session].accepted = tasks[handle.row].sequence
                sessions.markAccepted(session)
            case .dispatched(let handle):
                dispatchRecorded(handle, pending.attempt, now: now, into: &actions)
            case .ended(let handle):
                guard isLive(handle), case .ended(let ending) = tasks[handle.row].phase else {
                    continue
                }
                tasks.enter(.settled(ending), handle.row)
                actions.append(.deliver(handle))
                forgetIfUnneeded(handle.row, into: &actions)
            case .restarted:
                takeover.restartRecorded()
            case .sessionOpened, .sessionClosed, .cancelled, .released, .mark:
                break
            }
        }
        sessions.flushAccepts(into: &actions)
    }
}
