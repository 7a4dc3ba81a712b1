import TaskModel
import Wire

/// A client with one session, which follows "Returning clients" and "Batches" in
/// docs/internals/wire-protocol.md.
final class DurableClient: FailoverPeer {
    /// The passing ones have the durability none.
    enum Kind { case plain, named, detached, passing, detachedPassing }

    static let batchNames = ["a", "b"]

    let kind: Kind
    let session: SessionID
    let batch: String?
    /// The job inside which it is.
    unowned let job: FailoverTask?
    let link: PeerLink
    private(set) var tasks: [FailoverTask] = []
    private(set) var hasLeft = false
    private(set) var saidGoodbye = false
    /// What the auditor knows: a leader has seen its link end, and the store has its session.
    var (wasLost, isStored) = (false, false)

    private unowned let world: FailoverWorld
    private var incarnation: UInt64?
    private var accepted: UInt64 = 0
    /// The function of the next task. All earlier ones are forgotten.
    private var function: UInt32 = 1
    /// What was defined over the present link.
    private var functionsSent: Set<UInt32> = []
    private var optionsSent: Set<UInt32> = []
    /// The number of the latest `suspend`, and whether that has resumed the tasks.
    private var suspension: (request: UInt64, isOver: Bool) = (0, true)

    init(_ kind: Kind, inside job: FailoverTask? = nil, world: FailoverWorld) {
        self.kind = kind
        self.job = job
        self.world = world
        session = SessionID(world.newNumber())
        batch = kind == .plain || kind == .passing ? nil : world.random.element(of: Self.batchNames)
        link = PeerLink(.client, world: world)
        link.peer = self
        // A new leader may give it up without having seen its link.
        wasLost = job != nil
        link.search(after: .microseconds(1))
        world.auditor.clients[session] = self
        if !isDurable { world.count(.notDurable) }
    }

    var isDurable: Bool { kind != .passing && kind != .detachedPassing }
    var mayBeForgotten: Bool {
        batch.map(world.auditor.forgottenBatches.contains) ?? job?.client.mayBeForgotten ?? false
    }
    var isAllAccepted: Bool { accepted >= tasks.count }
    private var held: [FailoverTask] { tasks.filter { !$0.isReleased } }

    // MARK: The session

    func hello() -> (session: SessionID, fields: [Field]) {
        var fields = [Field("python", .string("3.11"))]
        if let batch { fields.append(Field("batch", .string(batch))) }
        if kind == .detached || kind == .detachedPassing { fields.append(Field("detached", .flag(true))) }
        if let job { fields.append(Field("parent", .string("\(job.id)"))) }
        if !isDurable { fields.append(Field("durability", .string("none"))) }
        return (session, fields)
    }

    func welcomed(_ welcome: Handshake) {
        let new = welcome.fields["incarnation"]?.unsigned
        world.note("client \(session), \(kind), is welcome in epoch \(welcome.epoch.rawValue)")
        world.expect((welcome.fields["durability"] != nil) == isDurable, "a welcome has the wrong durability")
        if let incarnation, new != incarnation {
            world.count(.sessionGone)
            let kept = held.first { $0.id.sequence <= accepted && $0.told?.status != .refused }
            world.expect(
                kept == nil || wasLost || mayBeForgotten, "a session with accepted tasks is gone", kept?.id)
            hasLeft = true
            return link.sayGoodbye()
        }
        let isBack = incarnation != nil
        if isBack { world.count(.clientReturned) }
        (incarnation, functionsSent, optionsSent) = (new, [], [])
        for task in tasks {
            if task.told?.status == .refused {
                link.write(.skip) { $0.uint64(task.id.sequence) }
            } else if task.id.sequence > accepted {
                if isBack { world.count(.submissionRepeated) }
                send(task, isRepeated: isBack)
            }
        }
        for task in tasks where task.told == nil {
            if isBack, !task.isReleased {
                world.count(.outcomeExpected)
                link.write(.expect) { $0.uint64(task.id.sequence) }
            }
            if let flags = task.cancelScope?.flags {
                link.write(.cancel, flags: flags) { $0.uint64(task.id.sequence) }
            }
        }
        // The new leader may not know yet what the workers have begun.
        for task in held where isBack && task.told == nil && world.isOdd() { cancel(task, .unlessBegun) }
        if suspension.request > 0 { suspend(upTo: 0) }
        for task in tasks where task.isReleased { release(task) }
        for number in functionsSent.sorted() where number != function {
            link.write(.forgetFunction) { $0.uint32(number) }
        }
    }

    func disconnected() {
        guard !isDurable else { return }
        hasLeft = true
        world.plan(after: .zero) { [link] in link.cut() }
    }

    func take(_ received: LineRecord) throws {
        switch received.record.type {
        case .accepted: accepted = max(accepted, received.body.number(at: 0))
        case .outcome:
            let end = FailoverTask.End(received.body[...])
            world.note("client gets \(end.task): \(end.status) \(end.reason) \(end.value ?? 0)")
            guard let task = world.auditor.tasks[end.task] else { throw WireError("an unknown outcome") }
            task.told = task.told ?? end
        case .started:
            for attempt in try received.read({ body, _ in try body.attempts() }) where world.isOdd() {
                if let task = held.first(where: { $0.id == attempt.task }) { cancel(task) }
            }
        case .batchReport: return
        case .suspended: try takeSuspended(received.body)
        case let type: throw WireError("a client gets a record of type \(type)")
        }
    }

    /// Call it when all is quiet.
    func checkAccepted() {
        guard !hasLeft, accepted < tasks.count else { return }
        world.expect(false, "a client is never told that its task is accepted", tasks[Int(accepted)].id)
    }

    func leave() {
        if hasLeft { return }
        world.note("client \(session) leaves")
        (hasLeft, saidGoodbye) = (true, true)
        link.sayGoodbye()
    }

    /// - Parameter time: nil if it never returns.
    func cutOff(for time: Interval?) {
        world.note("client \(session) is cut off")
        world.count(.clientLost)
        link.cut()
        guard let time, isDurable else { return hasLeft = true }
        link.search(after: time)
    }

    /// The whole session may fit into one turn of the scheduler.
    func visit(_ leader: Candidate) {
        world.count(.shortVisit)
        link.open(to: leader)
        submit([])
        leave()
    }

    // MARK: Submitting

    func submitGraph() {
        let size = world.random.number(1...4)
        let start = held.isEmpty || world.random.happens(600) ? submit([]) : world.random.element(of: held)
        let first = tasks.count
        switch world.random.below(4) {
        case 0, 1: _ = (0...size).reduce(start) { last, _ in submit([last]) }
        case 2: submit([submit([start]), submit([start, start])])
        case _: for _ in 0..<size { submit(world.random.happens(500) ? [start] : []) }
        }
        if world.random.happens(400) { for task in tasks[first...].dropLast() { release(task) } }
        maySuspend()
    }

    @discardableResult private func submit(_ inputs: [FailoverTask], original: FailoverTask? = nil)
        -> FailoverTask
    {
        let id = TaskID(session: session, sequence: UInt64(tasks.count + 1))
        let task = FailoverTask(id, of: self, label: world.newNumber(), function: function, inputs: inputs)
        task.original = original
        task.isPut = original == nil && inputs.isEmpty && world.random.happens(150)
        if original == nil, !task.isPut {
            (task.isIdempotent, task.usesGPU) = (!world.isOdd(), world.isOdd())
            task.isInvalid = world.isOdd() && world.random.happens(200)
            task.raises = world.isOdd() && world.random.happens(300)
        }
        tasks.append(task)
        world.auditor.add(task)
        send(task)
        return task
    }

    private func send(_ task: FailoverTask, isRepeated: Bool = false) {
        let isCall = task.original == nil && !task.isPut
        if isCall { define(function: task.function, options: task.options) }
        var flags = isCall ? 0 : task.isPut ? Wire.Submission.isValue : Wire.Submission.isAttached
        if isRepeated { flags |= Wire.Submission.isRepeated }
        link.write(.submit, flags: flags | (job == nil ? 0 : Wire.Submission.hasParent)) { writer in
            writer.submissionHead(
                sequence: task.id.sequence, function: isCall ? task.function : 0,
                options: task.options,
                kind: .python, parent: job?.id, dependencies: task.inputs.map(\.id.sequence))
            guard let original = task.original else { return writer.number(task.label) }
            writer.payloadHeader(.raw, .inline, count: 16)
            writer.taskID(original.id)
        }
    }

    private func define(function: UInt32, options number: UInt32) {
        if functionsSent.insert(function).inserted {
            var digest = [UInt8](repeating: 0, count: FunctionDefinition.digestBytes)
            digest[0] = UInt8(function)
            link.write(.defineFunction) { writer in
                writer.functionHead(function: function, kind: .python, digest: digest)
                writer.inlinePayload(.neutral, [0xa1, 0x66])
            }
        }
        guard number != 0, optionsSent.insert(number).inserted else { return }
        let fields = FailoverTask.fields(ofOptions: number)
        link.write(.defineOptions) { writer in
            writer.uint32(number)
            writer.uint32(UInt32(fields.count))
            writer.fields(fields)
        }
    }

    // MARK: Interfering

    func interfere() {
        switch world.random.below(14) {
        case 0:
            world.count(.functionForgotten)
            link.write(.forgetFunction) { $0.uint32(function) }
            function += 1
        case 1...3:
            let others = world.clients.filter { $0.batch != nil && $0 !== self }
            let kept = others.flatMap { $0.tasks.prefix(Int($0.accepted)) }
            if !kept.isEmpty { submit([], original: world.random.element(of: kept)) }
        case 4: if world.isOdd() { forgetBatch(world.random.element(of: Self.batchNames)) }
        case 5: if world.random.happens(batch == nil ? 200 : 700) { leave() }
        case 6, 7: if !held.isEmpty, world.setting.oddness > 0 { cancel(world.random.element(of: held)) }
        case 13: maySuspend()
        case 8:
            world.count(.definedAhead)
            define(function: function, options: UInt32(world.random.below(8)))
        case _: if !held.isEmpty { release(world.random.element(of: held)) }
        }
    }

    func forgetBatch(_ name: String) {
        world.auditor.forgottenBatches.insert(name)
        link.write(.batches) { BatchRequest(number: 1, .forget, name: name).encode(into: &$0) }
        link.flush()
    }

    private func cancel(_ task: FailoverTask, _ asked: CancelScope? = nil) {
        let drawn =
            asked ?? world.random.element(of: [.unlessBegun, .unlessBegun, .unlessRunning, .evenIfRunning])
        let scope = max(task.cancelScope ?? drawn, drawn)
        world.note("client cancels \(task.id), \(scope)")
        task.cancelScope = scope
        for affected in sequence(first: task, next: \.original) {
            affected.mayBeCancelled = true
            if scope == .evenIfRunning { affected.mayBeStopped = true }
        }
        link.write(.cancel, flags: scope.flags) { $0.uint64(task.id.sequence) }
    }

    private func maySuspend() {
        if batch == nil, job == nil, suspension.isOver, world.isOdd() { suspend(upTo: tasks.count) }
    }

    private func suspend(upTo last: Int) {
        world.note("client \(session) suspends up to \(last)")
        suspension = (suspension.request + 1, last == 0)
        // They are cancelled if this client is lost.
        for task in tasks.prefix(last) { (task.mayBeCancelled, task.mayBeStopped) = (true, true) }
        link.write(.suspend) { writer in
            writer.uint64(suspension.request)
            writer.uint64(UInt64(last))
        }
    }

    /// After a while, in which anything may happen to its link, the client relies on the answer.
    private func takeSuspended(_ body: [UInt8]) throws {
        let (request, answer) = (
            body.number(at: 0), try NeutralValue(decoding: Array(body[(8 + PayloadView.headerBytes)...]))
        )
        guard case .array(let both) = answer, case .array(let unbegun)? = both.first else {
            throw WireError("no ranges")
        }
        world.plan(after: world.random.interval(.zero, .seconds(2))) { [self] in
            guard suspension == (request, false), !hasLeft else { return }
            for case .array(let range) in unbegun {
                guard case (.int(let first), .int(let count)) = (range[0], range[1]) else { continue }
                for task in tasks.dropFirst(Int(first) - 1).prefix(Int(count)) where world.random.happens(600)
                {
                    world.count(.cancelledSuspended)
                    world.auditor.promiseNoStart(of: task)
                    cancel(task, .evenIfRunning)
                }
            }
            suspend(upTo: 0)
            link.flush()
        }
    }

    private func release(_ task: FailoverTask) {
        if !task.isReleased { world.note("client releases \(task.id)") }
        task.isReleased = true
        link.write(.release) { writer in
            writer.uint32(1)
            writer.uint32(0)
            writer.uint64(task.id.sequence)
            writer.uint64(1)
        }
    }
}
