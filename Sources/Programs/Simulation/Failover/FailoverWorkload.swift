import ObjectStore
import SchedulerCore
import SchedulerServer
import TaskModel
import Wire

/// Durable sessions, batches and detached tasks, while one leader after the other fails. Each run of a task
/// returns another value, so the auditor can tell from which values a result was computed.
final class FailoverWorkload: Workload {
    private(set) lazy var auditor = FailoverAuditor(world: world)
    private(set) var clients: [DurableClient] = []
    /// Whether executors report short run times, so that tasks are sent ahead and in chains.
    private let seemsShort: Bool
    /// Whether the next start of a task that must not start twice is followed by faults.
    private var isAiming = false
    /// How many more detached tasks may submit tasks. Without a bound, a run might not end.
    private var parentsLeft = 6
    /// The clients inside running tasks.
    private var innerClients: [ObjectIdentifier: DurableClient] = [:]

    override init(_ world: World) {
        seemsShort = world.random.happens(500)
        super.init(world)
        for place in world.setting.workers.indices {
            world.setting.workers[place].amounts[.gpu] = Int64(world.random.number(1...3)) * 1_000
        }
        if world.setting.hasLittleRoom { world.setting.scheduler.resultsBytesMax = 2_000 }
        world.setting.waveFaults += Fault.ofFailovers
    }

    // MARK: The phases

    override func start() {
        for _ in 0..<world.random.number(1...3) { _ = addClient() }
        world.run(for: .seconds(2))
    }

    override func beginWave() {
        let length = world.setting.waveLength
        for _ in 0..<world.random.number(1...4) {
            world.plan(within: length) { [self] in anyClient().submitGraph() }
        }
        for _ in 0..<world.random.number(0...12) {
            world.plan(within: length) { [self] in anyClient().interfere() }
        }
        isAiming = world.options.faults == .heavy && world.random.happens(500)
    }

    override func addWork() { if world.random.happens(600) { anyClient().submitGraph() } }

    override func settle() {
        world.run(about: auditor.openTask?.id) {
            auditor.openTask == nil
                ? clients.lazy.compactMap(\.unacknowledged).first
                : "a task has not ended, or its client is not told"
        }
        // The retention of results may end meanwhile.
        world.run(for: .seconds(5))
        world.leader?.checkReplay()
        while clients.count(where: { !$0.hasLeft }) < 2 { _ = addClient() }
    }

    /// A batch is only forgotten once its client is no longer awaited, perhaps by a slow clock.
    override func finish() {
        for client in clients { client.leave() }
        let (sessions, cleaner) = (Array(auditor.clients.keys), DurableClient(.plain, of: self))
        for _ in 0..<100 {
            world.run(for: .seconds(10))
            if sessions.allSatisfy({ world.leader?.term.loop.core.session($0) == nil }) { return }
            for name in DurableClient.batchNames { cleaner.forgetBatch(name) }
        }
    }

    private func addClient() -> DurableClient {
        let kinds: [DurableClient.Kind] = [
            .plain, .plain, .plain, .named, .detached, .passing, .detachedPassing,
        ]
        let client = DurableClient(world.random.element(of: kinds), of: self)
        client.isVisiting = world.random.happens(50)
        if client.isVisiting { client.submitGraph() }
        clients.append(client)
        return client
    }

    private func anyClient() -> DurableClient {
        let present = clients.filter { !$0.hasLeft }
        return present.isEmpty || world.random.happens(50) ? addClient() : world.random.element(of: present)
    }

    // MARK: Functions

    override func begin(_ run: Run) {
        let numbers = run.attempt.payloads.compactMap(\.value?.number)
        guard let task = auditor.tasks[run.id.task], numbers.first == task.label else {
            return world.complain("an attempt has the wrong arguments", run.id.task)
        }
        let value = auditor.starts(run.attempt.head, inputs: Array(numbers.dropFirst()))
        run.isStubborn = world.random.happens(300)
        if run.attempt.head.predecessor != nil { world.count(failover: .followed) }
        if !task.isIdempotent, exchange(&isAiming, with: false) { aim(at: run.worker) }
        // Now and then, a detached task submits tasks, which may do the same.
        if task.isJob, parentsLeft > 0, world.random.happens(300) {
            parentsLeft -= 1
            innerClients[ObjectIdentifier(run)] = DurableClient(.plain, inside: task, of: self)
            innerClients[ObjectIdentifier(run)]?.submitGraph()
        }
        run.after(world.upTo(world.setting.runTimeMax)) { [self] in end(run, with: value) }
    }

    /// Faults at random times seldom hit both the leader and the worker of a task that must not start twice.
    private func aim(at worker: WorkerNode) {
        world.plan(within: world.setting.runTimeMax) { [self] in
            world.inject(.leaderFailure)
            guard !world.faults.isOver, world.random.happens(700) else { return }
            if world.random.happens(500) {
                worker.crash()
            } else {
                worker.cutOff(for: world.upTo(.seconds(15)))
            }
        }
    }

    /// A task ends when what it has submitted is accepted. Its process may end directly afterwards.
    /// - Parameter value: nil for an exception.
    private func end(_ run: Run, with value: UInt64?) {
        let client = innerClients[ObjectIdentifier(run)]
        if client?.unacknowledged != nil {
            return run.after(.milliseconds(100)) { [self] in end(run, with: value) }
        }
        client?.leave()
        run.finish(
            value == nil ? .exception : .value, .none, value.map { StoredValue(number: $0) },
            ran: seemsShort ? .microseconds(100) : nil)
    }

    // MARK: Observations

    override func observe(_ step: RunStep, of run: Run) {
        if case .stopArrived = step { return }
        innerClients.removeValue(forKey: ObjectIdentifier(run))?.crash()
    }

    override func observe(_ step: SchedulerStep, at scheduler: SchedulerNode) throws {
        try auditor.observe(step, at: scheduler)
    }

    override func observe(_ event: WorkerEvent, at worker: WorkerNode) throws {
        try auditor.observe(event, at: worker)
    }

    override func observe(_ step: StoreStep) {
        if case .begins(let epoch) = step { auditor.begins(epoch) }
        if case .stored(let entry) = step { auditor.stored(entry) }
    }
}
