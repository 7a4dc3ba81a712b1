import ObjectStore
import TaskModel
import Wire

final class SubmittedTask: ClientTask {
    var spec = TaskSpec()
    /// Whether the client was told that it is running.
    var hasStarted = false

    var isOpen: Bool { !hasOutcome && !isReleased }
    /// Whether it will run until the client stops it.
    var isEndless: Bool { spec.behaviour == .endless && !hasOutcome && cancelScope != .evenIfRunning }
}

/// One session of a program that submits graphs, waits for outcomes, and cancels and releases tasks.
final class TaskClient: Client {
    private static let firstFunction: UInt32 = 1_000

    unowned let owner: TaskWorkload
    /// Larger values are only sent to it when it asks for them; nil if it gets all.
    let valueBytesUnasked: UInt32?
    private(set) var tasks: [SubmittedTask] = []
    /// Runs of its tasks that are waiting for other tasks.
    var parents: [ParentRun] = []
    private let program: Int
    private var unfinished = 0
    /// The functions that it has not forgotten, oldest first.
    private var functions: [ClientFunction] = []
    private var functionsDefined: UInt32 = 0
    /// Numbers of forgotten functions that no task uses any more.
    private var numbersFree: [UInt32] = []

    var setting: Setting { owner.setting }
    var auditor: Auditor { owner.auditor }

    init(_ program: Int, of owner: TaskWorkload) {
        self.program = program
        self.owner = owner
        let most: UInt32? = owner.setting.has(.largeValues) && owner.world.random.happens(500) ? 50_000 : nil
        valueBytesUnasked = most
        super.init(of: owner, hello: most.map { [Field("value_bytes", .unsigned(UInt64($0)))] } ?? [])
        if setting.has(.initializers) { initializers = world.random.element(of: [0, 0, 1, 2]) }
        auditor.opened(session)
    }

    // MARK: The session

    override func beginLink(isBack: Bool) {
        if isBack {
            world.coverage.count(.clientReturned)
            // The stored tasks may refer to the previous functions with these numbers.
            numbersFree = []
            for task in tasks { task.isWanted = false }
        }
        super.beginLink(isBack: isBack)
        for place in parents.indices where parents[place].levels.last?.isWaiting ?? false {
            reportWait(of: place)
        }
    }

    /// The auditor knows better when a session may be gone.
    override var mayLoseSession: Bool { wasLost || owner.isAlone }

    override func ended() {
        // In a durable cluster, the tasks of a lost client go on.
        for parent in exchange(&parents, with: []) where !owner.isAlone {
            owner.end(parent.run, after: .zero)
        }
        auditor.abandoned(session)
        owner.restart(
            program, after: world.upTo(world.random.element(of: [.milliseconds(100), .seconds(3)])))
    }

    override func takeTurn() -> Instant { min(repeatReports(localNow), super.takeTurn()) }

    override func take(_ record: ReceivedRecord) throws {
        switch record.type {
        case .started:
            for attempt in try record.attempts {
                auditor.startSeen(attempt)
                if let task = task(attempt.task.sequence) as? SubmittedTask { task.hasStarted = true }
            }
        case .runInside:
            take(try owner.payloads.assignment(Attempt(record)), on: SessionID(record.body.number(at: 0)))
        case _: try super.take(record)
        }
    }

    override func take(_ end: AttemptEnd, of task: ClientTask) throws {
        let outcome = try Outcome(end)
        if awaitsMore(than: outcome, of: task) { return }
        auditor.outcomeSeen(outcome)
        if !task.isReleased { unfinished -= 1 }
        try super.take(end, of: task)
        ended(task.id.sequence)
        // The client may cancel one of the next steps that would not end. That one may just begin.
        guard setting.theme == .chains, setting.has(.cancels), world.random.happens(150),
            let next = tasks.dropFirst(Int(task.id.sequence)).prefix(8).first(where: \.isEndless)
        else { return }
        cancel(next, .evenIfRunning)
    }

    // MARK: Acting

    func act() {
        guard pausedUntil <= world.now, !hasLeft, welcome != nil || !wasWelcome else { return }
        if setting.theme == .departures, world.random.happens(60) { return _ = owner.renew(program) }
        switch world.random.below(100) {
        case 0..<8: if setting.has(.cancels) { cancelSome(.evenIfRunning) }
        case 8..<15: if setting.has(.weakCancels) { cancelSome(.unlessBegun) }
        case 15..<25: releaseSome()
        case 25..<28: if setting.has(.duplicates) { submitAgain() }
        case 28: if setting.has(.drains) { drain() }
        case 29: if setting.has(.sessionChanges) { return _ = owner.renew(program) }
        case 30: if setting.has(.cancels) { cancelAll() }
        case 31: if setting.has(.drains), setting.has(.chains) { drain() }
        case _: if !isBlocked { submitSome() }
        }
        guard setting.has(.functionsForgotten) else { return }
        if world.random.happens(setting.theme == .chains ? 15 : 100) { forgetFunction() }
        if owner.isAlone, world.options.faults != .none, world.random.happens(5) { breakProtocol() }
    }

    /// Submits `count` equal tasks. If `chains` is not 0, they form that many chains.
    func compete(_ spec: TaskSpec, count: Int, chains: Int) {
        for place in 0..<count {
            submit(spec, needing: chains > 0 && place >= chains ? [UInt64(place - chains) + 1] : [])
        }
    }

    private func submitSome() {
        let room = setting.tasksAtOnce - unfinished
        guard room > 0 else { return }
        // A loop that makes a closure for each call forgets a function and defines it again. Chains and the
        // choice between engines need functions that live long enough to be measured.
        if setting.has(.functionsForgotten), setting.theme != .chains, setting.engines.isEmpty,
            world.random.happens(150), let last = tasks.last, functions.contains(last.function)
        {
            forget(last.function)
            return submit(last.spec, needing: [])
        }
        if setting.has(.largeValues), setting.has(.graphs), world.random.happens(200) {
            return broadcast(atMost: room)
        }
        if !setting.recipes.isEmpty, world.random.happens(250) {
            return submit(world.random.element(of: setting.recipes))
        }
        let first = lastSequence + 1
        if setting.theme == .chains, world.random.happens(850) {
            let steps = TaskGenerator.chain(
                setting, world.faults, first: first, last: someEnd, most: room, &world.random)
            for step in steps { submit(step.spec, needing: step.dependencies) }
            return
        }
        let known = tasks.suffix(20).filter { !$0.isReleased || world.random.happens(5) }.map(\.id.sequence)
        for dependencies in TaskGenerator.shape(
            setting, first: first, known: known, most: room, &world.random)
        {
            submit(TaskGenerator.spec(setting, world.faults, &world.random), needing: dependencies)
        }
    }

    private func submit(_ recipe: Recipe) {
        let first = tasks.count
        let steps = recipe.steps(setting, world.faults, &world.random)
        for step in steps {
            submit(step.spec, needing: step.needs.map { UInt64(first + $0) + 1 })
            guard let wait = step.cancelledAfter, let task = tasks.last else { continue }
            world.plan(after: wait) { [self] in
                if !task.hasOutcome { cancel(task, step.cancelsRunning ? .evenIfRunning : .unlessBegun) }
            }
        }
        for (place, step) in steps.enumerated() where step.isReleased { release(tasks[first + place]) }
    }

    func submit(_ spec: TaskSpec, needing dependencies: [UInt64], parent: TaskID? = nil) {
        let task = SubmittedTask(of: self)
        (task.spec, task.options, task.isIdempotent) = (spec, spec.options, spec.isIdempotent)
        (task.function, task.dependencies, task.parent) = (function(of: spec), dependencies, parent)
        task.payload = StoredValue(number: world.newNumber(), spec.codec)
        world.note(task.id) {
            "the client submits \(spec.behaviour) for \(spec.duration.nanoseconds / 1_000) us, "
                + "needing \(dependencies), with \(task.optionsText)"
        }
        tasks.append(task)
        unfinished += 1
        auditor.submitted(task.id, spec, dependencies)
        submit(task)
        if valueBytesUnasked != nil, world.random.happens(100) { want(task) }
    }

    private func submitAgain() {
        guard !tasks.isEmpty, case let task = world.random.element(of: tasks),
            functions.contains(task.function)
        else { return }
        send(task)
    }

    private func function(of spec: TaskSpec) -> ClientFunction {
        let identity = UInt64(spec.function)
        if let known = functions.first(where: { $0.identity == identity && $0.kind == spec.kind }) {
            return known
        }
        functionsDefined += 1
        let function = ClientFunction(
            number: numbersFree.popLast() ?? Self.firstFunction + functionsDefined, identity: identity,
            kind: spec.kind)
        functions.append(function)
        return function
    }

    /// The client needs one of its functions no more. If a later task has it, the client defines it anew.
    private func forgetFunction() {
        guard !functions.isEmpty else { return }
        let latest = functions.firstIndex { $0 == tasks.last?.function && isIdle($0) }
        let function = functions.remove(at: latest ?? 0)
        if isIdle(function) { numbersFree.append(function.number) }
        forget(function)
    }

    /// A worker is drained, and a task that may be running there gets another step.
    private func drain() {
        owner.drainSomeWorker()
        if setting.theme == .chains { submitSome() }
    }

    /// An unfinished task on which no other one depends, if there is one. It is preferably running.
    private var someEnd: UInt64? {
        let used = Set(tasks.suffix(80).flatMap(\.dependencies))
        let ends = tasks.suffix(80).filter { $0.isOpen && !used.contains($0.id.sequence) }
        return (ends.last(where: \.hasStarted) ?? ends.last)?.id.sequence
    }

    private func cancelSome(_ scope: CancelScope) {
        guard !tasks.isEmpty else { return }
        // An endless task may hold up a whole chain.
        let endless =
            setting.theme == .chains && world.random.happens(600)
            ? tasks.suffix(200).first(where: \.isEndless) : nil
        cancel(endless ?? world.random.element(of: tasks.suffix(30)), scope)
    }

    private func cancelAll() {
        let scope: CancelScope = world.random.happens(700) ? .evenIfRunning : .unlessBegun
        for task in tasks where !task.hasOutcome { cancel(task, scope) }
    }

    /// Cancels all tasks that would run or wait forever, even those that were released.
    func stopEndless() {
        for task in tasks
        where !task.hasOutcome && (task.spec.behaviour == .endless || setting.waitsForever(task.spec)) {
            cancel(task, .evenIfRunning)
        }
    }

    private func releaseSome() {
        guard !tasks.isEmpty else { return }
        for task in tasks.dropFirst(world.random.below(tasks.count)).prefix(world.random.number(1...8)) {
            let isAwaited = parents.contains { $0.waits(for: task.id.sequence) }
            if !task.isReleased, !isAwaited, setting.has(.earlyRelease) || task.hasOutcome { release(task) }
        }
    }

    override func release(_ task: ClientTask) {
        if !task.hasOutcome { unfinished -= 1 }
        auditor.released(task.id)
        super.release(task)
    }
}
