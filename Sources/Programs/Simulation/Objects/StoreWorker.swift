import ObjectCore
import ObjectStore
import SessionTransport
import TaskModel
import Wire
import WorkerCore
import WorkerServer

final class StoreAttempt: SlotAttempt {
    /// The session in which it was assigned.
    let line: Line
    /// The identity of its function's definition.
    let function: Int
    let objects: [SizedObject]
    var payload: AttemptPayload

    init(_ head: Wire.Assignment, _ payload: AttemptPayload, function: Int, over line: Line) throws {
        (self.payload, self.function, self.line) = (payload, function, line)
        objects = try payload.neededObjects()
        super.init(head)
    }
}

/// A worker with the production store and `AttemptValues`.
final class StoreWorker: SlotWorker<StoreAttempt> {
    unowned let world: ObjectWorld
    /// Nil for a worker that gets bytes, as engines do.
    let store: AuditedStore?
    private let values: AttemptValues
    /// Counts the workers from 1, and is their process token.
    let life: Int
    private let transport: String
    private(set) var line: Line
    private(set) var isGone = false
    private(set) var isDraining = false
    private var isAnnouncing = false
    /// What has happened during a pause; nil while it runs.
    private var backlog: [() -> Void]?
    private var planned = Instant.distantFuture

    /// The present leader has to wait for it, and it returns well within the lease.
    var isPunctual = false

    init(_ life: Int, transport: String, hasStore: Bool, hasLargeDisk: Bool, world: ObjectWorld) {
        self.world = world
        self.life = life
        self.transport = transport
        let slots = world.setting.isBroadcast ? 1 : world.random.number(1...3)
        let settings = world.setting.store(&world.random, hasLargeDisk: hasLargeDisk)
        let own = AuditedStore(settings, isSafe: transport == "inproc", cachesCopies: true, world: world)
        store = hasStore ? own : nil
        let link = SchedulerLink()
        values = AttemptValues(
            own.local, link: link, worker: "\(life)", lastObjectNumber: UInt32(life * 10_000))
        line = Self.join(life, transport, slots, store, world)
        super.init(slots: slots, link: link)
        listen()
        guard let disk = store?.disk else { return }
        disk.onResult = { [unowned self] in perform { [self] in store?.local.noteInput() } }
    }

    private static func join(
        _ life: Int, _ transport: String, _ slots: Int, _ store: AuditedStore?, _ world: ObjectWorld,
        more: [Field] = []
    ) -> Line {
        var fields = [
            Field("slots", .unsigned(UInt64(slots))), Field("python", .string("3.11")),
            Field("swift", .string(WrittenFrames.functionName)), Field("transport", .string(transport)),
        ]
        let memory = store?.local.settings.memoryMax
        if let memory { fields.append(Field("object_memory", .unsigned(UInt64(memory)))) }
        if let store, transport == "tcp", world.setting.hasTickets {
            let address = Address.tcp(host: "worker", port: UInt16(life))
            store.local.chunkAddress = address
            fields.append(Field("chunks", .string("\(address)")))
        }
        if world.setting.isDurable { fields.append(Field("life", .unsigned(UInt64(life)))) }
        let line = Line(.worker, fields: fields + more, world: world)
        world.workerLives[line.session] = life
        world.note("worker \(line.session) joins: \(transport), \(slots) slots, store of \(memory ?? 0)")
        if !more.isEmpty {
            world.note("worker \(line.session) is process \(life), and returns with its work")
        }
        return line
    }

    private func listen() {
        link.begin(line.session, over: link.outgoing)
        line.receiver = { [unowned self] records in
            perform { [self] in
                if !isWelcome {
                    link.welcomed(Welcome(epoch: Epoch(line.epoch), fields: line.welcome), now: world.now)
                }
                for record in records { world.attempt { try take(record) } }
            }
        }
        line.onRefusal = { [unowned self, session = line.session] in
            perform { [self] in if line.session == session { takeRefusal() } }
        }
    }

    var isWelcome: Bool { link.isWelcome }
    var holdsValues: Bool { values.heldCount > 0 }
    var isEmbedded: Bool { transport == "inproc" }
    var isPaused: Bool { backlog != nil }

    // MARK: Turns

    /// Handles an event and takes a turn, now or after the pause.
    func perform(_ event: @escaping () -> Void) {
        if isGone { return }
        guard backlog == nil else { return backlog?.append(event) ?? () }
        event()
        if isGone { return }
        if let store, world.now >= store.local.wakeUp { tendStore() }
        startAttempts()
        if isWelcome { line.flush() }
        if link.isDrainConfirmed, attempts.isEmpty, unrecorded.isEmpty, store?.local.keepsObjects != true {
            world.note("worker \(line.session) has drained")
            world.count(.drained)
            isGone = true
            return line.sayGoodbye()
        }
        guard let due = store.map({ max($0.local.wakeUp, world.now) }), due < planned else { return }
        planned = due
        world.plan(at: due) { [self] in if planned == due { perform { [self] in planned = .distantFuture } } }
    }

    private func tendStore() {
        guard let store else { return }
        for object in attempts.flatMap(\.objects) { store.evictions.wanted(object.id) }
        store.turn()
        defer { store.checkEvictions() }
        while let output = values.nextOutput(now: world.now) {
            switch output {
            case .ready(let ready):
                for attempt in attempts where attempt.id == ready.order.id { admit(attempt, ready.payload) }
            case .failed(let failed, let failure):
                for attempt in attempts where attempt.id == failed.order.id { fail(attempt, failure) }
            case .warning, .information: break
            }
        }
    }

    private func fail(_ attempt: StoreAttempt, _ failure: ClaimFailure) {
        world.note("worker \(line.session) cannot claim for \(attempt.id): \(failure)")
        switch failure {
        case .unavailable: world.count(.unavailable)
        case .noRoom: world.count(.noRoom)
        case .tooLarge:
            world.expect(false, "an attempt is sent to a store that is too small", attempt.id.task)
        case .noMemory: world.expect(false, "a transfer has failed", attempt.id.task)
        }
        remove(attempt)
    }

    // MARK: Records

    override func send(_ sent: LineRecord, _ written: Line.Written) -> UInt64 {
        // This only watches. A record that cannot be read is sent too, and the real scheduler refuses it.
        if sent.record.type == .store, let (message, _) = try? sent.frame.storeMessage(sent.record) {
            store?.sends(message)
            world.auditor.workerSends(message, from: line.session, isAnnouncing: isAnnouncing)
        } else if sent.heldWork?.epoch == Epoch(line.epoch) {
            world.count(.returnedToSameLeader)
        } else if sent.record.type == .returned, let id = try? sent.attempts.first {
            world.note("worker \(line.session) returns \(id)")
        }
        line.write(written)
        return line.nextFrame
    }

    override func take(_ received: LineRecord) throws {
        switch received.record.type {
        case .store:
            let (message, attachments) = try received.frame.storeMessage(received.record)
            store?.willTake(message)
            store?.local.take(message, attachments, now: world.now)
        case .value: try values.hold(received.record, of: received.frame)
        case .forgetValues: try values.forget(received.record, of: received.frame)
        case .forgetSession:
            values.forget(SessionID(received.body.number(at: 0)))
            try super.take(received)
        case .drain:
            link.confirmDrain()
            drain()
        case _: try super.take(received)
        }
    }

    // MARK: Attempts

    override func assign(_ head: Wire.Assignment, function: Int, _ sent: LineRecord) throws {
        // Functions that share a row only share the estimate of their results.
        let row = FunctionRow(function % 251)
        guard var assigned = try values.resolve(head, sent.record, of: sent.frame, function: { row }) else {
            throw WireError("\(head.attempt) refers to a value that is not held")
        }
        let attempt = try StoreAttempt(head, assigned.payload, function: function, over: line)
        guard store != nil || attempt.objects.isEmpty else {
            throw WireError("\(attempt.id) refers to objects that its worker does not fetch")
        }
        attempts.append(attempt)
        switch try values.claim(for: &assigned, actor: nil, isDraining: isDraining, now: world.now) {
        case .granted: admit(attempt, assigned.payload)
        case .pending: if values.waitingCount == 1 { tendStore() }
        case .refused: remove(attempt)
        }
    }

    private func admit(_ attempt: StoreAttempt, _ payload: AttemptPayload) {
        attempt.payload = payload
        for object in attempt.objects { store?.evictions.used(object.id) }
        var writer = ByteWriter()
        let attachments = payload.writeResolved(to: &writer)
        world.attempt { try attempt.load(LineRecord((writer.bytes, attachments))) }
        if isDraining { giveBack(attempt) } else { enqueue(attempt) }
    }

    override func remove(_ attempt: StoreAttempt) {
        super.remove(attempt)
        for object in attempt.objects { store?.evictions.wanted(object.id) }
        guard values.dropWaiting(attempt.id, now: world.now) == nil, let claim = attempt.payload.claim else {
            return
        }
        world.expect(store?.local.isGranted(claim) == true, "an attempt has lost its claim", attempt.id.task)
        values.releaseClaim(of: attempt.payload, now: world.now)
    }

    override func obeys() -> Bool { world.random.happens(700) }

    override func start(_ attempt: StoreAttempt) {
        super.start(attempt)
        guard let task = world.auditor.starts(attempt, on: self) else { return }
        let time =
            world.setting.isBroadcast ? .seconds(1) : world.random.interval(.zero, world.setting.runTimeMax)
        if time > .milliseconds(1) { link.reportStarted([attempt.id]) }
        world.plan(after: time) { [self] in
            perform { [self] in if has(attempt) { world.attempt { try end(attempt, task, time) } } }
        }
    }

    private func end(_ attempt: StoreAttempt, _ task: ObjectTask, _ time: Interval) throws {
        let (isFirst, isConversion) = (attempt.id.task == task.id, attempt.head.function == .max)
        let bytes = isFirst || isConversion ? task.resultBytes : task.laterResultBytes
        let raises = !isConversion && (isFirst ? task.raises : task.raisesLater)
        let value =
            raises ? nil : Contents.value(task.label, count: bytes, attempt.head.resultCodec, &world.random)
        world.note(
            "worker \(line.session) finishes \(attempt.id): \(raises ? "exception" : "\(bytes) bytes")")
        let isObject =
            store != nil && !attempt.payload.needsWholeValue && bytes > world.setting.objectBytesMin
        let mayHold = !raises && !isObject && bytes >= Limits.heldValueBytesMin && world.random.happens(700)
        if !raises { remove(attempt) }
        writeOutcome(of: attempt, value, ran: raises ? .zero : time, to: line.link)
        let (made, attachments) = (LineRecord(line.link.lastRecord), line.link.lastRecord.attachments)
        let object = try made.read { _, frame in
            let body = frame.extracting(made.record.body)
            let outcome = try ExecutorOutcome(body, attachments: attachments)
            return values.report(outcome, body: body, of: attempt.payload, mayHold: mayHold, now: world.now)
        }
        let isOversized = isObject && bytes > store?.local.settings.memoryMax ?? .max
        if raises || isOversized {
            task.hasRaised = true
            if !isFirst { world.count(.recomputationFailed) }
        }
        guard let value else { return fail(attempt) }
        let result = object.map { ObjectAuditor.Result.object($0.id) } ?? .whole(bytes: bytes)
        world.auditor.note(isOversized ? .oversized(task, bytes: bytes) : result, of: attempt.id, on: self)
        for follower in handOn(value, of: attempt) {
            world.count(.followed)
            start(follower)
        }
        guard let object, let store else { return }
        world.auditor.made(object, over: line)
        store.evictions.stored(object.id, isKept: true)
        guard attempts.count * bytes > store.local.freeBytes else { return }
        for other in attempts where other.payload.underestimates(bytes, of: attempt.payload.function) {
            if other.state == .queued { giveBack(other) }
        }
    }

    // MARK: Leaving

    func drain() {
        if isDraining { return }
        isDraining = true
        if store?.local.keepsObjects == true { world.count(.handedOver) }
        reportDraining()
        for attempt in attempts where attempt.state != .running { giveBack(attempt) }
        world.plan(after: .seconds(world.setting.mayLackRoom ? 10 : 200)) { [self] in
            if isGone { return }
            world.expect(world.setting.mayLackRoom, "worker \(line.session) does not finish its drain")
            kill()
        }
    }

    private func reportDraining() {
        world.auditor.draining.insert(line.session)
        link.report([Field("draining", .flag(true))])
    }

    func kill() {
        world.note("worker \(line.session) is killed")
        isGone = true
        store?.disk.heal()
        world.auditor.noteLoss(of: line.session, store)
        world.plan(after: world.random.interval(.zero, world.setting.delayMax * 20)) { [line] in line.cut() }
    }

    func pause(for time: Interval, beyondLease: Bool) {
        // `Line.cut` only ends a session whose `holding` has arrived.
        guard backlog == nil, !link.awaitsAdoption else { return }
        isPunctual = false
        world.note("worker \(line.session) pauses, beyond its lease: \(beyondLease)")
        backlog = []
        world.plan(after: time) { [self] in
            if beyondLease, !isGone {
                world.auditor.noteLoss(of: line.session, store)
                line.cut()
            }
            for event in backlog.take() ?? [] { perform(event) }
        }
    }

    /// The leader has crashed.
    /// - Parameter isAwaited: whether the store of the state knows this worker.
    func loseLeader(isAwaited: Bool) {
        isPunctual = false
        if isGone { return }
        if isEmbedded || world.random.happens(200) { return kill() }
        guard line.epoch + 1 == world.scheduler.epoch else { return }
        let (lease, isLate) = (world.setting.workerLease, world.random.happens(200))
        if isLate { world.count(.workerLate) }
        isPunctual = isAwaited && !isLate && !isPaused
        let soon = Interval(nanoseconds: lease.nanoseconds / 4)
        line.reset(
            after: isLate ? world.random.interval(lease, lease * 2) : world.random.interval(.zero, soon))
    }

    private func takeRefusal() {
        world.expect(line.isCut || line.hasLostLeader, "the scheduler refuses worker \(line.session)")
        (line.receiver, line.onRefusal) = (nil, nil)
        values.endSession()
        if link.keepsWork { returnWithWork() } else { beginAnew() }
    }

    private func returnWithWork() {
        let unstarted = attempts.filter { $0.state == .waiting }
        unstarted.forEach(remove)
        link.interrupted(giveUpAt: .distantFuture)
        joinAgain(fields: [Field("resumes", .flag(true))])
        beginReturn()
        store?.announceCopies()
        isAnnouncing = true
        tendStore()
        isAnnouncing = false
        for (outcome, _) in unrecorded {
            world.attempt { try world.auditor.repeats(outcome, in: line.session) }
        }
        endReturn(unstarted: unstarted.map(\.id))
        if isDraining { reportDraining() }
    }

    private func beginAnew() {
        if isDraining { return isGone = true }
        world.count(.expelled)
        for attempt in attempts where attempt.state == .waiting { remove(attempt) }
        store?.expel()
        for attempt in attempts { remove(attempt) }
        functions = [:]
        link.giveUp(restartAt: world.now)
        joinAgain(fields: [])
    }

    private func joinAgain(fields: [Field]) {
        line = Self.join(life, transport, slots, store, world, more: fields)
        listen()
    }
}
