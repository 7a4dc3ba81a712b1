import SchedulerCore
import TaskModel
import WorkerCore

/// What the scheduler tells a worker.
enum SharingCommand {
    case assign(AttemptID, SharingOrder)
    case inquire(AttemptID, host: AttemptID)
    case retract(AttemptID)
    case stop(AttemptID)
    case freeSlot(AttemptID)
    case disown(AttemptID)
    case forgetSession(SessionID)
    case drain
}

/// Delivers in order, after random delays, until it is cut.
final class OrderedLine {
    private var lastAt = Instant.origin
    private var generation = 0
    private unowned let world: SharingWorld

    init(_ world: SharingWorld) { self.world = world }

    func send(_ arrive: @escaping () -> Void) {
        lastAt = max(lastAt, world.now + world.upTo(.microseconds(world.random.happens(20) ? 20_000 : 200)))
        world.plan(at: lastAt) { [self, sentIn = generation] in if generation == sentIn { arrive() } }
    }

    func cut() { generation += 1 }
}

/// The server around a worker's core in the world of shared executors.
final class SharingWorker {
    let slots: Int
    /// Nil while no scheduler knows it.
    var handle: WorkerHandle?
    private(set) var isAlive = true
    private(set) var isDraining = false
    private(set) var sessions: Set<SessionID> = []
    private var core: WorkerStateMachine
    private var actions: [WorkerCore.Action] = []
    private let function: FunctionRow
    private var orders: [UInt32: AttemptOrder] = [:]
    private var executors: [Int: SharingExecutor] = [:]
    /// Reports that have not arrived.
    private var unheard: ArraySlice<SharingReport> = []
    private let inbound: OrderedLine
    private let outbound: OrderedLine
    private var turnAt = Instant.distantFuture
    private unowned let world: SharingWorld

    init(slots: Int, world: SharingWorld) {
        (self.slots, self.world) = (slots, world)
        (inbound, outbound) = (OrderedLine(world), OrderedLine(world))
        var kinds = KindTable<ExecutorTraits?>(repeating: nil)
        kinds[.python] = .python(spares: world.random.below(2))
        var core = WorkerStateMachine(WorkerShape(slots: slots, kinds: kinds))
        function = core.addFunction()
        self.core = core
    }

    var attempts: Int { core.attemptCount }
    var heldAttempts: [AttemptID] { core.heldAttempts().map(\.id) }

    func join() {
        absorb(.workerStarted)
        world.scheduler.add(self)
    }

    // MARK: The scheduler

    func send(_ command: SharingCommand) { inbound.send { [unowned self] in take(command) } }

    private func take(_ command: SharingCommand) {
        func ask(_ attempt: AttemptID, _ event: (AttemptHandle) -> WorkerCore.Event) {
            if let handle = core.find(attempt) { absorb(event(handle)) }
        }
        guard isAlive else { return }
        world.note("worker with \(slots) slots is told: \(command)")
        switch command {
        case .assign(let attempt, let sharing): admit(attempt, sharing)
        case .inquire(let attempt, let host): inquire(attempt, of: host)
        case .retract(let attempt): ask(attempt) { .retractRequested($0) }
        case .stop(let attempt): ask(attempt) { .cancelRequested($0) }
        case .freeSlot(let attempt): ask(attempt) { .attemptBlocked($0) }
        case .disown(let attempt):
            ask(attempt) { .attemptDisowned($0) }
            if world.tasks[attempt.task] == nil, core.find(attempt).map({ core.isAside($0) }) == true {
                world.count(.hostOutlasted)
            }
        case .forgetSession(let session):
            sessions.remove(session)
            absorb(.sessionForgotten(session))
        case .drain:
            isDraining = true
            absorb(.drainRequested)
        }
    }

    func order(_ attempt: AttemptID, _ sharing: SharingOrder) -> AttemptOrder {
        var order = AttemptOrder(
            id: attempt, function: function, kind: .python, timeout: world.tasks[attempt.task]?.timeout,
            grace: .seconds(1))
        switch sharing {
        case .none: break
        case .poolHost(let kind): order.hosting = HostOrder(concurrency: kind.concurrency, isActor: false)
        case .actorHost(let concurrency): order.hosting = HostOrder(concurrency: concurrency, isActor: true)
        case .guest(let host): order.host = host
        }
        return order
    }

    private func admit(_ attempt: AttemptID, _ sharing: SharingOrder) {
        let order = order(attempt, sharing)
        sessions.insert(attempt.task.session)
        guard let handle = core.admit(order) else { return report(.returned(attempt)) }
        orders[handle.index] = order
        planTurn(at: world.now + world.upTo(.microseconds(30)))
    }

    private func report(_ report: SharingReport) {
        unheard.append(report)
        guard handle != nil else { return }
        outbound.send { [unowned self] in world.scheduler.take(unheard.removeFirst(), from: self) }
    }

    func loseScheduler() {
        handle = nil
        inbound.cut()
        outbound.cut()
    }

    func takeUnheard() -> [SharingReport] {
        defer { unheard = [] }
        return Array(unheard)
    }

    func resume() {
        for attempt in core.snapshot().running.map(\.attempt) + core.runningGuests() {
            report(.started(attempt))
        }
    }

    // MARK: Direct calls

    func executor(of host: AttemptID) -> SharingExecutor? { executors.values.first { $0.hosts(host) } }

    func announced(_ attempt: AttemptID, of host: AttemptID, since: Instant) {
        guard isAlive else { return }
        if core.find(attempt) == nil { _ = admit(direct: attempt, of: host) }
        told(about: attempt) { .directCallBegan($0, microsecondsAgo: (world.now - since).wireMicroseconds) }
        if !sessions.contains(attempt.task.session) { told(about: attempt) { .attemptDisowned($0) } }
    }

    private func inquire(_ attempt: AttemptID, of host: AttemptID) {
        guard core.find(attempt) == nil else { return }
        if let executor = admit(direct: attempt, of: host) { return executor.inquire(attempt) }
        performActions()
        report(.returned(attempt))
    }

    private func admit(direct attempt: AttemptID, of host: AttemptID) -> SharingExecutor? {
        let order = order(attempt, .guest(of: host))
        guard let (handle, executor) = core.admit(direct: order) else { return nil }
        orders[handle.index] = order
        planTurn(at: world.now + world.upTo(.microseconds(30)))
        return executors[executor.int]
    }

    // MARK: Faults

    /// - Parameter atOnce: false if it is only cut off, and goes on for a while after it was given up.
    func die(atOnce: Bool) {
        world.note("worker with \(slots) slots \(atOnce ? "dies" : "is cut off")")
        inbound.cut()
        outbound.cut()
        world.scheduler.remove(self, atOnce ? .gone : .silent)
        if atOnce { end() } else { world.plan(after: world.upTo(.seconds(5))) { [unowned self] in end() } }
    }

    private func end() {
        isAlive = false
        for executor in executors.values { executor.end() }
    }

    func crashExecutor() {
        if !executors.isEmpty { executors[random(executors.keys.sorted())]?.crash() }
    }

    private func random(_ places: [Int]) -> Int { world.random.element(of: places) }

    // MARK: Executors

    func absorb(_ event: WorkerCore.Event) {
        guard isAlive else { return }
        core.absorb(event, now: world.now, into: &actions)
        planTurn(at: world.now + world.upTo(.microseconds(30)))
    }

    func told(about attempt: AttemptID, _ event: (AttemptHandle) -> WorkerCore.Event) {
        if let handle = core.find(attempt) { absorb(event(handle)) }
    }

    func finished(_ attempt: AttemptID, _ status: OutcomeStatus, ran: Interval, by executor: ExecutorIndex) {
        guard isAlive,
            let (verdict, _) = core.finish(
                attempt, status: status, ran: ran, by: executor, now: world.now, into: &actions)
        else { return }
        switch verdict {
        case .forward: report(.finished(attempt, status, .none, ran: ran))
        case .forwardAs(let status, let reason): report(.finished(attempt, status, reason, ran: ran))
        case .discard, .stale: break
        }
        planTurn(at: world.now + world.upTo(.microseconds(30)))
    }

    private func planTurn(at due: Instant) {
        guard due < turnAt else { return }
        turnAt = due
        world.plan(at: due) { [unowned self] in if turnAt == due, isAlive { turn() } }
    }

    private func turn() {
        turnAt = .distantFuture
        core.decide(now: world.now, into: &actions)
        performActions()
        core.checkInvariants()
        if core.wakeUp < .distantFuture { planTurn(at: max(core.wakeUp, world.now + .microseconds(10))) }
    }

    private func performActions() {
        var next = 0
        while next < actions.count {
            perform(actions[next])
            next += 1
        }
        actions = []
    }

    private func perform(_ action: WorkerCore.Action) {
        func order(_ handle: AttemptHandle) -> AttemptOrder { orders[handle.index]! }
        switch action {
        case .start(let index): executors[index.int] = SharingExecutor(index, of: self, world: world)
        case .send(let handle, let seat, _): executors[seat.executor.int]?.send(order(handle))
        case .retract(let handle, let index): executors[index.int]?.retract(order(handle).id)
        case .stop(let handle, let index, _): executors[index.int]?.stop(order(handle).id)
        case .retire(let index), .kill(let index, _): executors[index.int]?.crash()
        case .probe(let handle, let index): absorb(.probed(handle, index, .attempt))
        case .reportReturned(let handle):
            if order(handle).host != nil { world.count(.guestReturned) }
            report(.returned(order(handle).id))
        case .reportStarted(let handle): report(.started(order(handle).id))
        case .conclude(let handle, let status, let reason, let executor):
            if executor != nil, order(handle).host != nil, status != .lost {
                world.count(.stubbornGuestKilled)
            }
            report(.finished(order(handle).id, status, reason, ran: .zero))
        case .forget: break
        case .leave: report(.goodbye)
        }
    }
}
