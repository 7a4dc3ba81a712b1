// The third simulated world: several production schedulers that share one store, and peers that return.
//
// A run has several waves. In each, clients and faults act at random, and a new leader may be hit again while
// its peers return. Then the faults end, and every task must end. At last the clients leave and the batches
// are dropped, and nothing may be left.

import TaskModel

final class FailoverWorld {
    /// Far more events than a run has that ends.
    private static let stepsMax = 300_000

    let options: SimulationOptions
    let setting: FailoverSetting
    var random: RandomNumbers
    var hash = TraceHash()
    private(set) var now = Instant.origin
    private(set) var steps = 0
    private(set) var violation: Violation?
    private(set) var situations = Tally<FailoverSituation>()
    /// Nil unless the run is traced.
    private(set) var story: [String]?
    private var queue = EventQueue<() -> Void>()

    private(set) lazy var auditor = FailoverAuditor(world: self)
    private(set) lazy var redis = SimulatedRedis(world: self)
    private(set) var schedulers: [Candidate] = []
    private(set) var workers: [ReturningWorker] = []
    private(set) var clients: [DurableClient] = []
    private var lastNumber: UInt64 = 0
    /// How many of the next leaders are hit soon after they have taken over.
    private var aftershocks = 0

    init(_ options: SimulationOptions, isTraced: Bool) {
        self.options = options
        var random = RandomNumbers(seed: options.seed)
        setting = FailoverSetting(options, &random)
        self.random = random
        story = isTraced ? [] : nil
    }

    // MARK: For the nodes

    func plan(at instant: Instant, _ event: @escaping () -> Void) { queue.plan(event, at: instant) }
    func plan(after time: Interval, _ event: @escaping () -> Void) { plan(at: now + time, event) }
    func plan(within time: Interval, _ event: @escaping () -> Void) { plan(after: upTo(time), event) }
    func upTo(_ time: Interval) -> Interval { random.interval(.microseconds(1), time) }
    func count(_ situation: FailoverSituation) { situations.count(situation) }
    func isOdd() -> Bool { random.happens(setting.oddness) }

    /// A number that nothing else in this run has.
    func newNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    func note(_ text: @autoclosure () -> String) {
        if story != nil, violation == nil { story?.append("\(now.nanoseconds / 1_000) us: \(text())") }
    }

    func expect(_ holds: Bool, _ promise: @autoclosure () -> String, _ task: TaskID? = nil) {
        if !holds, violation == nil { violation = Violation(promise: promise(), task: task) }
    }

    func attempt(_ body: () throws -> Void) {
        do { try body() } catch { expect(false, "the scheduler sends what makes no sense: \(error)") }
    }

    var leader: Candidate? { schedulers.first { $0.store.epoch == redis.epoch } }

    /// A scheduler has begun to lead.
    func tookOver() {
        guard redis.epoch > 1 else { return }
        count(.takeover)
        plan(within: setting.waveLength) { [unowned self] in act { $0.submitGraph() } }
        guard aftershocks > 0 else { return }
        aftershocks -= 1
        let time = random.element(of: [.milliseconds(400), setting.waveLength, .seconds(6)])
        plan(within: time) { [unowned self] in
            count(.takeoverOfTakeover)
            if let leader { hit(leader) }
        }
    }

    // MARK: The run

    func play() {
        schedulers = (0..<setting.schedulers).map { Candidate($0, world: self) }
        workers = (0..<setting.workers).map { _ in ReturningWorker(world: self) }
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
        let faults = options.faults == .none ? 0 : options.faults == .light ? 1 : random.number(1...4)
        for _ in 0..<faults { plan(within: length) { [unowned self] in injectFault() } }
        aftershocks = options.faults == .heavy ? random.below(4) : 0
        run(for: length + .seconds(30))
        aftershocks = 0
        run(for: length + .seconds(30))
        // One slot may have to run all tasks.
        for _ in 0..<50 where auditor.openTask != nil { run(for: .seconds(20)) }
        let open = auditor.openTask
        expect(open == nil, "a task does not end, or its client is not told", open?.id)
        leader?.compareWithReplay()
        while clients.count(where: { !$0.hasLeft }) < 2 { addClient() }
    }

    private func run(for time: Interval) {
        let end = now + time
        while violation == nil, queue.nextInstant <= end, let (instant, event) = queue.takeNext() {
            now = max(now, instant)
            steps += 1
            hash.add(UInt64(now.nanoseconds))
            expect(steps < Self.stepsMax * max(1, setting.workers / 8), "the run does not end")
            event()
        }
        now = end
    }

    // MARK: What happens in a wave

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
        case 6:
            let index = random.below(workers.count)
            workers[index].die()
            workers.append(ReturningWorker(world: self))
        case 7, 8:
            random.element(of: workers).cutOff(for: upTo(.seconds(random.element(of: [1, 10]))))
            if random.happens(500) {
                plan(within: setting.waveLength) { [unowned self] in if let leader { hit(leader) } }
            }
        case _: act { $0.cutOff(for: random.happens(700) ? upTo(.seconds(10)) : nil) }
        }
    }

    private func hit(_ scheduler: Candidate) {
        let time = upTo(.seconds(6))
        switch random.below(6) {
        case 0, 1: scheduler.crash(for: time)
        case 2: scheduler.crashesInTurn(before: now + .seconds(5))
        case 3: scheduler.pause(for: time)
        case 4: scheduler.partition(for: time)
        case _: scheduler.stepDown(for: time)
        }
    }
}
