// A simulated server around the worker core, with virtual executors. It follows the order of a turn in
// `WorkerLoop`, but has no object store and keeps no attempts for a new scheduler.

import SessionTransport
import TaskModel
import WorkerCore
import WorkerServer

final class WorkerNode: Node {
    enum Stage {
        /// The process is not running.
        case absent
        /// Executors are being started. The worker has not contacted the scheduler yet.
        case warming
        case serving
        /// The worker is drained, and waits until the scheduler has confirmed that and acknowledged the rest.
        case leaving(deadline: Instant)
    }

    let offer: WorkerOffer
    /// The number of the worker's current process.
    private(set) var generation = 0
    /// How long the next crash lasts; nil for a random time.
    var absence: Interval?
    var stage = Stage.absent
    /// Until then, its executors die as they start.
    var sickUntil = Instant.origin
    var core: WorkerStateMachine
    private var actions: [Action] = []
    var carried: [Carried?] = []
    var definitions = Definitions(executors: 0)
    var names = DefinitionNames()
    private var needs: [Definitions.Need] = []
    var held: HeldValues<Token>
    private var link = SchedulerLink()
    private var connector: Connector?
    private var events: [Connector.Event] = []
    var inbox: [(frame: Frame, connection: Int)] = []
    var lostConnections: [Int] = []
    var messages: [(place: Int, message: ExecutorMessage)] = []
    private(set) var executors: [VirtualExecutor] = []
    var repetitions = Repetitions()
    /// When it learned that attempts in additional slots had ended, by its clock.
    var asideEnds: [Instant] = []
    /// Tasks that may have ended a process which also ran others.
    var suspects: Set<TaskID> = []
    /// Whether the attempts of an earlier session are being dropped in this turn.
    private(set) var isExpelled = false
    /// Sessions whose initializer has failed here.
    private var broken: Set<SessionID> = []
    private var isDraining = false
    private var turns = 0
    private var arrivals = 0
    /// When the last complete turn took place, in true time.
    private(set) var turnBefore = Instant.origin

    init(_ index: Int, offer: WorkerOffer, world: World) {
        self.offer = offer
        held = HeldValues(bytesMax: world.setting.heldValuesBytesMax)
        core = WorkerStateMachine(Self.shape(offer))
        super.init(index, world: world)
    }

    private static func shape(_ offer: WorkerOffer) -> WorkerShape {
        WorkerShape(slots: offer.slots, kinds: offer.kinds, devices: Int(offer.amounts[.gpu] / 1_000))
    }

    private var shape: WorkerShape {
        var shape = Self.shape(offer)
        shape.waitingMax = world.setting.waitingMax
        return shape
    }

    var isRunning: Bool {
        if case .absent = stage { return false }
        return true
    }
    var attemptCount: Int { core.attemptCount }
    var session: SessionID? { connector?.id }

    // MARK: Start and end

    func start() {
        stage = .warming
        core = WorkerStateMachine(shape)
        definitions = Definitions(executors: core.executorCount)
        names = DefinitionNames()
        carried.removeAll()
        held.removeAll()
        broken.removeAll()
        suspects.removeAll()
        isExpelled = false
        executors = (0..<core.executorCount).map {
            VirtualExecutor(worker: self, place: $0, kind: core.kind(of: ExecutorIndex($0)))
        }
        connector = nil
        isDraining = false
        link = SchedulerLink()
        absorb(.workerStarted, localNow)
        runActions(localNow)
        wake()
    }

    /// The process crashes, and loses everything.
    /// - closing: whether the machine survives and closes the connection.
    func crash(closing: Bool = false) {
        guard isRunning else { return }
        connector?.vanish(closing: closing, world: world)
        end()
    }

    private func end() {
        for executor in executors { executor.vanish() }
        stage = .absent
        generation += 1
        connector = nil
        executors.removeAll()
        events.removeAll()
        inbox.removeAll()
        lostConnections.removeAll()
        messages.removeAll()
        actions.removeAll()
        core = WorkerStateMachine(Self.shape(offer))
        cancelTurn()
        let delay = absence ?? world.random.interval(.milliseconds(50), world.setting.theme.absence)
        absence = nil
        world.queue.plan(.workerStarts(worker: index, generation: generation), at: world.now + delay)
    }

    func executor(_ address: ExecutorAddress) -> VirtualExecutor? {
        guard address.workerGeneration == generation, address.place < executors.count else { return nil }
        return executors[address.place]
    }

    func uses(_ connection: Int) -> Bool { connector?.connection == connection }
    var connection: Int? { connector?.connection }
    var connectedSince: Instant? { connector?.connectedSince }

    // MARK: The turn

    override func takeTurn() {
        guard isRunning else { return }
        let now = localNow
        defer {
            turnBefore = world.now
            isExpelled = false
        }
        takeMessages(now)
        takeFrames(now)
        if link.isGivingUpDue(now: now) { startNewSession(after: .zero, now) }
        guard isRunning else { return }
        if link.isRestartDue(now: now) { join(now) }
        forwardRemovals()
        core.decide(now: now, into: &actions)
        runActions(now)
        forwardRemovals()
        if case .warming = stage, core.isWarm {
            stage = .serving
            join(now)
        }
        repeatReports(now)
        connector?.flush(now: now, world: world, into: &events)
        takeEvents(now)
        turns += 1
        if turns % world.checkInterval == 0 { core.checkInvariants() }
        planNext(now)
    }

    private func planNext(_ now: Instant) {
        var next = min(core.wakeUp, link.wakeUp, repetitions.due)
        if let connector { next = min(next, connector.link.wakeUp) }
        if case .leaving(let deadline) = stage {
            if now >= deadline || connector.map({ $0.link.isDrained && link.isDrainConfirmed }) ?? true {
                connector?.close(now: now, world: world)
                world.note(nil, at: index) { "worker \(index) has left" }
                return end()
            }
            next = min(next, deadline)
        }
        turn(byLocal: next)
    }

    private func join(_ now: Instant) {
        repetitions = Repetitions()
        let id = world.newSession()
        link.begin(id, over: link.outgoing)
        connector = Connector(id, node: index, generation: generation, policy: world.setting.policy, now: now)
        world.note(nil, at: index) { "worker \(index) joins as \(id)" }
    }

    private func takeFrames(_ now: Instant) {
        for connection in lostConnections {
            connector?.connectionLost(connection, now: now, world: world, into: &events)
        }
        lostConnections.removeAll(keepingCapacity: true)
        let frames = inbox
        inbox.removeAll(keepingCapacity: true)
        for (frame, connection) in frames {
            connector?.take(frame, over: connection, now: now, world: world, into: &events)
            takeEvents(now)
        }
    }

    private func takeEvents(_ now: Instant) {
        let taken = events
        events.removeAll(keepingCapacity: true)
        for event in taken {
            switch event {
            case .welcomed:
                link.welcomed(Welcome(epoch: Epoch(0), fields: []), now: now)
                reportRunning()
            case .interrupted: link.interrupted(giveUpAt: now + world.setting.giveUpAfter)
            case .received(let records): for record in records { take(record, now) }
            case .ended(let closed): startNewSession(after: closed ? .seconds(1) : .zero, now)
            }
        }
    }

    /// Starts a new session. The attempts of the old one are void, because the scheduler has assigned them
    /// to others.
    private func startNewSession(after delay: Interval, _ now: Instant) {
        if case .leaving = stage { return end() }
        world.note(nil, at: index) { "worker \(index) is not known any more" }
        isExpelled = true
        absorb(.expelled, now)
        definitions.forgetAll()
        held.removeAll()
        broken.removeAll()
        link.giveUp(restartAt: now + delay)
    }

    private func reportRunning() {
        for running in core.snapshot().running {
            connector?.link.outgoing.append(.workerStarted(running.attempt))
        }
        if isDraining { connector?.link.outgoing.append(.draining) }
    }

    // MARK: From the scheduler

    private func take(_ record: Record, _ now: Instant) {
        switch record {
        case .function(let function): define(function)
        case .workerSetup(let function): addSetup(function)
        case .forgetFunction(let function): definitions.forget(function.number, in: function.session)
        case .assign(let assignment): assign(assignment)
        case .retract(let attempt):
            world.note(attempt.task) { "worker \(index): is asked for attempt \(attempt.number) back" }
            guard let handle = core.find(attempt) else { return }
            if carried[Int(handle.index)]?.retractedAt == nil {
                carried[Int(handle.index)]?.retractedAt = world.now
            }
            absorb(.retractRequested(handle), now)
        case .stop(let attempt):
            guard let handle = core.find(attempt) else { return }
            if carried[Int(handle.index)]?.stopRequestedAt == nil {
                carried[Int(handle.index)]?.stopRequestedAt = world.now
            }
            absorb(.cancelRequested(handle), now)
        case .freeSlot(let attempt):
            world.note(attempt.task) { "worker \(index): gives its slot to others" }
            guard let handle = core.find(attempt) else { return }
            giveSlotAway(of: attempt, handle, now)
        case .forgetSession(let session):
            absorb(.sessionForgotten(session), now)
            definitions.forget(session)
            held.forget(session)
            broken.remove(session)
            suspects = suspects.filter { $0.session != session }
        case .value(let task, let token, let bytes): keep(token, of: task, bytes: bytes)
        case .forgetValues(let tasks): for task in tasks { held.forget(task) }
        case .drain:
            link.confirmDrain()
            if !isDraining { drain(now) }
        case .submit, .cancel, .release, .accepted, .outcome, .started, .backends, .runInside, .finished,
            .workerStarted, .returned, .draining, .blocked, .resumed, .skip, .expect, .want:
            preconditionFailure("no scheduler says this to a worker")
        }
    }

    /// The worker is asked to stop by a signal.
    func drainByItself() {
        guard case .serving = stage, !isDraining else { return }
        world.note(nil, at: index) { "worker \(index) drains by itself" }
        drain(localNow)
        wake()
    }

    private func giveSlotAway(of attempt: AttemptID, _ handle: AttemptHandle, _ now: Instant) {
        absorb(.attemptBlocked(handle), now)
        guard core.isAside(handle) else { return judgeRefusedWait(of: attempt, handle) }
        for executor in executors { executor.stepAside(attempt) }
    }

    private func drain(_ now: Instant) {
        isDraining = true
        connector?.link.outgoing.append(.draining)
        absorb(.drainRequested, now)
    }

    private func assign(_ sent: Assignment) {
        world.auditor.assignArrived(sent.attempt)
        guard var assignment = resolved(sent) else { return }
        assignment.holder = connector?.id
        if broken.contains(assignment.attempt.task.session), assignment.spec.kind == .python {
            return send(.finished(.lost(assignment.attempt, .initializerFailed)))
        }
        let spec = assignment.spec
        let function = row(
            of: Definition(session: assignment.attempt.task.session, number: spec.function))
        var order = AttemptOrder(
            id: assignment.attempt, function: function,
            kind: assignment.isConversion ? .python : spec.kind, timeout: spec.timeout, grace: spec.grace,
            rank: assignment.rank, devices: assignment.devices,
            owner: world.setting.owner(of: assignment.attempt.task.session), isCounted: assignment.isCounted,
            predecessor: assignment.predecessor)
        order.mayGather = assignment.mayGather
        guard let handle = core.admit(order) else { return send(.returned(assignment.attempt)) }
        while carried.count <= handle.index { carried.append(nil) }
        definitions.retain(function)
        arrivals += 1
        // After faults, attempts may have to be alone because others have died with them.
        let isShared = order.owner == nil && (world.options.faults == .none || !world.setting.has(.seats))
        carried[Int(handle.index)] = Carried(
            assignment: assignment, function: function, arrival: arrivals, isShared: isShared)
    }

    func send(_ record: Record) {
        connector?.link.outgoing.append(record)
        mayRepeat(record)
    }

    func absorb(_ event: Event, _ now: Instant) {
        if let name = WorkerEventName(event) { world.coverage.workerEvents.count(name) }
        core.absorb(event, now: now, into: &actions)
    }

    // MARK: From executors

    private func takeMessages(_ now: Instant) {
        let taken = messages
        messages.removeAll(keepingCapacity: true)
        for (place, message) in taken {
            let executor = ExecutorIndex(place)
            noteEndOfWait(in: executors[place])
            switch message {
            case .ready: absorb(.executorReady(executor), now)
            case .finished(let report): finish(report, executor, now)
            case .returned(let attempt):
                guard let handle = core.find(attempt) else { continue }
                absorb(.attemptReturned(handle, by: executor), now)
            case .unfit: absorb(.executorUnfit(executor), now)
            case .died:
                executors[place].endIsKnown()
                if let session = executors[place].initializing {
                    absorb(.initializerEnded(session, in: executor), now)
                } else if executors[place].diedIdle,
                    core.hasBegunNothing(executor, after: executors[place].lastTask)
                {
                    absorb(.executorWasIdle(executor), now)
                }
                forgetRetractions()
                absorb(.executorDied(executor), now)
            }
        }
    }

    private func finish(_ report: Report, _ executor: ExecutorIndex, _ now: Instant) {
        var report = report
        let ran: Interval? =
            switch report.status {
            case .value, .exception: report.ran
            case .cancelled, .lost, .timedOut, .refused: nil
            }
        guard
            let (verdict, handle) = core.finish(
                report.attempt, status: report.status, ran: ran, by: executor, now: now, into: &actions)
        else { return }
        release(handle)
        suspects.remove(report.attempt.task)
        switch verdict {
        case .forward: break
        case .forwardAs(let status, let reason):
            report.status = status
            report.reason = reason
            report.value = nil
        case .discard, .stale: return
        }
        if report.status == .value, let token = report.value {
            report.isHeld = held.keep(made: token, of: report.attempt.task, bytes: Int(report.valueBytes))
        }
        send(.finished(report))
    }

    func injectFault(isMemory: Bool, at place: Int) {
        let executor = ExecutorIndex(place)
        let now = localNow
        if isMemory { executors[place].exceedMemory() }
        absorb(isMemory ? .memoryExceeded(executor) : .executorBroke(executor), now)
        runActions(now)
        wake()
    }

    // MARK: Actions

    private func runActions(_ now: Instant) {
        // An action may lead to further ones.
        var next = 0
        while next < actions.count {
            run(actions[next], now)
            next += 1
        }
        actions.removeAll(keepingCapacity: true)
    }

    private func run(_ action: Action, _ now: Instant) {
        world.count(WorkerActionName(action))
        judge(action)
        switch action {
        case .start(let executor):
            definitions.started(executor)
            while executors.count <= executor.int {
                let place = executors.count
                let kind = core.kind(of: ExecutorIndex(place))
                executors.append(VirtualExecutor(worker: self, place: place, kind: kind))
            }
            executors[executor.int].start()
        case .send(let handle, let seat, _):
            let executor = seat.executor
            guard let sent = carried[Int(handle.index)] else {
                return world.complain("worker \(index) sends an attempt that it dropped", nil)
            }
            definitions.needs(of: sent.function, at: executor, into: &needs)
            for need in needs {
                if let request = request(for: need) { executors[executor.int].write(request) }
            }
            needs.removeAll(keepingCapacity: true)
            world.note(sent.assignment.attempt.task) {
                "worker \(index): sends it to executor \(executor.int)"
            }
            executors[executor.int].write(sent.assignment, to: seat, isBatched: core.isBatched(handle))
            if core.isAside(handle) { executors[executor.int].stayAside(sent.assignment) }
        case .retract(let handle, let executor):
            // The outcome may have arrived after this decision of the core, in the same turn.
            guard let attempt = core.id(of: handle) else { break }
            world.note(attempt.task) {
                "worker \(index): asks executor \(executor.int) for attempt \(attempt.number) back"
            }
            executors[executor.int].write(.retract(attempt))
        case .stop(let handle, let executor, let timedOut):
            if let attempt = core.id(of: handle) {
                executors[executor.int].write(.stop(attempt, timedOut: timedOut))
            }
        case .probe(let handle, let executor):
            guard let attempt = core.id(of: handle) else { break }
            let activity = executors[executor.int].activity(at: attempt)
            absorb(.probed(handle, executor, activity), now)
        case .kill(let executor, let cause): executors[executor.int].kill(cause)
        case .retire(let executor): executors[executor.int].kill(.retired)
        case .reportReturned(let handle):
            if let attempt = attempt(handle) { send(.returned(attempt)) }
            release(handle)
        case .reportStarted(let handle):
            if let attempt = attempt(handle) { send(.workerStarted(attempt)) }
        case .conclude(let handle, let status, let reason, _):
            if let attempt = attempt(handle) {
                if reason == .initializerFailed { broken.insert(attempt.task.session) }
                send(
                    .finished(
                        Report(
                            attempt: attempt, status: status, reason: reason, value: nil, codec: .raw,
                            ran: .zero)))
            }
            release(handle)
        case .forget(let handle): release(handle)
        case .leave: stage = .leaving(deadline: localNow + .seconds(2))
        }
    }

    private func attempt(_ handle: AttemptHandle) -> AttemptID? {
        guard let known = carried[Int(handle.index)] else {
            world.complain("worker \(index) speaks of an attempt that it dropped", nil)
            return nil
        }
        return known.assignment.attempt
    }

    private func release(_ handle: AttemptHandle) {
        if let gone = carried[Int(handle.index)] { definitions.release(gone.function) }
        carried[Int(handle.index)] = nil
    }
}
