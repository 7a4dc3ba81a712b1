import ObjectCore
import ObjectStore
import SessionTransport
import TaskModel
import Wire
import WorkerCore
import WorkerServer

/// Large values with real bytes, in the production stores of the schedulers and the workers.
///
/// After each wave, every task must end and every request be answered. Values stay from one wave to the next.
/// If the workload is alone, the world must then come to rest, and the auditor knows the cause of each loss.
final class ObjectWorkload: Workload {
    let setting: ObjectSetting
    private(set) lazy var auditor = ObjectAuditor(self)
    private var clients: [ObjectClient] = []
    /// The objects in the outcomes that a returning worker has just repeated.
    private var repeated: [ObjectID] = []
    /// By the life of the worker, and by its clock.
    private var drainDeadlines: [Int: Instant] = [:]
    /// The lives of the workers that were drained while they had no scheduler.
    private var drainedAlone: Set<Int> = []

    override init(_ world: World) {
        setting = ObjectSetting(
            world.options, sharing: world.options.workloads.count > 1 ? world.setting : nil, &world.random)
        super.init(world)
        setting.apply(to: &world.setting.scheduler, &world.random)
        if isAlone { setting.apply(to: &world.setting, &world.random) }
        world.setting.makeStore = { [unowned self] in makeStore(for: $0) }
        world.setting.waveFaults +=
            [.workerCutOff, .workerCutOff, .workerPause] + repeatElement(.workerCrash, count: 4)
            + repeatElement(.diskFailure, count: 4)
        if setting.isDurable { world.setting.waveFaults += [.clientCutOff, .clientCutOff] }
    }

    override var summary: String? { "\(setting)" }

    private var stores: [AuditedStore] {
        world.schedulers.compactMap(\.store) + world.workers.compactMap(\.store)
    }

    private func makeStore(for worker: WorkerOffer?) -> AuditedStore {
        let cachesCopies = worker != nil || world.random.happens(500)
        let settings = setting.store(&world.random, hasLargeDisk: worker?.hasLargeDisk ?? false)
        let store = AuditedStore(
            settings, isSafe: worker?.isEmbedded ?? true, cachesCopies: cachesCopies, auditor: auditor)
        if setting.hasTickets, !cachesCopies { store.local.chunkAddress = .tcp(host: "scheduler", port: 0) }
        if setting.hasTickets, worker?.transport == .tcp {
            // The port is the life of the worker that is being made.
            store.local.chunkAddress = .tcp(
                host: "worker", port: UInt16(clamping: world.allWorkers.count + 1))
        }
        return store
    }

    // MARK: The phases

    override func start() {
        clients = (0..<world.random.number(1...2)).map { _ in ObjectClient(of: self) }
        world.run(for: .seconds(2))
        guard setting.isBroadcast || setting.longChain > 0 else { return }
        act {
            setting.isBroadcast
                ? $0.submitBroadcast(to: setting.workers) : $0.submitLongChain(steps: setting.longChain)
        }
        settle()
    }

    override func beginWave() {
        func sometime(_ event: @escaping () -> Void) { world.plan(within: world.setting.waveLength, event) }
        for _ in 0..<world.random.number(1...3) { sometime { [self] in act { $0.submitGraph() } } }
        for _ in 0..<world.random.number(0...10) { sometime { [self] in act { $0.interfere() } } }
        if isAlone, world.random.happens(300) {
            sometime { [self] in world.addWorker(setting.offer(&world.random), after: .zero) }
        }
        if world.random.happens(300) { sometime(drainWorker) }
        if setting.isDurable, world.options.faults != .none, world.random.happens(700) {
            world.plan(within: setting.waveLength, planFailovers)
        }
    }

    override func addWork() { if world.random.happens(300) { act { $0.submitGraph() } } }

    override func settle() { _ = awaitRest() }

    override func finish() {
        for client in clients where world.random.happens(700) {
            for task in client.held { client.want(task) }
        }
        let hasEnded = awaitRest()
        // Tasks that wait for room in vain go on after their release.
        for client in clients {
            if !hasEnded || world.random.happens(300) { client.leave() } else { client.releaseAll() }
        }
        guard isAlone else { return }
        // The tasks of a lost durable client wait for room until an operator provides it.
        var roomy = WorkerOffer(slots: 1)
        roomy.hasLargeDisk = true
        if !hasEnded, setting.isDurable { world.addWorker(roomy, after: .zero) }
        world.run { world.leftovers(isClosing: false) }
    }

    private var openTask: ObjectTask? {
        auditor.ordered.first { !$0.isReleased && (!$0.hasOutcome || $0.isWanted && !$0.isAnswered) }
    }

    private var debt: String? {
        openTask.map { $0.hasOutcome ? "a want is not answered" : "a task does not end" }
    }

    /// Returns whether everything has ended. It need not if a store says that it cannot make room.
    private func awaitRest() -> Bool {
        guard isAlone else {
            world.run(about: openTask?.id) { debt }
            return true
        }
        var isInTrouble: Bool { stores.contains { !$0.local.report.trouble.isEmpty } }
        world.run(for: .seconds(setting.isTight ? 30 : 300))
        // A scheduler waits for minutes for a durable client, and then keeps its results for a while.
        if setting.isTight, !isInTrouble {
            world.run(for: Limits.returnTimeMax + ObjectSetting.resultsRetention)
        }
        for store in stores { world.note("\(store.local.report)") }
        let isAtRest = world.nextEventAt > world.now + .seconds(10_000)
        if debt != nil || !isAtRest, setting.isTight, isInTrouble {
            world.count(object: .stalled)
            return false
        }
        if let debt { world.complain(debt, openTask?.id) }
        world.expect(isAtRest, "the world does not come to rest")
        for store in stores {
            store.checkAtRest()
            store.disk.hasFailed = false
        }
        world.expect(
            clients.allSatisfy { $0.hasLeft || $0.chunks.isEmpty },
            "a client rests in the middle of a transfer")
        auditor.checkReplicasAtRest()
        auditor.failures = 0
        return !setting.isTight
    }

    // MARK: What happens in a wave

    private func act(_ action: (ObjectClient) -> Void) {
        let place = world.random.below(clients.count)
        if clients[place].hasLeft { clients[place] = ObjectClient(of: self) }
        action(clients[place])
    }

    private func drainWorker() {
        let worker = world.random.element(of: world.workers)
        if !worker.offer.isEmbedded { worker.drain() }
    }

    /// The leader dies in the middle of some work, and sometimes the next one does while its peers return.
    private func planFailovers() {
        act { $0.submitGraph() }
        // A worker that hands its objects over gives them up, even if their outcomes are not stored yet.
        if world.random.happens(300) { world.plan(after: setting.delayMax * 2, drainWorker) }
        var time = Interval.zero
        for _ in 0..<(world.random.happens(250) ? 2 : 1) {
            time = time + world.upTo((setting.delayMax * 4 + setting.runTimeMax) * 2)
            world.plan(after: time) { [self] in if !world.faults.isOver { world.leader?.crash(for: .zero) } }
        }
    }

    private func leaderRestarted() {
        world.count(object: .failover)
        let (awaited, lease) = (auditor.noteFailover(world.journal), setting.workerLease)
        // Values that were put fill its store at once, and their outcomes have to replace damaged ones.
        auditor.schedulerStore.disk.damagesNextRead = world.random.happens(700)
        auditor.punctual = []
        for worker in world.workers where worker.isRunning {
            if worker.offer.isEmbedded || world.random.happens(200) {
                worker.crash(absence: worker.offer.isEmbedded ? .zero : nil)
            } else if world.random.happens(200) {
                world.count(object: .workerLate)
                worker.pause(for: lease + world.upTo(lease))
            } else if awaited.contains(UInt64(worker.life)), worker.connectedSince != nil {
                auditor.punctual.insert(worker.life)
            }
        }
        // Values are needed while workers are awaited, and afterwards.
        for _ in 0..<3 {
            world.plan(within: lease * 2) { [self] in
                act { world.random.happens(500) ? $0.submitGraph() : $0.interfere() }
            }
        }
    }

    // MARK: Functions

    override func begin(_ run: Run) {
        guard let task = auditor.starts(run) else { return }
        run.isStubborn = world.random.happens(300)
        run.after(setting.isBroadcast ? .seconds(1) : world.upTo(setting.runTimeMax)) { [self] in
            let (isFirst, isConversion) = (run.id.task == task.id, run.attempt.isConversion)
            let bytes = isFirst || isConversion ? task.resultBytes : task.laterResultBytes
            let raises = !isConversion && (isFirst ? task.raises : task.raisesLater)
            let isOversized =
                run.attempt.flags & Record.needsWholeValue == 0
                && bytes > run.worker.store?.local.settings.memoryMax ?? .max
            if raises || isOversized {
                task.hasRaised = true
                if !isFirst { world.count(object: .recomputationFailed) }
            }
            if raises { return run.finish(.exception) }
            auditor.note(
                isOversized ? .oversized(task, bytes: bytes) : .whole(bytes: bytes), of: run.id,
                on: run.worker)
            run.finish(
                .value, .none,
                Contents.value(task.label, count: bytes, run.attempt.head.resultCodec, &world.random))
        }
    }

    // MARK: Observations

    override func observe(_ step: SchedulerStep, at scheduler: SchedulerNode) throws {
        guard isAlone else { return }
        if case .restarted = step { leaderRestarted() } else { try auditor.observe(step, at: scheduler) }
    }

    override func observe(_ event: WorkerEvent, at worker: WorkerNode) throws {
        switch event {
        case .step(.absorbed(.drainRequested)):
            drainDeadlines[worker.life] = worker.localNow + world.setting.worker.drainTimeout
            if worker.store?.local.keepsObjects == true { world.count(object: .handedOver) }
        case .step(let step): if let store = worker.store { try observe(step, at: worker, store) }
        case .wrote(let record): try observe(record, of: worker)
        case .endsSession:
            if !worker.isReturning { world.count(object: .expelled) }
            if auditor.joined[worker.session] != nil { auditor.noteLoss(of: worker.session, worker.store) }
            worker.store?.forgetSession()
        case .ends(let hasDrained):
            world.count(object: hasDrained ? .drained : .killed)
            let isLate = drainDeadlines[worker.life] ?? .distantFuture <= worker.localNow
            auditor.expect(!isLate || setting.mayLackRoom, "\(worker.name) does not finish its drain")
            if hasDrained, !isLate, !drainedAlone.contains(worker.life), let link = worker.loop?.link,
                link.isWelcome, link.isDrainConfirmed
            {
                return
            }
            auditor.noteLoss(of: worker.session, worker.store)
        case .beginsTurn:
            // A drained worker does not wait for a scheduler that it has lost, even if that returns before
            // the worker's executors have ended.
            guard drainDeadlines[worker.life] != nil, let loop = worker.loop else { return }
            if !loop.link.isWelcome, loop.core.attemptCount == 0 { drainedAlone.insert(worker.life) }
        case .neverBegins: return
        }
    }

    private func observe(_ step: WorkerStep, at worker: WorkerNode, _ store: AuditedStore) throws {
        func want(_ payload: AttemptPayload) throws {
            for object in try payload.neededObjects() { store.evictions.wanted(object.id) }
        }
        switch step {
        case .takes(let record, let frame) where record.type == .store:
            store.willTake(try frame.storeMessage(record).0)
        case .takes(let record, let frame) where record.type == .assign:
            let attempt = try Attempt(ReceivedRecord(record: record, frame: frame))
            for object in attempt.payloads.compactMap(\.object) { store.evictions.wanted(object.id) }
        case .admitted(let attempt, _):
            for object in try attempt.payload.neededObjects() { store.evictions.used(object.id) }
        case .releases(_, let payload):
            world.expect(payload.claim.map(store.local.isGranted) ?? true, "an attempt has lost its claim")
        case .storeBeginsTurn: store.beginTurn()
        case .storeEndsTurn: store.endTurn()
        case .storeOutputsTaken:
            store.checkEvictions()
            try worker.loop?.values.payloads.forEach(want)
        case .claimFailed(_, .unavailable): world.count(object: .unavailable)
        case .claimFailed(_, .noRoom): world.count(object: .noRoom)
        case .claimFailed(let attempt, let failure):
            world.complain("a claim fails as \(failure)", attempt.task)
        case _: return
        }
    }

    private func observe(_ record: ReceivedRecord, of worker: WorkerNode) throws {
        switch record.type {
        case .store:
            let (message, _) = try record.frame.storeMessage(record.record)
            worker.store?.sends(message)
            // The worker then repeats outcomes whose objects it has handed over.
            if case .notice(.dropped) = message, world.options.faults == .heavy, !world.faults.isOver,
                !worker.isReturning, drainDeadlines[worker.life] != nil,
                worker.loop?.link.outgoing.retains(.workerFinished) == true
            {
                world.inject(.leaderFailure, within: .zero)
            }
            auditor.workerSends(message, from: worker.session, isAnnouncing: worker.isReturning)
        case .workerFinished:
            guard case let end = try AttemptEnd(record), let object = end.payload.object else { return }
            if worker.isReturning { return repeated.append(object.id) }
            auditor.note(.object(object.id), of: end.head.attempt, on: worker)
            auditor.made(object, in: worker.session)
            worker.store?.evictions.stored(object.id, isKept: true)
            worker.store?.copies.insert(object.id)
        case .holding:
            worker.store?.checkAnnouncement()
            if try record.heldWork.epoch.rawValue == world.epoch {
                world.count(object: .returnedToSameLeader)
            }
            for object in exchange(&repeated, with: []) {
                world.count(object: .outcomeRepeated)
                auditor.repeated(object, in: worker.session)
            }
        case _: if try record.saysDraining { auditor.draining.insert(worker.session) }
        }
    }
}
