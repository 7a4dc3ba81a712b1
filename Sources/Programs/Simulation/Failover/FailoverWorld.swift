// The third simulated world: several production schedulers that share one store, and peers that return.
//
// A run has several waves. In each, clients and faults act at random, and a new leader may be hit again while
// its peers return. Then the faults end, and every task must end. At last the clients leave and the batches
// are dropped, and nothing may be left.

import SchedulerServer
import TaskModel

class FailoverWorld: SmallWorld<FailoverSituation> {
    /// Far more events than a run has that ends.
    private static let stepsMax = 300_000

    let setting: FailoverSetting
    private(set) lazy var auditor = FailoverAuditor(world: self)
    private(set) lazy var redis = SimulatedRedis(world: self)
    private(set) var schedulers: [Candidate] = []
    private(set) var workers: [ReturningWorker] = []
    private(set) var clients: [DurableClient] = []
    private var lastNumber: UInt64 = 0
    /// How many of the next leaders are hit soon after they have taken over.
    private var aftershocks = 0
    /// Whether the next start of a task that must not start twice is followed by faults.
    private var isAiming = false
    /// How many more jobs may submit tasks. Without a bound, a run might not end.
    private var jobsLeft = 6

    init(_ options: SimulationOptions, isTraced: Bool) {
        var random = RandomNumbers(seed: options.seed)
        let setting = FailoverSetting(options, &random)
        self.setting = setting
        let stepsMax = Self.stepsMax * max(1, setting.workers / 8)
        super.init(options, random: random, stepsMax: stepsMax, isTraced: isTraced)
    }

    // MARK: For the nodes

    var witness: any FailoverWitness { auditor }
    func configure(_ configuration: inout SchedulerConfiguration) {}

    func plan(within time: Interval, _ event: @escaping () -> Void) { plan(after: upTo(time), event) }
    func upTo(_ time: Interval) -> Interval { random.interval(.microseconds(1), time) }
    func isOdd() -> Bool { random.happens(setting.oddness) }

    /// A number that nothing else in this run has.
    func newNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    var leader: Candidate? { schedulers.first { $0.store.epoch == redis.epoch } }

    /// A scheduler has begun to lead.
    func tookOver() {
        guard redis.epoch > 1 else { return }
        count(.takeover)
        plan(within: setting.waveLength) { [unowned self] in addWork() }
        guard aftershocks > 0 else { return }
        aftershocks -= 1
        let time = random.element(of: [.milliseconds(400), setting.waveLength, .seconds(6)])
        plan(within: time) { [unowned self] in
            count(.takeoverOfTakeover)
            if let leader { hit(leader) }
        }
    }

    /// Faults at random times seldom hit both the leader and the worker of such a task.
    func startsUnrepeatable(on worker: ReturningWorker) {
        guard isAiming else { return }
        isAiming = false
        plan(within: setting.runTimeMax) { [unowned self] in
            if let leader { hit(leader) }
            guard !worker.isDead, random.happens(700) else { return }
            if random.happens(500) { replace(worker) } else { worker.cutOff(for: upTo(.seconds(15))) }
        }
    }

    /// Now and then, a job submits tasks, which may do the same. Returns the client inside it.
    func starts(_ task: FailoverTask) -> DurableClient? {
        guard task.isJob, jobsLeft > 0, random.happens(300) else { return nil }
        jobsLeft -= 1
        let client = DurableClient(.plain, inside: task, world: self)
        client.submitGraph()
        return client
    }

    // MARK: The run

    func startNodes() {
        schedulers = (0..<setting.schedulers).map { Candidate($0, world: self) }
        workers = (0..<setting.workers).map { _ in ReturningWorker(world: self) }
    }

    func play() {
        startNodes()
        for _ in 0..<random.number(1...3) { addClient() }
        run(for: .seconds(2))
        for _ in 0..<random.number(2...3) { playWave() }
        for client in clients { client.leave() }
        run(for: .seconds(5))
        let cleaner = DurableClient(.plain, world: self)
        run(for: .seconds(5))
        // A client that was lost just before a takeover is awaited, perhaps by a slow clock.
        for time in [Limits.returnTimeMax * 2, setting.retention * 2 + .seconds(5)] {
            for name in DurableClient.batchNames { cleaner.forgetBatch(name) }
            run(for: time)
        }
        cleaner.leave()
        run(for: .seconds(5))
        expect(leader != nil, "nobody leads in the end")
        leader?.checkEmpty()
        for worker in workers { worker.checkEmpty() }
    }

    private func playWave() {
        note("a wave begins")
        let length = setting.waveLength
        for _ in 0..<random.number(1...5) {
            plan(within: length) { [unowned self] in act { $0.submitGraph() } }
        }
        for _ in 0..<random.number(0...12) {
            plan(within: length) { [unowned self] in act { $0.interfere() } }
        }
        runWithFaults()
        // One slot may have to run all tasks.
        for _ in 0..<50 where auditor.openTask != nil { run(for: .seconds(20)) }
        let open = auditor.openTask
        expect(open == nil, "a task does not end, or its client is not told", open?.id)
        for client in clients { client.checkAccepted() }
        leader?.compareWithReplay()
        while clients.count(where: { !$0.hasLeft }) < 2 { addClient() }
    }

    // MARK: What happens in a wave

    /// Lets the faults of a wave happen, and end.
    func runWithFaults() {
        let length = setting.waveLength
        let faults = options.faults == .none ? 0 : options.faults == .light ? 1 : random.number(1...4)
        for _ in 0..<faults { plan(within: length) { [unowned self] in injectFault() } }
        aftershocks = options.faults == .heavy ? random.below(4) : 0
        isAiming = options.faults == .heavy && random.happens(500)
        run(for: length)
        isAiming = false
        run(for: .seconds(30))
        aftershocks = 0
        run(for: length + .seconds(30))
    }

    func addWork() { act { $0.submitGraph() } }
    func cutOffClient() { act { $0.cutOff(for: random.happens(700) ? upTo(.seconds(10)) : nil) } }

    @discardableResult private func addClient() -> DurableClient {
        let kinds: [DurableClient.Kind] = [
            .plain, .plain, .plain, .named, .detached, .passing, .detachedPassing,
        ]
        let client = DurableClient(random.element(of: kinds), world: self)
        clients.append(client)
        return client
    }

    private func act(_ action: (DurableClient) -> Void) {
        if random.happens(20), let leader { addClient().visit(leader) }
        let present = clients.filter { !$0.hasLeft }
        let client = present.isEmpty || random.happens(50) ? addClient() : random.element(of: present)
        action(client)
        client.link.flush()
    }

    private func injectFault() {
        switch random.below(10) {
        case 0...4: if let leader { hit(leader) }
        case 5: hit(random.element(of: schedulers))
        case 6: replace(random.element(of: workers))
        case 7, 8:
            random.element(of: workers).cutOff(for: upTo(.seconds(random.element(of: [1, 10]))))
            if random.happens(500) {
                plan(within: setting.waveLength) { [unowned self] in if let leader { hit(leader) } }
            }
        case _: cutOffClient()
        }
    }

    private func replace(_ worker: ReturningWorker) {
        worker.die()
        workers.append(ReturningWorker(world: self))
    }

    func hit(_ scheduler: Candidate) {
        let time = upTo(.seconds(6))
        switch random.below(7) {
        case 0, 1: scheduler.crash(for: time)
        case 2: scheduler.crashesInTurn(before: now + .seconds(5))
        case 3: scheduler.pause(for: time)
        case 4: scheduler.partition(for: time)
        case 5: scheduler.congest(thenPartitionFor: time)
        case _: scheduler.stepDown(for: time)
        }
    }
}
