// The second simulated world: the production scheduler and one production store per worker, with real bytes.
//
// A run has several waves. In each, clients and faults act at random. Then the faults end, and the world must
// come to rest with every task ended and every request answered. Values stay from one wave to the next. In
// the end the clients let go of everything, and nothing may be left.

import ObjectStore
import TaskModel
import Wire

final class ObjectWorld: SmallWorld<ObjectSituation> {
    /// Longer than any run.
    static let never = Interval.seconds(100_000)
    /// Far more events than a run has that ends.
    private static let stepsMax = 400_000

    let setting: ObjectSetting
    private(set) var wave = 0
    private(set) lazy var auditor = ObjectAuditor(world: self)
    /// Nil unless it is durable.
    private(set) lazy var state = setting.isDurable ? DelayedStore(world: self) : nil
    private(set) lazy var scheduler = ObjectScheduler(epoch: 1, world: self)
    private(set) var workers: [StoreWorker] = []
    private var clients: [ObjectClient] = []
    /// By their numbers, from 1.
    var lines: [Line] = []
    /// The process of each session of a worker.
    var workerLives: [SessionID: Int] = [:]
    var functionsDefined = 0
    private(set) var hasDiskFailed = false

    init(_ options: SimulationOptions, isTraced: Bool) {
        var random = RandomNumbers(seed: options.seed)
        let setting = ObjectSetting(options, &random)
        self.setting = setting
        let stepsMax = Self.stepsMax * max(1, setting.workers / 8)
        super.init(options, random: random, stepsMax: stepsMax, isTraced: isTraced)
    }

    // MARK: For the nodes

    func linkDelay() -> Interval {
        setting.isBroadcast ? .milliseconds(1) : random.interval(.microseconds(1), setting.delayMax)
    }

    // MARK: The run

    func play() {
        // Outside of the note, because making the scheduler draws numbers.
        let settings = scheduler.store.local.settings
        note("the scheduler has a store of \(settings.memoryMax), and a disk of \(settings.spillMax)")
        for number in 0..<setting.workers { addWorker(isEmbedded: number == 0 && setting.hasEmbedded) }
        clients = (0..<random.number(1...2)).map { _ in ObjectClient(world: self) }
        run(for: .seconds(1))
        if setting.isBroadcast {
            clients[0].submitBroadcast(to: setting.workers)
            clients[0].flush()
            settle()
        } else {
            if setting.longChain > 0 {
                act { $0.submitLongChain(steps: setting.longChain) }
                settle()
            }
            for _ in 0..<random.number(2...3) where violation == nil { playWave() }
        }
        finish()
    }

    private func playWave() {
        wave += 1
        note("wave \(wave) begins")
        let length = setting.waveLength
        func sometime(_ event: @escaping () -> Void) { plan(after: random.interval(.zero, length), event) }
        for _ in 0..<random.number(1...3) { sometime { [unowned self] in act { $0.submitGraph() } } }
        for _ in 0..<random.number(0...10) { sometime { [unowned self] in act(interfere) } }
        if random.happens(300) { sometime { [unowned self] in addWorker() } }
        if random.happens(300) { sometime { [unowned self] in drainWorker() } }
        let faults = options.faults == .none ? 0 : options.faults == .light ? 1 : random.number(1...4)
        for _ in 0..<faults { sometime { [unowned self] in injectFault(lasting: length) } }
        run(for: length * 2 + .microseconds(1))
        note("the faults end")
        for store in stores { store.disk.heal() }
        if !workers.contains(where: {
            !$0.isGone && !$0.isDraining && !auditor.draining.contains($0.line.session)
        }) {
            addWorker()
        }
        settle()
    }

    private func finish() {
        for client in clients where !client.hasLeft && random.happens(700) {
            for task in client.held { client.want(task) }
            client.flush()
        }
        let hasEnded = settle()
        for client in clients where !client.hasLeft {
            // Tasks that wait for room in vain go on after their release.
            if !hasEnded || random.happens(300) {
                client.leave()
            } else {
                for task in client.held { client.release(task) }
                client.flush()
            }
        }
        // The tasks of a lost durable client wait for room until an operator provides it.
        if !hasEnded, setting.isDurable { addWorker(hasLargeDisk: true) }
        run(for: .seconds(600))
        expect(isAtRest, "the world does not come to rest in the end")
        scheduler.checkInvariants()
        scheduler.checkEmpty()
        for worker in workers where !worker.isGone {
            worker.store?.checkEmpty()
            expect(worker.attempts.isEmpty, "worker \(worker.line.session) ends with attempts")
            expect(worker.unrecorded.isEmpty, "worker \(worker.line.session) ends with unrecorded outcomes")
            expect(!worker.holdsValues, "worker \(worker.line.session) ends with held values")
        }
    }

    /// Returns whether everything has ended. It need not if a store says that it cannot make room.
    @discardableResult private func settle() -> Bool {
        run(for: .seconds(setting.isTight ? 30 : 300))
        let isInTrouble = { [self] in stores.contains { !$0.local.report.trouble.isEmpty } }
        // A scheduler waits for minutes for a durable client, and then keeps its results for a while.
        if setting.isTight, setting.isDurable, !isInTrouble() {
            run(for: Limits.returnTimeMax + ObjectSetting.resultsRetention)
        }
        scheduler.checkInvariants()
        for store in stores { note("\(store.local.report)") }
        let open = auditor.ordered.first {
            !$0.isReleased && (!$0.hasOutcome || $0.isWanted && !$0.isAnswered)
        }
        if open != nil || !isAtRest, setting.isTight, isInTrouble() {
            count(.stalled)
            return false
        }
        expect(
            open == nil, open?.hasOutcome == true ? "a want is not answered" : "a task does not end", open?.id
        )
        expect(isAtRest, "the world does not come to rest")
        for store in stores { store.checkAtRest() }
        for client in clients { client.checkAtRest() }
        auditor.checkReplicasAtRest()
        (auditor.failures, hasDiskFailed) = (0, false)
        return !setting.isTight
    }

    private var isAtRest: Bool { nextEventAt > now + .seconds(10_000) }

    private var stores: [AuditedStore] {
        [scheduler.store] + workers.filter { !$0.isGone }.compactMap(\.store)
    }

    // MARK: What happens in a wave

    private func act(_ action: (ObjectClient) -> Void) {
        let client = random.element(of: clients)
        if client.hasLeft || !client.wasWelcome { return }
        action(client)
        client.flush()
    }

    private func interfere(_ client: ObjectClient) {
        client.forgetIdleFunction()
        guard !client.held.isEmpty else { return }
        let task = random.element(of: client.held)
        if random.happens(setting.oddness) {
            count(.cancelled)
            client.cancel(task)
        } else if random.happens(setting.oddness / 5) {
            count(.clientLeft)
            client.leave()
        } else if random.happens(500) {
            client.want(task)
        } else {
            client.release(task)
        }
    }

    private func addWorker(isEmbedded: Bool = false, hasLargeDisk: Bool = false) {
        let transport = isEmbedded ? "inproc" : setting.isBroadcast || random.happens(600) ? "tcp" : "ipc"
        let hasStore = isEmbedded || hasLargeDisk || !setting.hasStoreless || random.happens(600)
        workers.append(
            StoreWorker(
                workers.count + 1, transport: transport, hasStore: hasStore, hasLargeDisk: hasLargeDisk,
                world: self))
    }

    /// An embedded worker only ends with its scheduler.
    private func mortalWorker() -> StoreWorker? {
        let mortal = workers.filter { !$0.isGone && !$0.isEmbedded && $0.isWelcome && !$0.line.isCut }
        return mortal.isEmpty ? nil : random.element(of: mortal)
    }

    private func drainWorker() {
        guard let worker = mortalWorker() else { return }
        note("worker \(worker.line.session) is to drain")
        auditor.draining.insert(worker.line.session)
        if random.happens(500) {
            scheduler.drain(worker.line.session)
        } else {
            worker.perform { worker.drain() }
        }
    }

    private func injectFault(lasting length: Interval) {
        if setting.isDurable, random.happens(400) { return planFailovers() }
        if setting.isDurable, random.happens(200) { return act { $0.cutOff() } }
        let disk = random.element(of: stores).disk
        switch random.below(10) {
        case 0...3:
            count(.killed)
            mortalWorker()?.kill()
        case 4, 5:
            mortalWorker()?.pause(for: random.interval(.zero, length), beyondLease: random.happens(700))
        case 6: (disk.failsWrites, hasDiskFailed) = (true, true)
        case 7: disk.lacksMemory = true
        case _: disk.damagesNextRead = true
        }
    }

    /// The leader dies in the middle of some work, and sometimes the next one does while its peers return.
    private func planFailovers() {
        act { $0.submitGraph() }
        // A worker that hands its objects over gives them up, even if their outcomes are not stored yet.
        if random.happens(300) { plan(after: setting.delayMax * 2) { [unowned self] in drainWorker() } }
        var time = Interval.zero
        for _ in 0..<(random.happens(250) ? 2 : 1) {
            time = time + random.interval(.zero, (setting.delayMax * 4 + setting.runTimeMax) * 2)
            plan(after: time) { [unowned self] in replaceLeader() }
        }
    }

    private func replaceLeader() {
        guard let state else { return }
        note("the leader crashes")
        count(.failover)
        scheduler.crash()
        state.lose()
        let awaited = auditor.noteFailover(state.log)
        scheduler = ObjectScheduler(epoch: scheduler.epoch + 1, world: self)
        // Values that were put fill its store at once, and their outcomes have to replace damaged ones.
        scheduler.store.disk.damagesNextRead = random.happens(700)
        scheduler.takeOver()
        for worker in workers { worker.loseLeader(isAwaited: awaited.contains(UInt64(worker.life))) }
        if setting.hasEmbedded { addWorker(isEmbedded: true) }
        for (index, client) in clients.enumerated() {
            client.loseLeader()
            if client.hasLeft { clients[index] = ObjectClient(world: self) }
        }
        // Values are needed while workers are awaited, and afterwards.
        for _ in 0..<3 {
            plan(after: random.interval(.zero, setting.workerLease * 2)) { [unowned self] in
                act { random.happens(500) ? $0.submitGraph() : interfere($0) }
            }
        }
    }
}
