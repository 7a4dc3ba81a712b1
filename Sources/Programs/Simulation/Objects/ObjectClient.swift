import ObjectStore
import SessionTransport
import TaskModel
import Wire

/// A client that submits graphs, and asks for values, releases them and cancels tasks at any time.
final class ObjectClient {
    private(set) var line: Line
    private(set) var tasks: [ObjectTask] = []
    private(set) var hasLeft = false
    private unowned let world: ObjectWorld
    private let isDurable: Bool
    private let hello: [Field]
    private var isWelcome = false
    private var incarnation: UInt64?
    private var chunks: ClientChunks
    private var accepted: UInt64 = 0
    /// The identities of the definitions, by their numbers. Odd numbers are Python functions.
    private var functions: [UInt32: Int] = [:]
    private var forgotten: Set<UInt32> = []
    private var options: [[Field]] = []
    /// By the index of their task.
    private var submissions: [(options: UInt32, payload: StoredValue)] = []

    init(world: ObjectWorld) {
        self.world = world
        var fields = [Field("python", .string("3.11"))]
        if world.random.happens(800) { fields.append(Field("value_bytes", .unsigned(4_096))) }
        isDurable = world.setting.isDurable && world.random.happens(800)
        if world.setting.isDurable, !isDurable { fields.append(Field("durability", .string("none"))) }
        if world.setting.hasTransfers { fields.append(Field("transfers", .flag(true))) }
        if world.setting.hasTickets { fields.append(Field("tickets", .flag(true))) }
        hello = fields
        line = Line(.client, fields: fields, world: world)
        chunks = ClientChunks(over: line, world: world)
        listen()
    }

    var wasWelcome: Bool { incarnation != nil }
    var held: [ObjectTask] { tasks.filter { !$0.isReleased } }

    // MARK: The session

    private func listen() {
        line.receiver = { [unowned self] records in
            if !isWelcome { takeWelcome() }
            for record in records where !hasLeft { world.attempt { try take(record) } }
            flush()
        }
        line.onRefusal = { [unowned self] in
            world.expect(line.isCut || line.hasLostLeader, "the scheduler refuses client \(line.session)")
            (line.receiver, line.onRefusal, isWelcome) = (nil, nil, false)
            line = Line(.client, fields: hello, session: line.session, world: world)
            chunks = ClientChunks(over: line, world: world)
            listen()
        }
        chunks.onProgress = { [unowned self] in interrupt(tasks[Int($0) - 1]) }
    }

    private func takeWelcome() {
        isWelcome = true
        let new = line.welcome["incarnation"]?.unsigned
        guard let old = exchange(&incarnation, with: new) else { return }
        if new == old { return repeatAll() }
        // The scheduler does not keep the session of a lost client that has no tasks.
        let kept = held.first { $0.id.sequence <= accepted }
        world.expect(kept == nil, "a session with accepted tasks is gone", kept?.id)
        leave()
    }

    func flush() { if isWelcome, !hasLeft { line.flush() } }

    /// The leader has crashed. What is written until the next welcome is lost.
    func loseLeader() {
        if hasLeft || line.epoch + 1 < world.scheduler.epoch { return }
        if isDurable { return line.reset(after: world.random.interval(.zero, world.setting.workerLease)) }
        world.count(.sessionLost)
        giveUp()
    }

    /// Its lease ends, and it returns to the same leader.
    func cutOff() {
        guard isDurable, isWelcome else { return }
        world.note("client \(line.session) is cut off")
        world.count(.clientCutOff)
        world.auditor.abandoned.insert(line.session)
        line.cut()
    }

    func checkAtRest() {
        world.expect(hasLeft || chunks.isEmpty, "client \(line.session) rests in the middle of a transfer")
    }

    /// Follows "Returning clients" in docs/internals/wire-protocol.md.
    private func repeatAll() {
        world.note("client \(line.session) is back")
        world.count(.clientReturned)
        // The store may still have an earlier function with this number.
        for number in forgotten.sorted() { writeForgetting(of: number) }
        for number in functions.keys.sorted() { writeDefinition(of: number) }
        for index in options.indices { writeOptions(at: index) }
        for task in tasks[Int(accepted)...] {
            world.count(.submissionRepeated)
            writeSubmission(of: task)
        }
        for task in held where !task.hasOutcome { write(.expect, task) }
        for task in tasks where task.isCancelled && !task.hasOutcome { write(.cancel, task) }
        for task in tasks where task.isReleased { writeRelease(of: task) }
        for task in held where task.isWanted && !task.isAnswered { write(.want, task) }
    }

    private func write(_ type: RecordType, flags: UInt8 = 0, _ body: (OutgoingLink) -> Void) {
        if isWelcome { line.write(type, flags: flags, body) }
    }

    private func write(_ type: RecordType, _ task: ObjectTask) {
        write(type, flags: type == .cancel ? 1 : 0) { $0.writer.uint64(task.id.sequence) }
    }

    private func take(_ received: LineRecord) throws {
        switch received.record.type {
        case .accepted: accepted = max(accepted, received.body.number(at: 0))
        case .outcome: try take(outcome: received)
        case .transfer: try chunks.take(received)
        case _: break
        }
    }

    private func take(outcome received: LineRecord) throws {
        let (head, value) = try received.read { body, _ -> (OutcomeHead, StoredValue?) in
            let head = try OutcomeHead(decoding: &body)
            guard head.status == .value, head.parts > 0 else { return (head, nil) }
            let payload = try body.outcomePart().payload
            guard received.record.flags & Wire.Record.valueIsTransferred != 0 else {
                return (head, received.value(payload))
            }
            return (head, try chunks.takeValue(of: head.attempt.task.sequence, payload.codec))
        }
        guard let task = world.auditor.tasks[head.attempt.task] else { throw WireError("an unknown outcome") }
        task.hasOutcome = true
        accepted = max(accepted, task.id.sequence)
        if head.status != .value || value != nil { task.isAnswered = true }
        guard let value else { return }
        if value.byteCount > world.setting.objectBytesMin { world.count(.delivered) }
        world.expect(Contents.label(of: value) == task.label, "the client gets a wrong value", task.id)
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
        let id = TaskID(session: line.session, sequence: UInt64(tasks.count + 1))
        let task = ObjectTask(number: world.auditor.ordered.count, id: id, inputs: inputs)
        var fields: [Field] = []
        if world.setting.isBroadcast {
            if inputs.isEmpty { task.resultBytes = ObjectSetting.ordinaryBytesMax }
            fields = [Field("spread", .flag(true))]
        } else {
            fields = draw(task)
            if isLarge { (task.resultBytes, task.laterResultBytes) = (7_000, 7_000) }
        }
        let function = UInt32(2 * world.random.number(1...2) - (task.kind == .python ? 1 : 0))
        (task.function, task.functionNumber) = (functions[function] ?? define(function), function)
        task.isDurable = isDurable
        let options = number(of: fields)
        let payload =
            task.isPut
            ? Contents.value(task.label, count: task.resultBytes, task.codec, &world.random)
            : Contents.value(task.number, count: task.argumentBytes, task.codec, &world.random)
        submissions.append((options, payload))
        writeSubmission(of: task)
        tasks.append(task)
        world.auditor.add(task, payloadBytes: payload.byteCount)
        return task
    }

    private func writeSubmission(of task: ObjectTask) {
        let (options, payload) = submissions[Int(task.id.sequence) - 1]
        let isUploaded = UInt64(payload.byteCount) > line.welcome["upload_bytes"]?.unsigned ?? .max
        let flags = (task.isPut ? Wire.Submission.isValue : 0) | (isUploaded ? Wire.Submission.isUploaded : 0)
        write(.submit, flags: flags) { link in
            link.writer.submissionHead(
                sequence: task.id.sequence, function: task.functionNumber, options: options, kind: task.kind,
                parent: nil, dependencies: task.inputs.map(\.id.sequence))
            guard isUploaded else { return link.appendPayload(payload) }
            chunks.announce(payload, of: task.id.sequence, over: link)
        }
    }

    /// Returns the options.
    private func draw(_ task: ObjectTask) -> [Field] {
        func isOdd(_ factor: Int = 1) -> Bool { world.random.happens(world.setting.oddness * factor) }
        func large() -> Int { world.random.number(4_000...ObjectSetting.ordinaryBytesMax) }
        func size() -> Int { world.random.happens(850) ? large() : Contents.bytesMin }
        task.isPut = task.inputs.isEmpty && world.random.happens(isDurable ? 400 : 250)
        if isOdd() { task.kind = .swift }
        if isOdd(2) { task.argumentBytes = large() }
        let isGiant = world.setting.hasGiants && !task.isPut && world.random.happens(150)
        task.resultBytes = isGiant ? ObjectSetting.giantBytes : size()
        task.laterResultBytes = isOdd(2) ? size() : task.resultBytes
        var fields: [Field] = []
        if isOdd(2) {
            task.replicas = world.setting.replicas
            fields.append(Field("replicas", .unsigned(UInt64(task.replicas))))
        }
        if task.isPut { return fields }
        (task.raises, task.raisesLater) = (isOdd() && world.random.happens(200), isOdd())
        (task.isIdempotent, task.hasDeadline) = (!isOdd(), isOdd() && world.random.happens(300))
        if !task.isIdempotent { fields.append(Field("idempotent", .flag(false))) }
        if task.hasDeadline {
            fields.append(Field("deadline_ms", .unsigned(world.random.element(of: [1, 20, 500]))))
        }
        return fields
    }

    private func define(_ number: UInt32) -> Int {
        world.functionsDefined += 1
        functions[number] = world.functionsDefined
        for task in tasks where task.functionNumber == number { task.isFunctionNumberReused = true }
        writeDefinition(of: number)
        return world.functionsDefined
    }

    private func writeDefinition(of number: UInt32) {
        let (identity, name) = (functions[number] ?? 0, Array(WrittenFrames.functionName.utf8))
        var digest = [UInt8](repeating: 0, count: FunctionDefinition.digestBytes)
        (digest[0], digest[1]) = (UInt8(identity >> 8), UInt8(identity & 255))
        write(.defineFunction) { link in
            link.writer.functionHead(
                function: number, kind: number % 2 == 1 ? .python : .swift, digest: digest)
            link.writer.inlinePayload(.neutral, [0xa0 + UInt8(name.count)] + name)
        }
    }

    private func number(of fields: [Field]) -> UInt32 {
        if fields.isEmpty { return 0 }
        if let index = options.firstIndex(of: fields) { return UInt32(index + 1) }
        options.append(fields)
        writeOptions(at: options.count - 1)
        return UInt32(options.count)
    }

    private func writeOptions(at index: Int) {
        write(.defineOptions) { link in
            link.writer.uint32(UInt32(index + 1))
            link.writer.uint32(UInt32(options[index].count))
            link.writer.fields(options[index])
        }
    }

    // MARK: Interfering

    /// The next task with this number has another function.
    func forgetIdleFunction() {
        let number = UInt32(world.random.number(1...4))
        guard let identity = functions[number], tasks.allSatisfy({ $0.function != identity || $0.hasOutcome })
        else { return }
        functions[number] = nil
        world.count(.functionForgotten)
        forgotten.insert(number)
        writeForgetting(of: number)
    }

    private func writeForgetting(of number: UInt32) { write(.forgetFunction) { $0.writer.uint32(number) } }

    /// Acts in the middle of a transfer.
    private func interrupt(_ task: ObjectTask) {
        guard !task.isReleased, world.random.happens(world.setting.oddness) else { return }
        switch world.random.below(10) {
        case 0: leave()
        case 1 where world.options.faults != .none: cutOff()
        case ...5: release(task)
        case _: cancel(task)
        }
    }

    func want(_ task: ObjectTask) {
        guard !task.isWanted, !task.isAnswered else { return }
        world.note("the client wants \(task.id)")
        task.isWanted = true
        write(.want, task)
    }

    func cancel(_ task: ObjectTask) {
        world.note("the client cancels \(task.id)")
        task.isCancelled = true
        write(.cancel, task)
    }

    func release(_ task: ObjectTask) {
        world.note("the client releases \(task.id)")
        task.isReleased = true
        writeRelease(of: task)
    }

    private func writeRelease(of task: ObjectTask) {
        write(.release) { link in
            link.writer.uint32(1)
            link.writer.uint32(0)
            link.writer.uint64(task.id.sequence)
            link.writer.uint64(1)
        }
    }

    func leave() {
        world.note("client \(line.session) leaves")
        line.sayGoodbye()
        giveUp()
    }

    private func giveUp() {
        (hasLeft, line.receiver, line.onRefusal) = (true, nil, nil)
        world.auditor.abandoned.insert(line.session)
        for task in tasks { task.isReleased = true }
    }
}
