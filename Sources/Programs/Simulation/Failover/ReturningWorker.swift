import TaskModel
import Wire

/// A worker that follows "Returning workers" in docs/internals/wire-protocol.md. Its executors are only
/// slots. Each run returns another value, so the auditor can tell from which values a result was computed.
final class ReturningWorker: FailoverPeer {
    private final class Attempt {
        let head: Wire.Assignment
        /// Nil for the value that comes from its predecessor in a chain.
        var inputs: [UInt64?]
        var isRunning = false

        init(_ head: Wire.Assignment, inputs: [UInt64?]) {
            self.head = head
            self.inputs = inputs
        }

        var id: AttemptID { head.attempt }
    }

    private struct Report {
        let id: AttemptID
        let body: [UInt8]
        var frame: UInt64
    }

    let life: UInt64
    private(set) var isDead = false
    private(set) var session = SessionID(0)
    /// The epoch of the last scheduler that has accepted all its work.
    private var adoptedIn = Epoch(0)

    private unowned let world: FailoverWorld
    private let link: PeerLink
    private let slots: Int
    private let gpus: UInt64
    private var attempts: [Attempt] = []
    private var unrecorded: [Report] = []
    /// By session and number, in the form of a task's id.
    private var functions: Set<TaskID> = []
    private var (hasJoined, awaitsAdoption) = (false, false)

    init(world: FailoverWorld) {
        self.world = world
        life = world.newNumber()
        slots = world.random.number(1...3)
        gpus = UInt64(world.random.number(1...3))
        link = PeerLink(.worker, world: world)
        link.peer = self
        link.search(after: world.upTo(.seconds(1)))
    }

    /// Whether the leader of this epoch counts on this worker for the task.
    func has(_ task: TaskID, in epoch: Epoch) -> Bool {
        link.isOpen && !awaitsAdoption && link.epoch == epoch && attempts.contains { $0.id.task == task }
    }

    var epoch: UInt64 { link.epoch.rawValue }

    func runs(_ id: AttemptID) -> Bool { attempts.contains { $0.id == id && $0.isRunning } }

    // MARK: Sessions

    func hello() -> (session: SessionID, fields: [Field]) {
        session = SessionID(world.newNumber())
        let fields = [
            Field("slots", .unsigned(UInt64(slots))), Field("python", .string("3.11")),
            Field("life", .unsigned(life)), Field("resource.gpu", .unsigned(gpus * 1_000)),
        ]
        return (session, fields + (hasJoined ? [Field("resumes", .flag(true))] : []))
    }

    func welcomed(_ welcome: Handshake) {
        world.note("worker \(life) joins as \(session) in epoch \(welcome.epoch.rawValue)")
        guard hasJoined else { return (hasJoined, adoptedIn) = (true, welcome.epoch) }
        for index in unrecorded.indices {
            world.count(.outcomeRepeated)
            unrecorded[index].frame = link.nextFrame
            link.write(.workerFinished) { $0.raw(unrecorded[index].body) }
            if world.random.happens(200) { link.flush() }
        }
        let sessions = Set(functions.map(\.session.rawValue)).sorted().map { SessionID($0) }
        let held = attempts.map { HeldWork.Attempt($0.id, devices: $0.head.devices) }
        link.write(.holding) {
            HeldWork(epoch: adoptedIn, attempts: held, sessions: sessions).encode(into: &$0)
        }
        world.auditor.returns(life, as: session, from: adoptedIn.rawValue, to: welcome.epoch.rawValue)
        awaitsAdoption = true
        if welcome.epoch == adoptedIn { adoptedIn = Epoch(0) }
    }

    func disconnected() { world.note("worker \(life) is disconnected") }

    func cutOff(for time: Interval) {
        if isDead { return }
        world.count(.workerCutOff)
        link.cut()
        link.search(after: time)
    }

    func die() {
        world.note("worker \(life) dies")
        world.count(.workerDied)
        link.cut()
        (isDead, attempts, unrecorded, functions) = (true, [], [], [])
    }

    func checkEmpty() {
        world.expect(attempts.isEmpty, "worker \(life) ends with attempts")
        world.expect(unrecorded.isEmpty, "worker \(life) is never told that its outcomes are stored")
        world.expect(functions.isEmpty, "worker \(life) ends with definitions")
    }

    // MARK: Records

    func take(_ received: LineRecord) throws {
        defer { startAttempts() }
        let body = received.body
        switch received.record.type {
        case .assign: try assign(received)
        case .function:
            let function = Self.function(body)
            world.expect(body.number(at: 16) == function.sequence, "a function has the wrong definition")
            functions.insert(function)
        case .forgetWorkerFunction: functions.remove(Self.function(body))
        case .retract, .stop:
            for id in try received.read({ body, _ in try body.attempts() }) {
                guard let attempt = attempts.first(where: { $0.id == id }) else { continue }
                if !attempt.isRunning {
                    giveBack(attempt)
                } else if received.record.type == .stop, world.random.happens(700) {
                    finish(attempt, .cancelled, nil)
                }
            }
        case .disown: disown(try received.read { body, _ in try body.attempts() })
        case .recorded:
            let last = body.number(at: 0)
            for report in unrecorded where report.frame <= last {
                world.auditor.forgets(FailoverTask.End(report.body[...]))
            }
            unrecorded.removeAll { $0.frame <= last }
        case .forgetSession:
            let session = SessionID(body.number(at: 0))
            attempts.removeAll { $0.id.task.session == session }
            functions = functions.filter { $0.session != session }
        case let type: throw WireError("a worker gets a record of type \(type)")
        }
    }

    private static func function(_ body: [UInt8]) -> TaskID {
        TaskID(session: SessionID(body.number(at: 0)), sequence: body.number(at: 8, bytes: 4))
    }

    private func disown(_ ids: [AttemptID]) {
        (awaitsAdoption, adoptedIn) = (false, link.epoch)
        let dropped = attempts.filter { ids.contains($0.id) }
        attempts.removeAll { ids.contains($0.id) }
        unrecorded.removeAll { ids.contains($0.id) }
        for attempt in dropped { for follower in followers(of: attempt) { giveBack(follower) } }
    }

    private func assign(_ received: LineRecord) throws {
        let attempt = try received.read { body, bytes -> Attempt in
            let head = try Wire.Assignment(decoding: &body, flags: received.record.flags)
            var values: [UInt64?] = []
            for _ in 0...head.dependencies {
                let payload = try body.payload()
                values.append(payload.inlineCount == 8 ? bytes.copied(payload.inline).number(at: 0) : nil)
            }
            guard world.witness.isRight(values[0], for: head.attempt, on: self) else {
                throw WireError("\(head.attempt) has the wrong arguments")
            }
            return Attempt(head, inputs: Array(values[1...]))
        }
        let (head, task) = (attempt.head, attempt.id.task)
        world.note("worker \(life) gets \(attempt.id)" + (head.predecessor == nil ? "" : " in a chain"))
        world.expect(!awaitsAdoption, "a worker gets a task before the answer to its `holding`", task)
        world.expect(
            functions.contains(TaskID(session: task.session, sequence: UInt64(head.function))),
            "an attempt has no function", task)
        world.expect(
            attempts.allSatisfy { $0.head.devices & head.devices == 0 }, "two attempts share a gpu", task)
        world.expect(
            !world.workers.contains { $0.has(task, in: link.epoch) },
            "a task is assigned while a worker of the same leader has it", task)
        attempts.append(attempt)
        if let predecessor = head.predecessor, !attempts.contains(where: { $0.id == predecessor.attempt }) {
            giveBack(attempt)
        }
    }

    private func giveBack(_ attempt: Attempt) {
        world.note("worker \(life) returns \(attempt.id)")
        attempts.removeAll { $0 === attempt }
        world.auditor.tasks[attempt.id.task]?.mayBeHeld = false
        write(.returned, attempt.id)
        for follower in followers(of: attempt) { giveBack(follower) }
    }

    private func followers(of predecessor: Attempt) -> [Attempt] {
        attempts.filter { $0.head.predecessor?.attempt == predecessor.id && $0.inputs.contains(nil) }
    }

    private func write(_ type: RecordType, _ attempt: AttemptID) {
        link.write(type) { writer in
            writer.uint32(1)
            writer.uint32(0)
            writer.attempt(attempt)
        }
    }

    // MARK: Running

    private func startAttempts() {
        while attempts.count(where: \.isRunning) < slots,
            let attempt = attempts.first(where: { !$0.isRunning && !$0.inputs.contains(nil) })
        {
            attempt.isRunning = true
            world.note("worker \(life) starts \(attempt.id)")
            let value = world.witness.starts(attempt.head, inputs: attempt.inputs.compactMap { $0 })
            if world.auditor.tasks[attempt.id.task]?.isIdempotent == false {
                world.startsUnrepeatable(on: self)
            }
            if world.random.happens(500) { write(.workerStarted, attempt.id) }
            let client = world.auditor.tasks[attempt.id.task].flatMap { world.starts($0) }
            world.plan(within: world.setting.runTimeMax) { [self] in returns(attempt, value, client) }
        }
    }

    /// A task ends when what it has submitted is accepted. Its process may end directly afterwards.
    private func returns(_ attempt: Attempt, _ value: UInt64?, _ client: DurableClient?) {
        let isRunning = attempts.contains { $0 === attempt }
        if let client, !client.hasLeft {
            if isRunning, !client.isAllAccepted {
                return world.plan(after: .milliseconds(100)) { [self] in returns(attempt, value, client) }
            }
            if isRunning { client.leave() } else { client.cutOff(for: nil) }
        }
        guard isRunning else { return }
        finish(attempt, value == nil ? .exception : .value, value)
        startAttempts()
        link.flush()
    }

    private func finish(_ attempt: Attempt, _ status: OutcomeStatus, _ value: UInt64?) {
        world.note("worker \(life) finishes \(attempt.id): \(status) \(value ?? 0)")
        var head = OutcomeHead(
            attempt: attempt.id, status: status, reason: status == .cancelled ? .clientRequest : .none,
            parts: value == nil ? 0 : 1, worker: session)
        head.ranMicroseconds = world.setting.seemsShort ? 100 : world.setting.runTimeMax.wireMicroseconds
        var writer = ByteWriter()
        writer.outcomeHead(head)
        if let value {
            writer.outcomePartHead(.value)
            writer.number(value)
        }
        let body = writer.bytes
        unrecorded.append(Report(id: attempt.id, body: body, frame: link.nextFrame))
        link.write(.workerFinished) { $0.raw(body) }
        attempts.removeAll { $0 === attempt }
        for follower in followers(of: attempt) {
            guard let value, let position = follower.head.predecessor?.dependency else {
                giveBack(follower)
                continue
            }
            world.count(.followed)
            follower.inputs[position] = value
        }
    }
}

extension ByteWriter {
    /// Writes a payload that consists of one number.
    mutating func number(_ value: UInt64) {
        payloadHeader(.pickle, .inline, count: 8)
        uint64(value)
    }
}
