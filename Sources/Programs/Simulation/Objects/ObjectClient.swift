import ObjectStore
import SessionTransport
import TaskModel
import Wire

/// A client that submits graphs, and asks for values, releases them and cancels tasks at any time.
final class ObjectClient: Client {
    private(set) var tasks: [ObjectTask] = []
    private(set) lazy var chunks = ClientChunks(of: self)
    private unowned let auditor: ObjectAuditor
    /// By their numbers. Odd numbers are Python functions.
    private var functions: [UInt32: ClientFunction] = [:]

    init(of workload: ObjectWorkload) {
        auditor = workload.auditor
        var fields: [Field] = []
        if workload.world.random.happens(800) { fields.append(Field("value_bytes", .unsigned(4_096))) }
        if workload.setting.hasTransfers { fields.append(Field("transfers", .flag(true))) }
        if workload.setting.hasTickets { fields.append(Field("tickets", .flag(true))) }
        super.init(of: workload, isDurable: workload.world.random.happens(800), hello: fields)
    }

    var setting: ObjectSetting { auditor.setting }
    var held: [ObjectTask] { tasks.filter { !$0.isReleased } }

    // MARK: The session

    /// Alone, it returns long before its results are dropped.
    override var mayLoseSession: Bool { wasLost && !workload.isAlone }

    override func beginLink(isBack: Bool) {
        chunks = ClientChunks(of: self)
        if isBack { world.count(object: .clientReturned) }
        if isBack, accepted < lastSequence { world.count(object: .submissionRepeated) }
        super.beginLink(isBack: isBack)
    }

    override func ended() {
        if !saidGoodbye { world.count(object: .sessionLost) }
        auditor.abandoned.insert(session)
        for task in tasks { task.isReleased = true }
    }

    override func send(_ task: ClientTask, flags: UInt8, payload: StoredValue?) {
        guard task.payload.byteCount > welcome?.fields["upload_bytes"]?.unsigned ?? .max else {
            return super.send(task, flags: flags)
        }
        super.send(
            task, flags: flags | Submission.isUploaded,
            payload: chunks.announce(task.payload, of: task.id.sequence))
    }

    override func take(_ record: ReceivedRecord) throws {
        if record.type == .transfer { try chunks.take(record) } else { try super.take(record) }
    }

    override func take(_ end: AttemptEnd, of task: ClientTask) throws {
        try super.take(end, of: task)
        let isTransferred = end.flags & Record.valueIsTransferred != 0
        guard
            let value = isTransferred
                ? try chunks.takeValue(of: task.id.sequence, end.codec) : end.payload.value
        else { return }
        if value.byteCount > setting.objectBytesMin { world.count(object: .delivered) }
        world.expect(
            Contents.label(of: value) == auditor.tasks[task.id]?.label, "the client gets a wrong value",
            task.id)
    }

    // MARK: Graphs

    func submitGraph() {
        let size = world.random.number(2...4)
        let start = held.isEmpty || world.random.happens(400) ? submit([]) : world.random.element(of: held)
        let first = tasks.count
        switch world.random.element(of: ObjectSetting.Shape.allCases) {
        case .chains: _ = (0...size).reduce(start) { last, _ in submit([last]) }
        case .diamonds: _ = submit([submit([start]), submit([start, start])])
        case .shuffle:
            let parts = (0..<size).map { _ in submit([]) }
            for _ in 0..<size { _ = submit(parts) }
        case .fan: for _ in 0..<2 * size { _ = submit([start]) }
        case .random:
            for _ in 0..<size {
                let known = held
                _ = submit((0..<world.random.below(4)).map { _ in world.random.element(of: known) })
            }
        }
        // As a program does that only keeps the future of its last step.
        if world.random.happens(600) { for task in tasks[first...].dropLast() { release(task) } }
    }

    /// Only the last step is kept, so a loss of its value needs the whole lineage.
    func submitLongChain(steps: Int) {
        var last = submit([])
        for _ in 1..<steps {
            let next = submit([last], isLarge: true)
            release(last)
            last = next
        }
    }

    func submitBroadcast(to count: Int) {
        let source = submit([])
        for _ in 0..<count { _ = submit([source]) }
    }

    private func submit(_ inputs: [ObjectTask], isLarge: Bool = false) -> ObjectTask {
        let task = ObjectTask(number: auditor.ordered.count, of: self, inputs: inputs)
        if setting.isBroadcast {
            if inputs.isEmpty { task.resultBytes = ObjectSetting.ordinaryBytesMax }
            task.options = [Field("spread", .flag(true))]
        } else {
            task.options = draw(task)
            if isLarge { (task.resultBytes, task.laterResultBytes) = (7_000, 7_000) }
        }
        task.function = function(of: task.function.kind)
        if task.isPut { task.flags = Submission.isValue }
        task.payload =
            task.isPut
            ? Contents.value(task.label, count: task.resultBytes, task.codec, &world.random)
            : Contents.value(task.number, count: task.argumentBytes, task.codec, &world.random)
        tasks.append(task)
        auditor.add(task, payloadBytes: task.payload.byteCount)
        submit(task)
        return task
    }

    /// Returns the options.
    private func draw(_ task: ObjectTask) -> [Field] {
        func isOdd(_ factor: Int = 1) -> Bool { world.random.happens(setting.oddness * factor) }
        func large() -> Int { world.random.number(4_000...ObjectSetting.ordinaryBytesMax) }
        func size() -> Int { world.random.happens(850) ? large() : Contents.bytesMin }
        task.isPut = task.inputs.isEmpty && world.random.happens(isDurable ? 400 : 250)
        if isOdd() { task.function.kind = .swift }
        if isOdd(2) { task.argumentBytes = large() }
        let isGiant = setting.hasGiants && !task.isPut && world.random.happens(150)
        task.resultBytes = isGiant ? ObjectSetting.giantBytes : size()
        task.laterResultBytes = isOdd(2) ? size() : task.resultBytes
        var fields: [Field] = []
        if isOdd(2) {
            task.replicas = setting.replicas
            fields.append(Field("replicas", .unsigned(UInt64(task.replicas))))
        }
        if task.isPut { return fields }
        (task.raises, task.raisesLater) = (isOdd() && world.random.happens(200), isOdd())
        (task.isIdempotent, task.hasDeadline) = (!isOdd(), isOdd() && world.random.happens(300))
        if task.hasDeadline {
            fields.append(Field("deadline_ms", .unsigned(world.random.element(of: [1, 20, 500]))))
        }
        return fields
    }

    private func function(of kind: ExecutorKind) -> ClientFunction {
        let number = UInt32(2 * world.random.number(1...2) - (kind == .python ? 1 : 0))
        if let known = functions[number] { return known }
        for task in tasks where task.function.number == number { task.isFunctionNumberReused = true }
        let function = ClientFunction(number: number, identity: world.newNumber(), kind: kind)
        functions[number] = function
        return function
    }

    // MARK: Interfering

    func interfere() {
        // The next task with this number has another function.
        if let function = functions[UInt32(world.random.number(1...4))], isIdle(function) {
            world.count(object: .functionForgotten)
            functions[function.number] = nil
            forget(function)
        }
        guard !held.isEmpty else { return }
        let task = world.random.element(of: held)
        if world.random.happens(setting.oddness) {
            world.count(object: .cancelled)
            cancel(task, .evenIfRunning)
        } else if world.random.happens(setting.oddness / 5) {
            world.count(object: .clientLeft)
            leave()
        } else if world.random.happens(500) {
            want(task)
        } else {
            release(task)
        }
    }

    /// Acts in the middle of the transfer of this task.
    func interrupt(_ sequence: UInt64) {
        guard let task = task(sequence), !task.isReleased, world.random.happens(setting.oddness) else {
            return
        }
        switch world.random.below(10) {
        case 0: leave()
        case 1 where world.options.faults != .none: cutOff(for: .zero)
        case ...5: release(task)
        case _: cancel(task, .evenIfRunning)
        }
    }
}
