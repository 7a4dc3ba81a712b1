// How an executor runs tasks, and what their functions do.

import TaskModel
import WorkerCore

/// One run of an attempt in a seat of an executor.
struct VirtualRun {
    let assignment: Assignment
    /// Distinguishes the run from others of the same process.
    let number: UInt64
    let since: Instant
    /// Whether the process will crash during the run because of a fault.
    var isFatal = false
    /// When the worker must have killed the process at the latest, because the attempt ignores that it was
    /// stopped.
    var killDue = Instant.distantFuture
    /// When the process was told to stop the attempt.
    var stopped = Instant.distantFuture
    /// How long the run has been paused.
    var pausedTime = Interval.zero
}

extension VirtualExecutor {
    func stop(_ attempt: AttemptID, timedOut: Bool) {
        if let position = queue.firstIndex(where: { $0.attempt == attempt }) {
            queue.remove(at: position)
            return giveBack(attempt)
        }
        guard let seat = seats.firstIndex(where: { $0?.assignment.attempt == attempt }), var run = seats[seat]
        else { return }
        run.stopped = min(run.stopped, world.now)
        let spec = run.assignment.spec
        world.auditor.stopArrived(run.assignment, timedOut: timedOut, ran: world.now - run.since)
        if spec.isStubborn {
            world.note(attempt.task) { "its function swallows the exception" }
            let grace = Interval(nanoseconds: spec.grace.nanoseconds / 94 * 100)
            run.killDue = min(run.killDue, world.now + grace + .milliseconds(1))
        }
        seats[seat] = run
        if spec.isStubborn { return }
        let status: OutcomeStatus = timedOut ? .timedOut : .cancelled
        finish(seat, status, timedOut ? .executionTimeout : .clientRequest, value: nil)
    }

    /// If this attempt was sent here, its seat belongs to an additional slot from now on. The attempt may
    /// have ended, and the next one begun, before the worker knew that it waits.
    func stepAside(_ attempt: AttemptID) {
        guard let seat = written[attempt], !returned.contains(attempt) else { return }
        // The answer is still on its way, so for the worker the wait only begins.
        if unanswered[seat] == 0 { hasWaited = true }
        guard unanswered[seat] > 0, aside.insert(seat).inserted else { return }
        asideRuns[seat] = (world.now, [attempt])
        if let run = seats[seat] { asideRuns[seat]?.attempts.insert(run.assignment.attempt) }
        if let run = seats[seat] { world.auditor.steppedAside(run.assignment, on: worker.index) }
    }

    /// A follower was sent while its predecessor's answer was on its way, so the additional slot goes on.
    func stayAside(_ follower: Assignment) {
        guard let predecessor = follower.predecessor, let seat = written[follower.attempt] else { return }
        if aside.insert(seat).inserted { asideRuns[seat] = (world.now, [predecessor]) }
    }

    // MARK: Beginning

    func runNext() {
        for seat in seats.indices { runNext(in: seat) }
    }

    private func runNext(in seat: Int) {
        guard seats[seat] == nil else { return }
        guard !isHung, let assignment = takeNext(in: seat) else { return }
        if runs > 0, world.faultOccurs(.executorHang) {
            // An earlier task has left the process in a bad state, so it does not start the next attempt.
            isHung = true
            queue.insert(.run(assignment, seat: seat), at: 0)
            return
        }
        runs += 1
        var run = VirtualRun(assignment: assignment, number: runs, since: world.now)
        seats[seat] = run
        lastTask = assignment.attempt.task
        judgeBeginning(of: assignment, in: seat)
        var duration = ordinaryDuration(of: assignment.spec) * world.slowness(of: worker.index)
        if assignment.isConversion { duration = .microseconds(150) }
        if world.faultOccurs(.executorCrash) {
            duration = Interval(nanoseconds: duration.nanoseconds / 3)
            run.isFatal = true
            seats[seat] = run
        }
        let behaves = !assignment.isConversion && !run.isFatal
        if assignment.spec.behaviour == .parent, behaves {
            return world.beganParent(assignment, in: address, run: run.number)
        }
        if assignment.spec.behaviour == .endless, behaves { return }
        world.queue.plan(.runEnds(address, run: run.number), at: world.now + duration)
    }

    private func judgeBeginning(of assignment: Assignment, in seat: Int) {
        let task = assignment.attempt.task
        world.note(task, at: worker.index) {
            "executor \(worker.index).\(place) runs attempt \(assignment.attempt.number)"
        }
        world.auditor.runStarted(assignment, on: worker.index, isAside: aside.contains(seat))
        worker.judgeBeginning(of: assignment, since: pausedUntil)
        judgeWaitingAside(assignment, in: seat)
        if assignment.holder != worker.session {
            world.complain("an executor starts an attempt that its worker's session lacks", task)
        }
        if devices ?? assignment.devices != assignment.devices {
            world.complain("a process is given other gpus than it found before", task)
        }
        devices = assignment.devices
        judgeCompany(of: task)
        let initializers = kind == .python ? world.initializers(of: task.session) : 0
        if let lacking = known.lacks(for: assignment, initializers: initializers) {
            world.complain("an executor runs a task and \(lacking)", task)
        }
    }

    /// Checks with whom a task shares its process.
    private func judgeCompany(of task: TaskID) {
        let wanted = world.setting.owner(of: task.session)
        if (owner ?? wanted) != wanted { world.complain("a process serves somebody beside its owner", task) }
        owner = .some(wanted)
        if wanted != nil { world.coverage.count(.owned) }
        let tasks = seats.compactMap { $0?.assignment.attempt.task }
        let isSuspect = tasks.contains { worker.suspects.contains($0) }
        if tasks.count > 1 { world.coverage.count(.seatsShared) }
        if isSuspect, tasks.count == 1 { world.coverage.count(.suspectAlone) }
        if isSuspect, tasks.count > 1 {
            world.complain("a task that may have ended a process runs beside others", task)
        }
    }

    /// Performs all requests before the next attempt of this seat, and returns that attempt.
    private func takeNext(in seat: Int) -> Assignment? {
        var position = 0
        while position < queue.count {
            if let other = queue[position].seat, other != seat {
                position += 1
                continue
            }
            let request = queue.remove(at: position)
            if case .run(let assignment, _) = request {
                if let whole = complete(assignment) { return whole }
                giveBack(assignment.attempt)
                continue
            }
            if let wrong = known.take(request) { world.complain(wrong, nil) }
            guard case .setUp(let function) = request else { continue }
            if !survivesInitializer(of: function.session) { return nil }
        }
        return nil
    }

    private func survivesInitializer(of session: SessionID) -> Bool {
        if world.faultOccurs(.initializerHang) {
            world.auditor.initializerCrashed(session)
            initializing = session
            isHung = true
            return false
        }
        if world.faultOccurs(.initializerCrash) {
            world.note(nil, at: worker.index) { "executor \(worker.index).\(place) dies in an initializer" }
            world.auditor.initializerCrashed(session)
            initializing = session
            die()
            return false
        }
        return true
    }

    /// Adds the value that is passed on from the attempt which this one follows; nil if the value is not
    /// here.
    private func complete(_ assignment: Assignment) -> Assignment? {
        guard let predecessor = assignment.predecessor else { return assignment }
        guard recent.contains(predecessor) else {
            world.coverage.count(.followerReturned)
            return nil
        }
        var whole = assignment
        for position in whole.inputs.indices where whole.inputs[position].task == predecessor.task {
            whole.inputs[position].value = Token(of: predecessor)
        }
        world.coverage.count(.followerRan)
        return whole
    }

    // MARK: Ending

    func runEnds(in seat: Int) {
        guard var run = seats[seat] else { return }
        if run.pausedTime > .zero {
            world.queue.plan(.runEnds(address, run: run.number), at: world.now + run.pausedTime)
            run.pausedTime = .zero
            seats[seat] = run
            return
        }
        let running = run.assignment
        if worker.turnBefore > run.killDue {
            world.complain("a task that does not stop outlives its grace period", running.attempt.task)
        }
        if run.isFatal { return die() }
        if running.isConversion {
            if let source = running.inputs.first?.task, world.auditor.task(source)?.spec.isOpaque == true {
                return finish(seat, .exception, .notSerializable, value: nil)
            }
            return finish(seat, .value, .none, value: running.inputs.first?.value, codec: .neutral)
        }
        if world.losesAttempt(on: worker.offer.engine) { return finish(seat, .lost, .workerLost, value: nil) }
        if let engine, !engine.canLoad(running.spec) {
            return finish(seat, .exception, .functionNotLoadable, value: nil)
        }
        let ordinal = world.auditor.runs(of: running.attempt.task)
        switch running.spec.behaviour {
        case .kills(let times) where ordinal <= times:
            world.coverage.count(.poisonTask)
            die()
        case .killsWorker(let times) where ordinal <= times:
            world.coverage.count(.poisonForWorkers)
            worker.crash(closing: true)
        case .exceedsMemory(let times) where ordinal <= times:
            worker.injectFault(isMemory: true, at: place)
        case .raises(let times) where ordinal <= times:
            finish(seat, .exception, .none, value: nil)
        case .unloadable(let times) where ordinal <= times:
            finish(seat, .exception, .functionNotLoadable, value: nil)
        case .notSerializable:
            finish(seat, .exception, .notSerializable, value: nil)
        case .value, .raises, .unloadable, .kills, .killsWorker, .exceedsMemory, .endless, .parent:
            let value = Token(of: running.attempt)
            finish(seat, .value, .none, value: value, codec: running.spec.codec)
        }
    }

    /// The engine that its worker represents.
    private var engine: Engine? {
        worker.offer.engine == 0 ? nil : world.setting.engines[Int(worker.offer.engine)]
    }

    private var overhead: Interval { engine?.overhead ?? .zero }

    private func ordinaryDuration(of spec: TaskSpec) -> Interval {
        engine.map { $0.duration(of: spec) + $0.overhead } ?? spec.duration
    }

    func noteEnd(of run: VirtualRun) {
        guard run.pausedTime == .zero, pausedUntil <= world.now, worker.pausedUntil <= world.now else {
            return
        }
        let undisturbed = max(run.since, pausedUntil, worker.pausedUntil)
        if run.stopped == .distantFuture { worker.judgeRunningOn(run.assignment, since: undisturbed) }
        world.auditor.runIsOver(
            run.assignment, since: undisturbed, stopped: run.stopped, on: worker.index)
    }

    private func finish(
        _ seat: Int, _ status: OutcomeStatus, _ reason: OutcomeReason, value: Token?, codec: Codec = .raw
    ) {
        guard let run = seats[seat] else { return }
        let running = run.assignment
        let report = Report(
            attempt: running.attempt, status: status, reason: reason, value: value, codec: codec,
            ran: max(.zero, world.now - run.since + overhead * -1),
            valueBytes: value == nil ? 0 : running.spec.valueBytes)
        world.note(running.attempt.task, at: worker.index) {
            "executor \(worker.index).\(place): \(status) \(reason)"
        }
        noteEnd(of: run)
        world.auditor.runEnded(running, on: worker.index)
        if value != nil, Int(running.spec.valueBytes) < Limits.handedOnValueBytesMax {
            if recent.count == Limits.handedOnValuesMax { recent.removeFirst() }
            recent.append(running.attempt)
        }
        seats[seat] = nil
        answered(running.attempt)
        runs += 1
        if reason == .functionNotLoadable {
            _ = world.auditor.update(running.attempt.task) { $0.runsNotLoaded += 1 }
        }
        if status == .value, case .run(let next, seat)? = queue.first, next.isBatched {
            world.coverage.count(.batched)
            gathered.append(report)
        } else {
            send(.finished(report), after: world.random.interval(.microseconds(5), .microseconds(40)))
        }
        if world.faultOccurs(.executorUnfit) {
            isHung = true
            isUnfit = true
        }
        if isUnfit, !isBusy {
            isUnfit = false
            send(.unfit, after: .microseconds(5))
        }
        runNext()
    }
}
