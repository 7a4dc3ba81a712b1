// How an executor runs attempts. In each seat it runs one after the other, in the order in which it receives
// them. An actor or a pool keeps its seat, and runs its guests; see docs/internals/shared-executors.md. The
// workload of a task decides what its function does.

import ObjectStore
import SessionTransport
import TaskModel
import Wire

/// One run of an attempt in an executor.
final class Run {
    let attempt: Attempt
    /// Nil once the run has ended.
    var executor: VirtualExecutor? { process?.runs.contains { $0 === self } == true ? process : nil }
    unowned let worker: WorkerNode
    /// The session of the worker in which the attempt was assigned.
    let session: SessionID
    let seat: Int
    let since: Instant
    /// See `ClientFunction.identity`.
    let function: UInt64?
    /// Whether the function ignores the exception that is raised to stop it.
    var isStubborn = false
    /// When the process was told to stop the attempt.
    fileprivate(set) var stopped = Instant.distantFuture
    /// For how long the run has been paused since its last step was planned.
    var pausedTime = Interval.zero
    /// Whether it takes guests.
    fileprivate(set) var isHosting = false
    private weak var process: VirtualExecutor?

    fileprivate init(_ attempt: Attempt, in executor: VirtualExecutor) {
        self.attempt = attempt
        process = executor
        worker = executor.worker
        (seat, session) = executor.written[attempt.id] ?? (0, executor.worker.session)
        since = executor.world.now
        function = executor.known.function(of: attempt)
    }

    var id: AttemptID { attempt.id }
    var isRunning: Bool { executor != nil }

    /// Plans the next step of the function. Pauses of the process delay it, and the end of the run cancels
    /// it.
    func after(_ time: Interval, _ step: @escaping () -> Void) {
        worker.world.plan(after: time) { [self] in
            guard isRunning else { return }
            if pausedTime > .zero { after(exchange(&pausedTime, with: .zero), step) } else { step() }
        }
    }

    /// - Parameter ran: the time that the executor reports; nil for the true one.
    func finish(
        _ status: OutcomeStatus, _ reason: OutcomeReason = .none, _ value: StoredValue? = nil,
        ran: Interval? = nil
    ) {
        executor?.finish(self, AttemptEnd(id, status, reason, value, ran: ran ?? worker.world.now - since))
    }

    /// The function asks to be called again after this time.
    func snooze(for delay: Interval) {
        var end = AttemptEnd(id, .exception, .none, ran: worker.world.now - since)
        let time = (0..<4).reversed().map { UInt8(truncatingIfNeeded: delay.wireMicroseconds >> (8 * $0)) }
        // A neutral map with one key, and a number of 32 bits.
        end.summary = [0x81, 0xa9] + Array("snooze_us".utf8) + [0xce] + time
        executor?.finish(self, end)
    }

    /// The constructor of an actor has returned, or a pool has started.
    func beginHosting() {
        isHosting = true
        executor?.send(.workerStarted) { $0.writer.list(id) }
        if attempt.head.mode == .actorHost { executor?.listen(as: id) }
        executor?.proceed()
    }

    func tell(_ step: RunStep) { worker.world.workload(of: id.task.session)?.observe(step, of: self) }
}

extension VirtualExecutor {
    var host: Run? { runs.first(where: \.isHosting) }

    func take(_ record: ReceivedRecord) throws {
        announce()
        switch record.type {
        case .greeting, .devices, .spareLimit: return
        case .shutdown: return die()
        case .assign: queue.append(.run(try Attempt(record)))
        case .directAttempt: try answer(inquiry: record)
        case .retract, .stop:
            sendGathered()
            let attempt = try record.attempts[0]
            if let position = queue.firstIndex(where: { $0.attempt?.id == attempt }) {
                queue.remove(at: position)
                guard record.type == .stop else { return giveBack(attempt) }
                answered(attempt)
                send(.workerFinished, AttemptEnd(stopped: attempt, timedOut: record.flags == 1).write)
            } else if record.type == .retract {
                world.coverage.count(.retractedTooLate)
            } else if let run = runs.first(where: { $0.id == attempt }) {
                stop(run, timedOut: record.flags == 1)
            }
        case _: queue.append(.definition(record))
        }
        proceed()
    }

    private func stop(_ run: Run, timedOut: Bool) {
        run.stopped = min(run.stopped, world.now)
        run.tell(.stopArrived(timedOut: timedOut))
        if run.isStubborn || run.isHosting { return world.note("\(run.id) is stopped, and goes on") }
        finish(run, AttemptEnd(stopped: run.id, timedOut: timedOut))
    }

    private func giveBack(_ attempt: AttemptID) {
        answered(attempt)
        additionalSlots.returned.insert(attempt)
        send(.returned) { $0.writer.list(attempt) }
    }

    // MARK: Beginning

    /// Performs the requests that need not wait any longer.
    func proceed() {
        var position = 0
        while phase == .ready, !isHung, position < queue.count, host != nil || runs.count < seats {
            switch queue[position] {
            case .definition(let record):
                queue.remove(at: position)
                world.attempt { try known.take(record) }
                if record.type == .workerSetup { runInitializer(of: SessionID(record.body.number(at: 0))) }
            case .run(let attempt) where mustWait(attempt): position += 1
            case .run where binding != nil && world.faultOccurs(.executorHang):
                // An earlier task has left the process in a bad state.
                isHung = true
            case .run(let attempt):
                queue.remove(at: position)
                if let whole = complete(attempt) { begin(whole) } else { giveBack(attempt.id) }
            }
        }
        if let host, host.stopped <= world.now, runs.count == 1 { host.finish(.cancelled, .clientRequest) }
    }

    private func mustWait(_ attempt: Attempt) -> Bool {
        guard let wanted = attempt.head.host else {
            world.expect(host == nil, "an attempt waits behind a host", attempt.id.task)
            return runs.contains { $0.seat == written[attempt.id]?.seat }
        }
        return takesGuests(of: wanted) && runs.count > host?.attempt.head.concurrency ?? 0
    }

    func takesGuests(of attempt: AttemptID) -> Bool { host?.id == attempt && host?.stopped == .distantFuture }

    private func runInitializer(of session: SessionID) {
        isHung = world.faultOccurs(.initializerHang)
        guard isHung || world.faultOccurs(.initializerCrash) else { return }
        world.note("\(name) \(isHung ? "hangs" : "dies") in an initializer")
        world.clientSessions[session]?.hasInitializerFailed = true
        initializing = session
        if !isHung { die() }
    }

    /// Adds the value of the attempt that this one follows. Returns nil if that value or its host is not
    /// here.
    private func complete(_ attempt: Attempt) -> Attempt? {
        if let host = attempt.head.host, !takesGuests(of: host) { return nil }
        guard let predecessor = attempt.head.predecessor else { return attempt }
        let value = recent.last { $0.attempt == predecessor.attempt }?.value
        world.coverage.count(value == nil ? .followerReturned : .followerRan)
        guard let value else { return nil }
        var whole = attempt
        whole.payloads[1 + predecessor.dependency] = .value(value)
        return whole
    }

    func begin(_ attempt: Attempt) {
        let run = Run(attempt, in: self)
        runs.append(run)
        lastTask = run.id.task
        world.note("\(name) runs attempt \(run.id.number) of \(run.id.task)")
        if attempt.head.mode.isHost, attempt.head.mode != .actorHost {
            return run.after(.zero, run.beginHosting)
        }
        if direct.unannounced == nil { judgeBeginning(of: run) }
        if let task = world.task(run.id.task) { task.starts += 1 }
        world.workload(of: run.id.task.session)?.begin(run)
    }

    private func judgeBeginning(of run: Run) {
        let (id, head) = (run.id.task, run.attempt.head)
        world.expect(
            run.function != nil, "an executor runs a task and its function was never defined there", id)
        // The number of a function may be used again once its tasks have ended.
        if let task = world.task(id), !task.hasOutcome {
            world.expect(run.function == task.function.identity, "an attempt gets the wrong function", id)
        }
        guard head.host == nil else { return }
        let initializers = kind == .python ? world.clientSessions[id.session]?.initializers ?? 0 : 0
        world.expect(
            known.initializers(of: id.session) >= initializers, "a task runs before its initializers", id)
        let owner = worker.owner(of: id.session)
        if owner != nil { world.coverage.count(.owned) }
        guard let bound = exchange(&binding, with: (head.devices, owner)) else { return }
        world.expect(bound.devices == head.devices, "a process is given other gpus than it found before", id)
        world.expect(bound.owner == owner, "a process serves somebody beside its owner", id)
    }

    // MARK: Ending

    fileprivate func finish(_ run: Run, _ end: AttemptEnd) {
        world.note("\(name) ends \(run.id): \(end.head.status), \(end.head.reason)")
        run.tell(.ended(end.head.status, end.head.reason))
        runs.removeAll { $0 === run }
        answered(run.id)
        recent.removeAll { $0.attempt == run.id }
        if let value = end.payload.value, value.byteCount < Limits.handedOnValueBytesMax {
            if recent.count == Limits.handedOnValuesMax { recent.removeFirst() }
            recent.append((run.id, value))
        }
        if end.head.status == .value, let next = queue.first?.attempt, next.flags & Record.mayGather != 0,
            written[next.id]?.seat == run.seat
        {
            world.coverage.count(.batched)
            gathered.append(end)
        } else if !answerDirectly(end) {
            send(.workerFinished, end.write)
        }
        if world.faultOccurs(.executorUnfit) { (isHung, isUnfit) = (true, true) }
        if isUnfit, !isBusy {
            isUnfit = false
            // The reason is an empty text.
            send(.failed) { $0.writer.uint64(0) }
        }
        proceed()
    }
}
