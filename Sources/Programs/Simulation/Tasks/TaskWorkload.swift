import TaskModel
import WorkerServer

/// Graphs, chains and nested tasks with all options of tasks, under a steady stream of faults.
///
/// If it is alone, its auditor predicts each outcome and each delay. Beside other workloads, it checks only
/// what clients and functions see: one outcome, the right values, and no second start that is forbidden.
final class TaskWorkload: Workload {
    let setting: Setting
    let payloads: Payloads
    private(set) lazy var auditor = Auditor(self)
    private lazy var schedulerAudit = SchedulerAudit(auditor)
    /// By the life of the worker.
    private var workerAudits: [Int: WorkerAudit] = [:]
    /// The latest session of each client program.
    private(set) var clients: [TaskClient?]
    /// When each engine loses its tasks.
    var failures = [EngineFailure](repeating: EngineFailure(), count: Engine.count + 1)
    /// What the runs of the executors have got.
    private var assignments: [ObjectIdentifier: Assignment] = [:]
    private var isSettled = false

    override init(_ world: World) {
        setting = Setting(
            nodes: world.options.nodes, isAlone: world.options.workloads.count == 1, random: &world.random)
        payloads = Payloads(world)
        clients = Array(repeating: nil, count: setting.clients)
        super.init(world)
        if isAlone { setting.apply(to: &world.setting, world.options) }
    }

    override var summary: String? { setting.summary }

    // MARK: The phases

    override func beginWave() {
        isSettled = false
        for program in clients.indices {
            restart(program, after: setting.theme.start + world.upTo(.milliseconds(30)))
            planAct(of: program, until: world.now + world.setting.waveLength)
        }
        planFault()
    }

    /// Lets the program begin a new session, unless it has one by then.
    func restart(_ program: Int, after delay: Interval) {
        world.plan(after: delay) { [self] in
            if !isSettled, clients[program]?.hasLeft != false { renew(program) }
        }
    }

    /// The program closes its session, and begins another one.
    @discardableResult func renew(_ program: Int) -> TaskClient {
        clients[program]?.leave()
        let client = TaskClient(program, of: self)
        clients[program] = client
        return client
    }

    private func planAct(of program: Int, until end: Instant) {
        let tempo = isAlone ? setting.tempo : Interval(nanoseconds: world.setting.waveLength.nanoseconds / 12)
        world.plan(within: tempo * 2) { [self] in
            guard !world.faults.isOver, world.now < end else { return }
            clients[program]?.act()
            planAct(of: program, until: end)
        }
    }

    private func planFault() {
        guard !world.faults.injected.isEmpty else { return }
        world.plan(within: world.faults.injectionInterval * 2) { [self] in
            guard !world.faults.isOver else { return }
            switch nextFault() {
            case .engineLoss: loseEngine()
            case .engineFailure: breakEngine()
            case let fault?: world.inject(fault)
            case nil: break
            }
            planFault()
        }
    }

    func drainSomeWorker() {
        let busy = world.workers.filter { setting.theme == .chains && $0.executors.contains(where: \.isBusy) }
        world.random.element(of: busy.isEmpty ? world.workers : busy).drain()
    }

    override func endWave() {
        loseEngineForGood()
        for client in clients { client?.stopEndless() }
    }

    override func settle() {
        awaitEnd()
        if let contest = setting.contest { hold(contest) }
        isSettled = true
        for client in clients { client?.leave() }
    }

    private func awaitEnd() {
        world.run(about: auditor.someOpenTask) {
            guard auditor.openTasks == 0 else { return "a task has not ended" }
            guard auditor.referee?.isComplete != false else { return "a contest is not complete" }
            for client in clients { client?.releaseAll() }
            if let owed = clients.lazy.compactMap({ $0?.unacknowledged }).first { return owed }
            return isAlone ? auditor.unfinishedRequest ?? world.leftovers(isClosing: false) : nil
        }
        auditor.conclude()
        if isAlone { schedulerAudit.checkCounters() }
    }

    private func hold(_ contest: Contest) {
        // A node that does not know that it is disconnected notices it within its lease.
        world.run(for: Limits.workerLease * 2)
        world.run {
            let absent = world.workers.first {
                $0.loop?.isServing != true || !$0.executors.allSatisfy(\.isFit)
                    || !auditor.takesTasks($0.session) || !auditor.presence.isOne($0.index)
            }
            return absent.map { "\($0.name) does not serve again" }
        }
        world.note("a contest begins: \(contest)")
        for executor in world.workers.flatMap(\.executors) { executor.recover() }
        auditor.referee = Referee(contest, self)
        auditor.referee?.begin()
        awaitEnd()
    }

    // MARK: Functions

    override func begin(_ run: Run) {
        world.attempt {
            var assignment = try payloads.assignment(run.attempt, holder: run.session)
            assignment.mayGather = audit(of: run.worker)?.mayGather(run.id) ?? false
            assignments[ObjectIdentifier(run)] = assignment
            run.isStubborn = assignment.spec.isStubborn
            let isAside = run.executor?.additionalSlots.seats[run.seat] != nil
            auditor.runStarted(assignment, on: run.worker.index, isAside: isAside)
            audit(of: run.worker)?.judgeBeginning(of: run)
            plan(run, assignment)
        }
    }

    func assignment(of run: Run) -> Assignment? { assignments[ObjectIdentifier(run)] }

    private func engine(of run: Run) -> Engine? {
        run.worker.offer.engine == 0 || run.attempt.isConversion
            ? nil : setting.engines[Int(run.worker.offer.engine)]
    }

    private func plan(_ run: Run, _ assignment: Assignment) {
        let spec = assignment.spec
        let duration =
            (engine(of: run).map { $0.duration(of: spec) + $0.overhead } ?? spec.duration)
            * run.worker.slowness
        if world.faultOccurs(.executorCrash) {
            run.after(Interval(nanoseconds: duration.nanoseconds / 3)) { run.executor?.die() }
        } else if spec.behaviour == .parent,
            let client = world.clientSessions[run.id.task.session] as? TaskClient, !client.hasLeft
        {
            client.began(run, assignment)
        } else if spec.behaviour != .endless {
            end(run, after: duration)
        } else if !isAlone {
            endWithClient(run)
        }
    }

    /// A durable cluster goes on with the tasks of a lost client, so nobody would stop an endless one.
    private func endWithClient(_ run: Run) {
        run.after(.seconds(5)) { [self] in
            if auditor.client(run.id.task.session)?.hasLeft == true {
                end(run, after: .zero)
            } else {
                endWithClient(run)
            }
        }
    }

    func end(_ run: Run, after time: Interval) {
        run.after(time) { [self] in
            guard let assignment = assignment(of: run) else { return }
            let killDue =
                run.stopped == .distantFuture
                ? run.stopped : run.stopped + assignment.spec.grace.atMost + .milliseconds(1)
            if run.worker.turnBefore > killDue {
                auditor.complain("a task that does not stop outlives its grace period", run.id.task)
            }
            let engine = engine(of: run)
            if engine != nil, losesAttempt(on: run.worker.offer.engine) {
                return run.finish(.lost, .workerLost)
            }
            if engine?.canLoad(assignment.spec) == false {
                return run.finish(.exception, .functionNotLoadable)
            }
            guard let (status, reason) = call(assignment, in: run) else { return }
            let ran = max(.zero, world.now - run.since + (engine?.overhead ?? .zero) * -1)
            run.finish(status, reason, status == .value ? payloads.value(of: assignment) : nil, ran: ran)
        }
    }

    /// Does what the function does in the process of this run. Returns nil if that ends the process.
    func call(_ assignment: Assignment, in run: Run) -> (OutcomeStatus, OutcomeReason)? {
        let ordinal = auditor.runs(of: assignment.attempt.task)
        switch assignment.spec.behaviour {
        case .kills(let times) where ordinal <= times:
            world.coverage.count(.poisonTask)
            run.executor?.die()
        case .killsWorker(let times) where ordinal <= times:
            world.coverage.count(.poisonForWorkers)
            run.worker.crash(closing: true)
        case .exceedsMemory(let times) where ordinal <= times: run.executor?.exceedMemory()
        case .raises(let times) where ordinal <= times: return (.exception, .none)
        case .unloadable(let times) where ordinal <= times: return (.exception, .functionNotLoadable)
        case .notSerializable: return (.exception, .notSerializable)
        case _: return (.value, .none)
        }
        return nil
    }

    // MARK: Observations

    private func audit(of worker: WorkerNode) -> WorkerAudit? {
        if isAlone, workerAudits[worker.life] == nil { workerAudits[worker.life] = WorkerAudit(worker, self) }
        return workerAudits[worker.life]
    }

    override func observe(_ step: SchedulerStep, at scheduler: SchedulerNode) throws {
        if isAlone { try schedulerAudit.observe(step) }
    }

    override func observe(_ step: StoreStep) { if isAlone { schedulerAudit.facts.observe(step) } }

    override func observe(_ event: WorkerEvent, at worker: WorkerNode) throws {
        try audit(of: worker)?.observe(event)
    }

    override func observe(_ step: RunStep, of run: Run) {
        guard let assignment = assignment(of: run) else { return }
        let node = run.worker.index
        switch step {
        case .stopArrived(let timedOut):
            return auditor.stopArrived(assignment, timedOut: timedOut, ran: world.now - run.since)
        case .ended(_, let reason):
            audit(of: run.worker)?.judgeEnd(of: run, assignment)
            auditor.runEnded(assignment, on: node)
            if reason == .functionNotLoadable { _ = auditor.update(run.id.task) { $0.runsNotLoaded += 1 } }
        case .executorDied(let ranOthers):
            audit(of: run.worker)?.judgeEnd(of: run, assignment)
            if run.executor?.exceedsMemory == true { auditor.memoryExceeded(run.id) }
            auditor.runVanished(assignment, on: node, isAlone: !ranOthers)
        case .workerEnded: auditor.runVanished(assignment, on: node, isAlone: false)
        }
        assignments[ObjectIdentifier(run)] = nil
    }
}
