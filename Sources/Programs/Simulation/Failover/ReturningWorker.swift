import ObjectStore
import SessionTransport
import TaskModel
import Wire
import WorkerServer

/// A worker that returns to each new leader. Each run returns another value, so the auditor can tell from
/// which values a result was computed.
final class ReturningWorker: SlotWorker<SlotAttempt>, FailoverPeer {
    let life: UInt64
    private(set) var isDead = false

    private unowned let world: FailoverWorld
    private let connection: PeerLink
    private let gpus: UInt64
    private var isRepeating = false
    /// The outcomes that a leader has refused. They may come from values that were not stored.
    private var refused: Set<[UInt8]> = []

    init(world: FailoverWorld) {
        self.world = world
        life = world.newNumber()
        let slots = world.random.number(1...3)
        gpus = UInt64(world.random.number(1...3))
        connection = PeerLink(.worker, world: world)
        super.init(slots: slots)
        connection.peer = self
        connection.search(after: world.upTo(.seconds(1)))
    }

    /// Whether the leader of this epoch counts on this worker for the task.
    func has(_ task: TaskID, in epoch: UInt64) -> Bool {
        connection.isOpen && !link.awaitsAdoption && self.epoch == epoch
            && attempts.contains { $0.id.task == task }
    }

    var session: SessionID { link.session }
    var epoch: UInt64 { connection.epoch.rawValue }

    func runs(_ id: AttemptID) -> Bool { attempts.contains { $0.id == id && $0.state == .running } }

    // MARK: Sessions

    func hello() -> (session: SessionID, fields: [Field]) {
        link.begin(SessionID(world.newNumber()), over: link.outgoing)
        let fields = [
            Field("slots", .unsigned(UInt64(slots))), Field("python", .string("3.11")),
            Field("life", .unsigned(life)), Field("resource.gpu", .unsigned(gpus * 1_000)),
        ]
        return (session, fields + (link.keepsWork ? [Field("resumes", .flag(true))] : []))
    }

    func welcomed(_ welcome: Handshake) {
        world.note("worker \(life) joins as \(session) in epoch \(epoch)")
        if link.keepsWork {
            isRepeating = true
            beginReturn()
            isRepeating = false
            endReturn()
        }
        link.welcomed(Welcome(epoch: welcome.epoch, fields: welcome.fields), now: world.now)
    }

    func disconnected() { world.note("worker \(life) is disconnected") }

    func cutOff(for time: Interval) {
        if isDead { return }
        world.count(.workerCutOff)
        connection.cut()
        connection.search(after: time)
    }

    func die() {
        world.note("worker \(life) dies")
        world.count(.workerDied)
        connection.cut()
        (isDead, attempts, unrecorded, functions) = (true, [], [], [:])
    }

    func checkEmpty() {
        world.expect(attempts.isEmpty, "worker \(life) ends with attempts")
        world.expect(unrecorded.isEmpty, "worker \(life) is never told that its outcomes are stored")
        world.expect(functions.isEmpty, "worker \(life) ends with definitions")
    }

    // MARK: Records

    override func send(_ sent: LineRecord, _ written: Line.Written) -> UInt64 {
        let frame = connection.nextFrame
        connection.write(sent.record.type, flags: sent.record.flags) { $0.raw(sent.body) }
        if isRepeating {
            world.count(.outcomeRepeated)
            world.expect(!refused.contains(sent.body), "a worker repeats an outcome that was disowned")
            if world.random.happens(200) { connection.flush() }
        } else if let held = sent.heldWork {
            world.auditor.returns(life, as: session, from: held.epoch.rawValue, to: epoch)
        } else if sent.record.type == .returned, let id = try? sent.attempts.first {
            // If it cannot be read, the real scheduler refuses it, so the task is not returned either.
            world.note("worker \(life) returns \(id)")
            world.auditor.tasks[id.task]?.mayBeHeld = false
            world.auditor.tasks[id.task]?.returned.insert(id.number)
        }
        return frame
    }

    override func take(_ received: LineRecord) throws {
        let body = received.body
        switch received.record.type {
        case .function:
            world.expect(
                body.number(at: 16) == body.number(at: 8, bytes: 4), "a function has the wrong definition")
        case .disown:
            for (outcome, _) in unrecorded {
                let head = try outcome.read { body, _ in try OutcomeHead(decoding: &body) }
                if try received.attempts.contains(head.attempt) { refused.insert(outcome.body) }
            }
        case .recorded:
            for (outcome, frame) in unrecorded where frame <= body.number(at: 0) {
                if refused.remove(outcome.body) == nil {
                    world.auditor.forgets(FailoverTask.End(outcome.body[...]))
                }
            }
        case _: break
        }
        try super.take(received)
        startAttempts()
    }

    override func assign(_ head: Wire.Assignment, function: Int, _ record: LineRecord) throws {
        let (attempt, task) = (SlotAttempt(head), head.attempt.task)
        try attempt.load(record)
        guard world.witness.isRight(Self.number(attempt.payloads[0]), for: head.attempt, on: self) else {
            throw WireError("\(head.attempt) has the wrong arguments")
        }
        world.note("worker \(life) gets \(attempt.id)" + (head.predecessor == nil ? "" : " in a chain"))
        world.expect(!link.awaitsAdoption, "a worker gets a task before the answer to its `holding`", task)
        world.expect(
            attempts.allSatisfy { $0.head.devices & head.devices == 0 }, "two attempts share a gpu", task)
        world.expect(
            !world.workers.contains { $0.has(task, in: epoch) },
            "a task is assigned while a worker of the same leader has it", task)
        attempts.append(attempt)
        enqueue(attempt)
    }

    private static func number(_ value: StoredValue?) -> UInt64? {
        value?.inline?.count == 8 ? value?.inline?.number(at: 0) : nil
    }

    // MARK: Running

    override func obeys() -> Bool { world.random.happens(700) }

    override func start(_ attempt: SlotAttempt) {
        super.start(attempt)
        world.note("worker \(life) starts \(attempt.id)")
        let value = world.witness.starts(attempt.head, inputs: attempt.payloads[1...].compactMap(Self.number))
        if world.auditor.tasks[attempt.id.task]?.isIdempotent == false { world.startsUnrepeatable(on: self) }
        if world.random.happens(500) { link.reportStarted([attempt.id]) }
        let client = world.auditor.tasks[attempt.id.task].flatMap { world.starts($0) }
        world.plan(within: world.setting.runTimeMax) { [self] in returns(attempt, value, client) }
    }

    /// A task ends when what it has submitted is accepted. Its process may end directly afterwards.
    private func returns(_ attempt: SlotAttempt, _ value: UInt64?, _ client: DurableClient?) {
        let isRunning = has(attempt)
        if let client, !client.hasLeft {
            if isRunning, !client.isAllAccepted {
                return world.plan(after: .milliseconds(100)) { [self] in returns(attempt, value, client) }
            }
            if isRunning { client.leave() } else { client.cutOff(for: nil) }
        }
        guard isRunning else { return }
        finish(attempt, value)
        startAttempts()
        connection.flush()
    }

    /// - Parameter number: nil for an exception.
    private func finish(_ attempt: SlotAttempt, _ number: UInt64?) {
        world.note("worker \(life) finishes \(attempt.id): \(number.map { "\($0)" } ?? "exception")")
        let value = number.map { number in
            let bytes = (0..<8).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
            return StoredValue(codec: .pickle, inline: bytes, attachments: [])
        }
        let time = world.setting.seemsShort ? .microseconds(100) : world.setting.runTimeMax
        writeOutcome(of: attempt, value, ran: time, to: link.outgoing)
        guard let value else { return fail(attempt) }
        remove(attempt)
        for _ in handOn(value, of: attempt) { world.count(.followed) }
    }
}

extension ByteWriter {
    /// Writes a payload that consists of one number.
    mutating func number(_ value: UInt64) {
        payloadHeader(.pickle, .inline, count: 8)
        uint64(value)
    }
}
