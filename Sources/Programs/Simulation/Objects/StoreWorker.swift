import ObjectCore
import ObjectStore
import SessionTransport
import TaskModel
import Wire

/// A worker that uses a production store as `WorkerServer/Objects` does. Its executors are only slots.
final class StoreWorker {
    final class Attempt {
        enum State { case waiting, queued, running }

        let head: Wire.Assignment
        /// The session in which it was assigned.
        let line: Line
        let needsWholeValue: Bool
        /// The arguments, and then the inputs. Nil for those that are in the store, or come from the
        /// predecessor.
        var payloads: [StoredValue?] = []
        var objects: [(position: Int, object: SizedObject)] = []
        /// The identity of its function's definition.
        var function = 0
        var state = State.waiting
        var claim: ClaimID?
        var resultBytes = 0
        var awaitsPredecessor: Bool

        init(_ head: Wire.Assignment, flags: UInt8, over line: Line) {
            self.head = head
            self.line = line
            needsWholeValue = flags & Wire.Record.needsWholeValue != 0
            awaitsPredecessor = head.predecessor != nil
        }

        var id: AttemptID { head.attempt }
    }

    unowned let world: ObjectWorld
    /// Nil for a worker that gets bytes, as engines do.
    let store: AuditedStore?
    let slots: Int
    /// Counts the workers from 1, and is their process token.
    let life: Int
    private let transport: String
    private(set) var line: Line
    private(set) var isWelcome = false
    private(set) var isGone = false
    private(set) var isDraining = false
    var isDrainConfirmed = false
    /// What has happened during a pause; nil while it runs.
    private var backlog: [() -> Void]?
    private var planned = Instant.distantFuture

    var attempts: [Attempt] = []
    /// By session and number, in the form of a task's id.
    var functions: [TaskID: Int] = [:]
    var heldValues: [TaskID: StoredValue] = [:]
    /// The size of the next result of each function.
    var resultSizes: [Int: Int] = [:]
    /// No two workers use the same.
    var lastObjectNumber: UInt32

    /// Whether a durable scheduler has welcomed it; see `StoreWorkerReturning.swift`.
    var keepsWork = false
    var unrecorded: [Report] = []
    var awaitsAdoption = false
    /// The last leader that has accepted all its work.
    var adoptedIn = Epoch(0)
    /// The present leader has to wait for it, and it returns well within the lease.
    var isPunctual = false

    init(_ life: Int, transport: String, hasStore: Bool, hasLargeDisk: Bool, world: ObjectWorld) {
        self.world = world
        self.life = life
        lastObjectNumber = UInt32(life * 10_000)
        self.transport = transport
        slots = world.setting.isBroadcast ? 1 : world.random.number(1...3)
        let settings = world.setting.store(&world.random, hasLargeDisk: hasLargeDisk)
        store =
            hasStore
            ? AuditedStore(settings, isSafe: transport == "inproc", cachesCopies: true, world: world) : nil
        line = Self.join(life, transport, slots, store, world)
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
        line.receiver = { [unowned self] records in
            perform { [self] in
                if !isWelcome { noteWelcome() }
                isWelcome = true
                for record in records { world.attempt { try take(record) } }
            }
        }
        line.onRefusal = { [unowned self, session = line.session] in
            perform { [self] in if line.session == session { takeRefusal() } }
        }
    }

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
        if isDrainConfirmed, attempts.isEmpty, unrecorded.isEmpty, store?.local.keepsObjects != true {
            world.note("worker \(line.session) has drained")
            world.count(.drained)
            isGone = true
            return line.sayGoodbye()
        }
        guard let due = store.map({ max($0.local.wakeUp, world.now) }), due < planned else { return }
        planned = due
        world.plan(at: due) { [self] in if planned == due { perform { [self] in planned = .distantFuture } } }
    }

    func tendStore(isAnnouncing: Bool = false) {
        guard let store else { return }
        for (_, object) in attempts.flatMap(\.objects) { store.evictions.wanted(object.id) }
        store.turn()
        defer { store.checkEvictions() }
        while let output = store.local.nextOutput() {
            switch output {
            case .message(let message, let attachments):
                guard isWelcome || keepsWork else { continue }
                store.sends(message)
                world.auditor.workerSends(message, from: line.session, isAnnouncing: isAnnouncing)
                line.link.write(message, attachments)
                line.endRecord()
            case .warning: break
            case .ready(let claim):
                guard let attempt = attempts.first(where: { $0.claim == claim }) else { continue }
                admitWithObjects(attempt)
            case .failed(let claim, let failure):
                guard let attempt = attempts.first(where: { $0.claim == claim }) else { continue }
                fail(attempt, failure)
            }
        }
    }

    private func fail(_ attempt: Attempt, _ failure: ClaimFailure) {
        world.note("worker \(line.session) cannot claim for \(attempt.id): \(failure)")
        switch failure {
        case .unavailable: world.count(.unavailable)
        case .noRoom: world.count(.noRoom)
        case .tooLarge:
            world.expect(false, "an attempt is sent to a store that is too small", attempt.id.task)
        case .noMemory: world.expect(false, "a transfer has failed", attempt.id.task)
        }
        giveBack(attempt, flags: failure == .unavailable ? 0 : Wire.Record.lacksRoom)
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

    func reportDraining() {
        world.auditor.draining.insert(line.session)
        line.write(.report) { link in
            link.writer.uint32(1)
            link.writer.uint32(0)
            link.writer.fields([Field("draining", .flag(true))])
        }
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
        guard backlog == nil, !awaitsAdoption else { return }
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

    private func takeRefusal() {
        world.expect(line.isCut || line.hasLostLeader, "the scheduler refuses worker \(line.session)")
        (line.receiver, line.onRefusal, isWelcome) = (nil, nil, false)
        if keepsWork { returnWithWork() } else { beginAnew() }
    }

    private func beginAnew() {
        if isDraining { return isGone = true }
        world.count(.expelled)
        for attempt in attempts where attempt.state == .waiting { remove(attempt) }
        store?.expel()
        for attempt in attempts { remove(attempt) }
        (functions, heldValues) = ([:], [:])
        joinAgain(fields: [])
    }

    func joinAgain(fields: [Field]) {
        line = Self.join(life, transport, slots, store, world, more: fields)
        listen()
    }
}
