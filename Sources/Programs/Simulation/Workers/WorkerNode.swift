import ObjectStore
import SessionCore
import SessionTransport
import TaskModel
import Wire
import WorkerCore
import WorkerServer
import ZeroMQ

/// One session of a worker.
final class WorkerSession {
    let id: SessionID
    unowned let worker: WorkerNode
    /// The epoch of its welcome; nil before.
    fileprivate(set) var epoch: UInt64?

    fileprivate init(_ id: SessionID, of worker: WorkerNode) {
        self.id = id
        self.worker = worker
    }

    var hasLostLeader: Bool { epoch ?? worker.world.epoch != worker.world.epoch }
}

/// One process of a production worker (`WorkerLoop`), with virtual executors. Another process replaces it
/// some time after its end.
final class WorkerNode: Peer, WorkerSimulation, RecordObserver {
    /// Counts the workers from 1. All processes of a worker have the same.
    let index: Int
    /// Counts the processes of all workers from 1, and is their process token.
    let life: Int
    let offer: WorkerOffer
    /// Nil unless the workload of objects checks its store.
    let store: AuditedStore?
    /// Nil before the start and after the end.
    private(set) var loop: WorkerLoop?
    private(set) var isGone = false
    /// Whether it repeats outcomes and announces objects, at the start of a session.
    private(set) var isReturning = false
    /// Until then, its executors die as they start.
    var sickUntil = Instant.origin
    private var processes: [VirtualExecutor?] = []
    /// The attempts of the core by their index, and the sessions in which they were assigned.
    private var admitted: [UInt32: (id: AttemptID, session: SessionID)] = [:]
    private var isSignalled = false
    /// The session in which the worker has begun a drain that it has not reported yet.
    private var unreportedDrain: SessionID?

    init(_ index: Int, offer: WorkerOffer, world: World) {
        self.index = index
        self.offer = offer
        life = world.allWorkers.count + 1
        store = offer.hasStore ? world.setting.makeStore(offer) : nil
        super.init("worker \(index)", world: world)
        reaction = world.setting.workerReaction
        if let store { store.owner = self }
    }

    var isRunning: Bool { loop != nil }
    var executors: [VirtualExecutor] { processes.compactMap { $0 } }

    subscript(executor: ExecutorIndex) -> VirtualExecutor? {
        executor.int < processes.count ? processes[executor.int] : nil
    }

    func tell(_ event: WorkerEvent) { world.tell { try $0.observe(event, at: self) } }

    // MARK: Start and end

    func start() {
        guard !isGone else { return }
        var configuration = world.setting.worker
        configuration.name = "\(index)"
        configuration.slots = offer.slots
        configuration.processToken = UInt64(life)
        configuration.devices = (0..<shape.devices).map { "\($0)" }
        for kind in Amounts.Kind.allCases where kind != .gpu && offer.amounts[kind] > 0 {
            configuration.resources["\(kind)"] = UInt64(offer.amounts[kind])
        }
        if world.faults.everHad(.memoryExceeded) { configuration.executorMemoryMax = 1 << 40 }
        if let storeSettings { configuration.objects = storeSettings }
        loop = made { try WorkerLoop(configuration, simulation: self, context: Self.context, now: localNow) }
        wake()
    }

    /// The worker gets a signal, or an operator asks the scheduler.
    func drain() {
        guard loop?.isServing == true else { return }
        world.note("\(name) is to drain")
        guard world.random.happens(500) else { return world.leader?.drain(session) ?? () }
        isSignalled = true
        wake()
    }

    /// - Parameters:
    ///   - closing: whether the machine survives and closes the connection.
    ///   - absence: the time until the next process starts; nil for a random one.
    func crash(closing: Bool = false, absence: Interval? = nil) {
        guard !isGone else { return }
        world.count(failover: .workerDied)
        end(hasDrained: false, closing: closing, absence: absence)
    }

    private func end(hasDrained: Bool, closing: Bool = true, absence: Interval? = nil) {
        world.note("\(name) " + (hasDrained ? "has left" : "crashes"))
        tell(.ends(hasDrained: hasDrained))
        for executor in executors { executor.vanish() }
        vanish(closing: closing)
        store?.end()
        (loop, processes, isGone) = (nil, [], true)
        world.addWorker(offer, as: index, after: absence ?? world.draw(world.setting.absence))
    }

    override func cutOff(for time: Interval) {
        world.count(failover: .workerCutOff)
        super.cutOff(for: time)
    }

    override func heal() {
        super.heal()
        store?.disk.heal()
    }

    override func takeTurn() -> Instant {
        guard let loop else { return .distantFuture }
        tell(.beginsTurn)
        let couldReport = loop.link.takesReports
        if isSignalled, loop.link.isWelcome { unreportedDrain = session }
        let next = loop.turn(at: localNow, drains: exchange(&isSignalled, with: false))
        world.expect(!loop.hasUnsentRequests, "\(name) sleeps before it has sent a request to an executor")
        if couldReport, loop.link.takesReports, !loop.hasEnded {
            world.expect(unreportedDrain != session, "\(name) does not report that it drains")
        }
        loop.link.outgoing.observer = self
        if turns % world.checkInterval == 0 { loop.core.checkInvariants() }
        if let failure = loop.failure {
            // A worker gives up if its executors do not start before it has joined.
            world.expect(session == SessionID(0), "\(name) fails: \(failure)")
            crash()
        } else if loop.hasEnded {
            end(hasDrained: true)
        }
        // The worker does not read its executors while its link is blocked.
        return !loop.link.outgoing.isBlocked && executors.contains(where: \.hasOutput) ? .origin : next
    }

    /// Describes what is left in the tables; nil if they are empty.
    func leftovers(isClosing: Bool) -> String? {
        guard let loop else { return nil }
        if loop.core.attemptCount > 0 { return "\(name) still holds \(loop.core.attemptCount) attempts" }
        if !loop.values.payloads.isEmpty { return "\(name) still keeps a payload" }
        if loop.values.heldCount > 0 { return "\(name) still holds \(loop.values.heldCount) values" }
        if loop.link.outgoing.retains(.workerFinished) {
            return "\(name) is not told that its outcomes are stored"
        }
        if let left = store?.leftovers { return left }
        guard isClosing else { return nil }
        if loop.sessionCount > 0 { return "\(name) still keeps definitions of \(loop.sessionCount) sessions" }
        return executors.lazy.compactMap(\.leftovers).first
    }

    // MARK: The machine of the loop

    override var policy: SessionPolicy { world.setting.workerPolicy ?? super.policy }

    var shape: WorkerShape {
        var shape = WorkerShape(
            slots: offer.slots, kinds: offer.kinds, devices: Int(offer.amounts[.gpu] / 1_000))
        shape.waitingMax = world.setting.worker.waitingMax
        return shape
    }

    /// Nil if it gets no references to objects.
    private var storeSettings: StoreSettings? { store?.local.settings ?? world.setting.plainStores }

    var localStore: LocalStore { store?.local ?? world.plainStore(storeSettings ?? .unbounded) }

    func randomNumber() -> UInt64 { UInt64(life * 10_000) }

    func newSession() -> SessionID {
        if session != SessionID(0) {
            isReturning = loop?.link.keepsWork == true
            tell(.endsSession)
            expireSession()
        }
        forgetHistory()
        session = world.newSession()
        world.workerSessions[session] = WorkerSession(session, of: self)
        world.note("\(name) joins as \(session)")
        return session
    }

    func hello(from fields: [Field]) -> [Field] {
        let omitted = ["pid", "memory", "transport", storeSettings == nil ? "object_memory" : ""]
        var fields = fields.filter { !omitted.contains($0.name) }
        fields.append(Field("transport", .string("\(offer.transport)")))
        if offer.labels != 0 { fields.append(Field("labels", .string(labelLines(offer.labels)))) }
        if offer.engine > 0 { fields.append(Field("backend", .string(Engine.name(offer.engine)))) }
        return fields
    }

    func owner(of session: SessionID) -> ExecutorOwner? {
        world.setting.hasOwners && session.rawValue & 8 != 0 ? .session(session) : nil
    }

    func startExecutor(_ index: ExecutorIndex, _ kind: ExecutorKind) -> any ExecutorChild {
        let executor = VirtualExecutor(index, kind, of: self, replacing: self[index])
        while processes.count <= index.int { processes.append(nil) }
        processes[index.int] = executor
        return executor
    }

    func notes(_ step: WorkerStep) {
        switch step {
        case .welcomed(let welcome):
            world.workerSessions[session]?.epoch = welcome.epoch.rawValue
            if !world.setting.workersKeepWork, let loop { loop.link.outgoing.retainsFrames = false }
        case .cannotRead(let error, let executor):
            world.expect(
                executor.flatMap { self[$0] }?.isBroken == true, "\(name) cannot read a record: \(error)")
        case .admitted(let attempt, let handle): admitted[handle.index] = (attempt.order.id, session)
        case .releases(let handle, _): admitted[handle.index] = nil
        case .absorbed(let event):
            if let name = WorkerEventName(event) { world.coverage.workerEvents.count(name) }
        case .performs(let action): note(action)
        case .takes, .storeBeginsTurn, .storeEndsTurn, .storeOutputsTaken, .claimFailed: break
        }
        tell(.step(step))
    }

    /// The protocol of executors has no seats, so a virtual executor learns of them here.
    private func note(_ action: WorkerCore.Action) {
        world.coverage.workerActions.count(WorkerActionName(action))
        switch action {
        case .send(let handle, let seat, _):
            guard let (id, session) = admitted[handle.index] else {
                return world.complain("\(name) sends an attempt that it dropped", nil)
            }
            self[seat.executor]?.expect(id, in: Int(seat.number), assignedIn: session)
        case .probe(let handle, let executor): self[executor]?.probed = admitted[handle.index]?.id
        case .retire(let executor): self[executor]?.isRetired = true
        case .kill(let executor, let cause):
            world.note("\(name) kills executor \(executor.int): \(cause)")
            if cause != .memory, cause != .broken { self[executor]?.isCauseKnown = true }
        case _: return
        }
    }

    func wrote(_ bytes: [UInt8], _ attachments: [MessagePart], to session: SessionID) {
        world.attempt {
            let record = try ReceivedRecord(bytes, attachments)
            try world.note(record) { "\(name) says" }
            if record.type == .workerFinished, case let end = try AttemptEnd(record),
                end.head.reason == .malformed
            {
                world.complain(end.detail, end.head.attempt.task)
            }
            tell(.wrote(record))
            if record.type == .holding { isReturning = false }
            if record.type == .report { unreportedDrain = nil }
        }
    }
}
