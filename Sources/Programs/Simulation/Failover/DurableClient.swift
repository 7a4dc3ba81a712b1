import ObjectStore
import SessionTransport
import TaskModel
import Wire

/// A client that follows "Batches" in docs/internals/wire-protocol.md, and suspends its tasks.
final class DurableClient: Client {
    /// The passing ones have the durability none.
    enum Kind { case plain, named, detached, passing, detachedPassing }

    static let batchNames = ["a", "b"]
    private static let gpu = Field("resource.gpu", .unsigned(1_000))

    let kind: Kind
    let batch: String?
    /// The detached task inside which it is.
    unowned let job: FailoverTask?
    private(set) var tasks: [FailoverTask] = []
    /// What the auditor knows: the store has its session.
    var isStored = false
    /// Whether it leaves in the turn of its welcome, so that its tasks and its end may share a commit.
    var isVisiting = false
    private unowned let owner: FailoverWorkload
    /// The function of the next task. All earlier ones are forgotten.
    private var function = ClientFunction(number: 1, identity: 1)
    /// The number of the latest `suspend`, and whether that has resumed the tasks.
    private var suspension: (request: UInt64, isOver: Bool) = (0, true)

    init(_ kind: Kind, inside job: FailoverTask? = nil, of owner: FailoverWorkload) {
        self.kind = kind
        self.job = job
        self.owner = owner
        batch = kind == .plain || kind == .passing ? nil : owner.world.random.element(of: Self.batchNames)
        var fields = batch.map { [Field("batch", .string($0))] } ?? []
        if kind == .detached || kind == .detachedPassing { fields.append(Field("detached", .flag(true))) }
        if let job { fields.append(Field("parent", .string("\(job.id)"))) }
        super.init(of: owner, isDurable: kind != .passing && kind != .detachedPassing, hello: fields)
        world.note("\(name) is \(kind)")
        // A new leader may give it up without having seen its link.
        wasLost = job != nil
        auditor.clients[session] = self
        if !isDurable { world.count(failover: .notDurable) }
    }

    private var auditor: FailoverAuditor { owner.auditor }
    private var held: [FailoverTask] { tasks.filter { !$0.isReleased } }

    var mayBeForgotten: Bool {
        batch.map(auditor.forgottenBatches.contains) ?? job?.client.mayBeForgotten ?? false
    }

    // MARK: The session

    override var mayLoseSession: Bool { wasLost || mayBeForgotten }

    override func beginLink(isBack: Bool) {
        super.beginLink(isBack: isBack)
        defer { if suspension.request > 0 { suspend(upTo: 0) } }
        if isVisiting {
            world.count(failover: .shortVisit)
            return leave()
        }
        guard isBack else { return }
        world.count(failover: .clientReturned)
        if accepted < lastSequence { world.count(failover: .submissionRepeated) }
        for task in held where !task.hasOutcome {
            world.count(failover: .outcomeExpected)
            // The new leader may not know yet what the workers have begun.
            if world.isOdd() { abandon(task, .unlessBegun) }
        }
    }

    override func take(_ record: ReceivedRecord) throws {
        switch record.type {
        case .started:
            for attempt in try record.attempts where world.isOdd() {
                if let task = held.first(where: { $0.id == attempt.task }) { abandon(task) }
            }
        case .suspended: try takeSuspended(record.body)
        case _: try super.take(record)
        }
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
        let task = FailoverTask(of: self, inputs: inputs)
        task.original = original
        task.isPut = original == nil && inputs.isEmpty && world.random.happens(150)
        if original == nil, !task.isPut {
            (task.isIdempotent, task.usesGPU) = (!world.isOdd(), world.isOdd())
            task.isInvalid = world.isOdd() && world.random.happens(200)
            task.raises = world.isOdd() && world.random.happens(300)
            task.function = function
            if task.usesGPU { task.options.append(Self.gpu) }
            if task.isInvalid { task.options.append(Field("nonsense", .flag(true), matters: true)) }
        } else {
            task.flags = task.isPut ? Submission.isValue : Submission.isAttached
        }
        if let id = original?.id {
            task.payload = StoredValue(
                codec: .raw, inline: id.session.rawValue.bytes + id.sequence.bytes, attachments: [])
        }
        tasks.append(task)
        auditor.add(task)
        submit(task)
        return task
    }

    // MARK: Interfering

    func interfere() {
        switch world.random.below(14) {
        case 0:
            world.count(failover: .functionForgotten)
            forget(function)
            function = ClientFunction(number: function.number + 1, identity: function.identity + 1)
        case 1...3:
            let others = owner.clients.filter { $0.batch != nil && $0 !== self }
            let kept = others.flatMap { $0.tasks.prefix(Int($0.accepted)) }
            if !kept.isEmpty { submit([], original: world.random.element(of: kept)) }
        case 4: if world.isOdd() { forgetBatch(world.random.element(of: Self.batchNames)) }
        case 5: if world.random.happens(batch == nil ? 200 : 700) { leave() }
        case 6, 7: if !held.isEmpty, world.setting.oddness > 0 { abandon(world.random.element(of: held)) }
        case 13: maySuspend()
        case 8:
            world.count(failover: .definedAhead)
            define(function)
            define([Self.gpu])
        case _: if !held.isEmpty { release(world.random.element(of: held)) }
        }
    }

    func forgetBatch(_ name: String) {
        auditor.forgottenBatches.insert(name)
        write(.batches) { BatchRequest(number: 1, .forget, name: name).encode(into: &$0.writer) }
    }

    private func abandon(_ task: FailoverTask, _ asked: CancelScope? = nil) {
        let drawn =
            asked ?? world.random.element(of: [.unlessBegun, .unlessBegun, .unlessRunning, .evenIfRunning])
        let scope = max(task.cancelScope ?? drawn, drawn)
        for affected in sequence(first: task, next: \.original) {
            affected.mayBeCancelled = true
            if scope == .evenIfRunning { affected.mayBeStopped = true }
        }
        cancel(task, scope)
    }

    private func maySuspend() {
        if batch == nil, job == nil, suspension.isOver, world.isOdd() { suspend(upTo: tasks.count) }
    }

    private func suspend(upTo last: Int) {
        world.note("client \(session) suspends up to \(last)")
        suspension = (suspension.request + 1, last == 0)
        // They are cancelled if this client is lost.
        for task in tasks.prefix(last) { (task.mayBeCancelled, task.mayBeStopped) = (true, true) }
        write(.suspend) {
            $0.writer.uint64(suspension.request)
            $0.writer.uint64(UInt64(last))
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
                    world.count(failover: .cancelledSuspended)
                    auditor.promiseNoStart(of: task)
                    abandon(task, .evenIfRunning)
                }
            }
            suspend(upTo: 0)
        }
    }

}
