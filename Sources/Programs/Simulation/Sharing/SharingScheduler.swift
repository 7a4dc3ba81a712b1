import SchedulerCore
import TaskModel

/// What a worker reports.
enum SharingReport {
    case started(AttemptID)
    case returned(AttemptID)
    case finished(AttemptID, OutcomeStatus, OutcomeReason, ran: Interval)
    case goodbye

    var attempt: AttemptID? {
        switch self {
        case .started(let attempt), .returned(let attempt), .finished(let attempt, _, _, _): attempt
        case .goodbye: nil
        }
    }
}

/// The server around the scheduler's core in the world of shared executors.
final class SharingScheduler {
    private var core = Scheduler(SharingScheduler.settings)
    private var actions: [SchedulerCore.Action] = []
    private var facts: [StoredFact] = []
    private var turnAt = Instant.distantFuture
    /// Workers that a new leader has not heard from.
    private var awaited = 0
    private var permits: [DirectCaller.Offer] = []
    /// The reports about direct calls that have come before the client's answer.
    private var early: [TaskID: [SharingReport]] = [:]
    private unowned let world: SharingWorld

    private static var settings: SchedulerSettings {
        var settings = SchedulerSettings()
        (settings.keepsFacts, settings.unservableGrace, settings.dropsPerTurnMax) = (true, nil, 16)
        return settings
    }

    init(world: SharingWorld) { self.world = world }

    var taskCount: Int {
        let status = core.status()
        return status.waiting + status.delayed + status.ready + status.held + status.kept
    }

    func explain(_ task: SharedTask) -> String { "\(core.task(task.id).flatMap { core.explain($0) } as Any)" }

    // MARK: Clients

    func open(_ id: SessionID) {
        _ = core.openSession(id, tasksMax: 100_000, incarnation: 1, into: &actions)
        settle()
    }

    func close(_ id: SessionID) { if let session = core.session(id) { absorb(.sessionClosed(session)) } }

    func submit(_ task: SharedTask) {
        guard let session = core.session(task.id.session) else { return }
        _ = core.submit(
            session, sequence: task.id.sequence, function: FunctionKey(task.actor == nil ? 0 : 1),
            requirement: RequirementID(0), options: task.options,
            dependencies: task.dependency.map { [$0] } ?? [],
            now: world.now, into: &actions)
        settle()
    }

    func cancel(_ task: SharedTask, alsoRunning: Bool) {
        guard let handle = core.task(task.id) else { return }
        world.note("\(task.id) is cancelled")
        (task.isCancelled, task.isStopped) = (true, task.isStopped || alsoRunning)
        absorb(.cancelRequested(handle, alsoRunning ? .evenIfRunning : .unlessBegun))
    }

    func release(_ task: SharedTask) {
        if let session = core.session(task.id.session) {
            absorb(.released(session, first: task.id.sequence, count: 1))
        }
    }

    // MARK: Workers

    func add(_ worker: SharingWorker) {
        worker.handle = core.openWorker(
            world.newID(), slots: UInt32(worker.slots), provides: [RequirementID(0)])
        settle()
    }

    func drain(_ worker: SharingWorker) { if let handle = worker.handle { absorb(.drainRequested(handle)) } }

    func remove(_ worker: SharingWorker, _ departure: Departure) {
        if let handle = worker.handle.take() { absorb(.workerLeft(handle, departure)) }
    }

    func take(_ report: SharingReport, from worker: SharingWorker) {
        guard let handle = worker.handle else { return }
        guard let attempt = report.attempt else { return remove(worker, .closed) }
        if let session = core.session(attempt.task.session),
            core.mayBeDirect(attempt.task.sequence, of: session)
        {
            world.count(.reportBeforeAnswer)
            return early[attempt.task, default: []].append(report)
        }
        take(report, by: handle)
    }

    private func take(_ report: SharingReport, by handle: WorkerHandle) {
        switch report {
        case .goodbye: break
        case .started(let attempt):
            if let task = core.task(attempt.task) {
                absorb(.attemptStarted(task, attempt: attempt.number, by: handle))
            }
        case .returned(let attempt):
            if let task = core.task(attempt.task) {
                absorb(.attemptReturned(task, attempt: attempt.number, by: handle))
            }
        case .finished(let attempt, let status, let reason, let ran):
            guard let task = core.task(attempt.task) else { return }
            let report = AttemptReport(
                task: task, attempt: attempt.number, worker: handle, status: status, reason: reason,
                codec: .pickle,
                ranMicroseconds: ran.wireMicroseconds)
            let verdict =
                core.awaitsDirectAnswer(task)
                ? core.finishDirect(report, now: world.now, into: &actions)
                : core.finish(report, now: world.now, into: &actions)
            if verdict == .committed {
                if status == .value, ran < .milliseconds(5) { offer(after: task, on: handle) }
                world.tasks[attempt.task]?.ends(status, reason, attempt: attempt.number)
            }
            if verdict == .dropped, status == .cancelled, world.tasks[attempt.task]?.isActor == true {
                world.count(.actorMoved)
            }
            settle()
        }
    }

    // MARK: Direct calls

    func take(_ answer: DirectCaller.Answer, to task: SharedTask, sentBy offer: DirectCaller.Offer) {
        guard let handle = core.task(task.id) else { return }
        let (attempt, reports) = (
            AttemptID(task: task.id, number: 1), early.removeValue(forKey: task.id) ?? []
        )
        switch answer {
        case .value: take(.finished(attempt, .value, .none, ran: task.runTime), by: offer.worker)
        case .notBegun: absorb(.direct(.returned(handle)))
        case .mayHaveBegun:
            let worker = world.workers.first { $0.handle == offer.worker }
            if worker == nil { for report in reports { take(report, by: offer.worker) } }
            if reports.allSatisfy({ if case .started = $0 { true } else { false } }) {
                worker?.send(.inquire(attempt, host: offer.host))
            }
            absorb(.direct(.handedOver(handle, to: worker?.handle, hostAttempt: offer.host.number)))
            if worker != nil { for report in reports { take(report, by: offer.worker) } }
        }
    }

    private func offer(after task: TaskHandle, on worker: WorkerHandle) {
        guard let call = world.tasks[core.id(of: task)], call.caller != nil,
            case .guest(let attempt) = core.sharingOrder(of: task), let host = core.task(attempt.task),
            core.takesCalls(host: host, attempt: attempt.number),
            let executor = world.workers.first(where: { $0.handle == worker })?.executor(of: attempt)
        else { return }
        let offer = DirectCaller.Offer(executor: executor, host: attempt, worker: worker)
        call.offer = offer
        guard executor.permit != attempt else { return }
        executor.permit = attempt
        permits.append(offer)
        let opened = DirectEvent.permit(host: host, attempt: attempt.number, isOpen: true)
        core.absorb(.direct(opened), now: world.now, into: &actions)
    }

    private func reviewPermits() {
        for permit in exchange(&permits, with: []) {
            let (host, attempt) = (core.task(permit.host.task), permit.host.number)
            if let host, core.takesCalls(host: host, attempt: attempt) {
                permits.append(permit)
                continue
            }
            if permit.executor.permit == permit.host { permit.executor.permit = nil }
            guard let host, core.isHeld(host: host, attempt: attempt) else { continue }
            if permit.executor.isQuiet {
                absorb(.direct(.permit(host: host, attempt: attempt, isOpen: false)))
            } else {
                permits.append(permit)
                settle(turnAt: world.now + .milliseconds(50))
            }
        }
    }

    // MARK: Failover

    func failOver() {
        guard awaited == 0 else { return }
        world.note("another scheduler takes over")
        for caller in world.callers { caller.close() }
        for permit in exchange(&permits, with: []) { permit.executor.permit = nil }
        core = Scheduler(Self.settings)
        for fact in facts { core.replay(fact, into: &actions) }
        actions = []
        let returning = world.workers.filter { $0.handle != nil }
        for worker in returning { worker.loseScheduler() }
        awaited = returning.count
        absorb(.leadTaken(awaitsWorkers: awaited > 0))
        for worker in returning {
            world.plan(after: world.upTo(.milliseconds(500))) { [unowned self] in
                if worker.isAlive { welcomeBack(worker) }
                awaited -= 1
                if awaited == 0 { absorb(.workersReturned) }
            }
        }
    }

    private func welcomeBack(_ worker: SharingWorker) {
        let handle = core.openWorker(world.newID(), slots: UInt32(worker.slots), provides: [RequirementID(0)])
        worker.handle = handle
        func adopt(_ attempt: AttemptID) -> Bool {
            guard let task = core.task(attempt.task) else { return false }
            let survivor = SurvivingAttempt(
                task: task, attempt: attempt.number, worker: handle, devices: 0, wasKnown: true)
            return core.adopt(survivor, now: world.now, into: &actions)
        }
        // All this is one frame, so no turn comes in between.
        for report in worker.takeUnheard() {
            guard case .finished(let attempt, let status, _, _) = report, status != .cancelled, adopt(attempt)
            else { continue }
            take(report, from: worker)
        }
        for session in worker.sessions.sorted(by: { $0.rawValue < $1.rawValue }) {
            if let known = core.session(session) {
                core.absorb(.sessionKnown(known, by: handle), now: world.now, into: &actions)
            } else {
                worker.send(.forgetSession(session))
            }
        }
        for attempt in worker.heldAttempts {
            if !adopt(attempt) {
                worker.send(.disown(attempt))
            } else if let task = world.tasks[attempt.task], task.sharing != .none, !task.isActor {
                world.count(.guestAdopted)
            }
        }
        worker.resume()
        if worker.isDraining { core.absorb(.workerDraining(handle), now: world.now, into: &actions) }
        settle()
    }

    // MARK: Turns

    private func absorb(_ event: SchedulerCore.Event) {
        core.absorb(event, now: world.now, into: &actions)
        settle()
    }

    /// Performs the actions, and plans a turn, which several events may share.
    private func settle(turnAt due: Instant? = nil) {
        while !actions.isEmpty {
            let running = actions
            actions = []
            var recorded: UInt64?
            for action in running { recorded = perform(action) ?? recorded }
            if let recorded { core.absorb(.recorded(upTo: recorded), now: world.now, into: &actions) }
        }
        let due = max(due ?? world.now + world.upTo(.microseconds(50)), world.now)
        guard due < turnAt else { return }
        turnAt = due
        world.plan(at: due) { [unowned self] in if turnAt == due { turn() } }
    }

    private func turn() {
        turnAt = .distantFuture
        core.decide(now: world.now, into: &actions)
        settle(turnAt: .distantFuture)
        reviewPermits()
        if let violation = core.checkInvariants() {
            world.expect(false, "the scheduler core's invariants: \(violation)")
        }
        if let wakeUp = core.wakeUp { settle(turnAt: max(wakeUp, world.now + .microseconds(10))) }
    }

    /// - Returns: the number of the record, if the action is one.
    private func perform(_ action: SchedulerCore.Action) -> UInt64? {
        func send(_ command: SharingCommand, to handle: WorkerHandle) {
            world.workers.first { $0.handle == handle }?.send(command)
        }
        func name(_ task: TaskHandle, _ number: UInt32) -> AttemptID {
            AttemptID(task: core.id(of: task), number: number)
        }
        switch action {
        case .record(let number, _):
            var stored = StoredFact(core.fact(number))
            if case .submitted(let submission) = stored.fact,
                let dependency = world.tasks[submission.task]?.dependency
            {
                stored.dependencies = [dependency]
            }
            facts.append(stored)
            return number
        case .assign(let task, let attempt, let worker, _, _):
            send(.assign(name(task, attempt), core.sharingOrder(of: task)), to: worker)
        case .retract(let task, let attempt, let worker): send(.retract(name(task, attempt)), to: worker)
        case .stop(let task, let attempt, let worker): send(.stop(name(task, attempt)), to: worker)
        case .freeSlot(let task, let attempt, let worker): send(.freeSlot(name(task, attempt)), to: worker)
        case .forgetSession(let worker, let session): send(.forgetSession(session), to: worker)
        case .drain(let worker): send(.drain, to: worker)
        case .conclude(let task, let status, let reason, _):
            if core.isCurrent(task) { world.tasks[core.id(of: task)]?.ends(status, reason, attempt: nil) }
        case .accept, .supply, .runInside, .deliver, .notifyStarted, .forget, .dropValue, .recompute,
            .discardValue, .deliverLoss, .blame:
            break
        }
        return nil
    }
}
