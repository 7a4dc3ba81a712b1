import ObjectStore
import SessionTransport
import TaskModel
import Wire

/// A client that submits graphs, and asks for values, releases them and cancels tasks at any time.
final class ObjectClient {
    let line: Line
    private(set) var tasks: [ObjectTask] = []
    private(set) var hasLeft = false
    private unowned let world: ObjectWorld
    /// The identities of the definitions, by their numbers. Odd numbers are Python functions.
    private var functions: [UInt32: Int] = [:]
    private var options: [[Field]: UInt32] = [:]

    init(world: ObjectWorld) {
        self.world = world
        var fields = [Field("python", .string("3.11"))]
        if world.random.happens(800) { fields.append(Field("value_bytes", .unsigned(4_096))) }
        line = Line(.client, fields: fields, world: world)
        line.receiver = { [unowned self] records in
            for record in records where record.record.type == .outcome {
                self.world.attempt { try take(record) }
            }
            line.flush()
        }
    }

    var held: [ObjectTask] { tasks.filter { !$0.isReleased } }

    private func take(_ received: LineRecord) throws {
        let (head, value) = try received.read { body, _ -> (OutcomeHead, StoredValue?) in
            let head = try OutcomeHead(decoding: &body)
            guard head.status == .value, head.parts > 0 else { return (head, nil) }
            return (head, received.value(try body.outcomePart().payload))
        }
        guard let task = world.auditor.tasks[head.attempt.task] else { throw WireError("an unknown outcome") }
        task.hasOutcome = true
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

    func submitBroadcast(to count: Int) {
        let source = submit([])
        for _ in 0..<count { _ = submit([source]) }
    }

    private func submit(_ inputs: [ObjectTask]) -> ObjectTask {
        let id = TaskID(session: line.session, sequence: UInt64(tasks.count + 1))
        let task = ObjectTask(number: world.auditor.ordered.count, id: id, inputs: inputs)
        var fields: [Field] = []
        if world.setting.isBroadcast {
            if inputs.isEmpty { task.resultBytes = ObjectSetting.ordinaryBytesMax }
            fields = [Field("spread", .flag(true))]
        } else {
            fields = draw(task)
        }
        let function = UInt32(2 * world.random.number(1...2) - (task.kind == .python ? 1 : 0))
        task.function = functions[function] ?? define(function, task.kind)
        let options = number(of: fields)
        let payload =
            task.isPut
            ? Contents.value(task.label, count: task.resultBytes, task.codec, &world.random)
            : Contents.value(task.number, count: task.argumentBytes, task.codec, &world.random)
        line.write(.submit, flags: task.isPut ? Wire.Submission.isValue : 0) { link in
            link.writer.submissionHead(
                sequence: id.sequence, function: function, options: options, kind: task.kind, parent: nil,
                dependencies: inputs.map(\.id.sequence))
            link.appendPayload(payload)
        }
        tasks.append(task)
        world.auditor.add(task, payloadBytes: payload.byteCount)
        return task
    }

    /// Returns the options.
    private func draw(_ task: ObjectTask) -> [Field] {
        func isOdd(_ factor: Int = 1) -> Bool { world.random.happens(world.setting.oddness * factor) }
        func large() -> Int { world.random.number(4_000...ObjectSetting.ordinaryBytesMax) }
        func size() -> Int { world.random.happens(850) ? large() : Contents.bytesMin }
        task.isPut = task.inputs.isEmpty && world.random.happens(250)
        if isOdd() { task.kind = .swift }
        if isOdd(2) { task.argumentBytes = large() }
        let isGiant = world.setting.hasGiants && !task.isPut && world.random.happens(150)
        task.resultBytes = isGiant ? ObjectSetting.giantBytes : size()
        task.laterResultBytes = isOdd(2) ? size() : task.resultBytes
        var fields: [Field] = []
        if isOdd(2) {
            task.replicas = 2
            fields.append(Field("replicas", .unsigned(2)))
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

    private func define(_ number: UInt32, _ kind: ExecutorKind) -> Int {
        world.functionsDefined += 1
        let (identity, name) = (world.functionsDefined, Array(WrittenFrames.functionName.utf8))
        var digest = [UInt8](repeating: 0, count: FunctionDefinition.digestBytes)
        (digest[0], digest[1]) = (UInt8(identity >> 8), UInt8(identity & 255))
        line.write(.defineFunction) { link in
            link.writer.functionHead(function: number, kind: kind, digest: digest)
            link.writer.inlinePayload(.neutral, [0xa0 + UInt8(name.count)] + name)
        }
        functions[number] = identity
        return identity
    }

    private func number(of fields: [Field]) -> UInt32 {
        if fields.isEmpty { return 0 }
        if let known = options[fields] { return known }
        let number = UInt32(options.count + 1)
        options[fields] = number
        line.write(.defineOptions) { link in
            link.writer.uint32(number)
            link.writer.uint32(UInt32(fields.count))
            link.writer.fields(fields)
        }
        return number
    }

    // MARK: Interfering

    /// The next task with this number has another function.
    func forgetIdleFunction() {
        let number = UInt32(world.random.number(1...4))
        guard let identity = functions[number], tasks.allSatisfy({ $0.function != identity || $0.hasOutcome })
        else { return }
        functions[number] = nil
        world.count(.functionForgotten)
        line.write(.forgetFunction) { $0.writer.uint32(number) }
    }

    func want(_ task: ObjectTask) {
        guard !task.isWanted, !task.isAnswered else { return }
        world.note("the client wants \(task.id)")
        task.isWanted = true
        line.write(.want) { $0.writer.uint64(task.id.sequence) }
    }

    func cancel(_ task: ObjectTask) {
        world.note("the client cancels \(task.id)")
        task.isCancelled = true
        line.write(.cancel, flags: 1) { $0.writer.uint64(task.id.sequence) }
    }

    func release(_ task: ObjectTask) {
        world.note("the client releases \(task.id)")
        task.isReleased = true
        line.write(.release) { link in
            link.writer.uint32(1)
            link.writer.uint32(0)
            link.writer.uint64(task.id.sequence)
            link.writer.uint64(1)
        }
    }

    func leave() {
        world.note("client \(line.session) leaves")
        hasLeft = true
        for task in tasks { task.isReleased = true }
        line.sayGoodbye()
    }
}
