// A simulated client. It submits graphs, waits for outcomes, cancels and releases tasks, reconnects, and
// starts a new session when the old one is lost.

import TaskModel

final class ClientNode: Node {
    struct Submitted {
        let submission: Submission
        var hasOutcome = false
        /// Whether the client was told that it is running.
        var hasStarted = false
        var isRefused = false
        var isReleased = false
        /// Whether the task was cancelled even if it is running.
        var isCancelled = false
    }

    private(set) var generation = 0
    private(set) var isRunning = false
    var connector: Connector?
    /// Set until the client knows whether a restarted scheduler has its session.
    var returning: ReturningSession?
    private var events: [Connector.Event] = []
    private(set) var tasks: [Submitted] = []
    /// All tasks up to this sequence number are acknowledged.
    private(set) var accepted: UInt64 = 0
    private var unfinished = 0
    var inbox: [(frame: Frame, connection: Int)] = []
    var lostConnections: [Int] = []
    var restartAt = Instant.distantFuture
    var hasReleasedAll = false
    private var hasStoppedEndless = false
    /// Runs of its tasks that are waiting for other tasks.
    var parents: [ParentRun] = []
    /// The tasks whose values the client has asked for.
    var wanted: Set<UInt64> = []

    // MARK: Start and crash

    func start() {
        isRunning = true
        join(localNow)
        planAct()
        wake()
    }

    func crash() {
        guard isRunning else { return }
        connector?.vanish(closing: world.setting.has(.patientClients), world: world)
        abandonSession()
        isRunning = false
        generation += 1
        connector = nil
        inbox.removeAll()
        lostConnections.removeAll()
        events.removeAll()
        cancelTurn()
        let delay = world.random.interval(.milliseconds(50), .seconds(3))
        world.queue.plan(.clientStarts(client: index, generation: generation), at: world.now + delay)
    }

    private func join(_ now: Instant) {
        restartAt = .distantFuture
        let id = world.newSession()
        tasks.removeAll()
        wanted.removeAll()
        accepted = 0
        unfinished = 0
        hasReleasedAll = false
        hasStoppedEndless = false
        connector = Connector(id, node: index, generation: generation, policy: world.setting.policy, now: now)
        world.auditor.opened(id)
        world.note(nil, at: index) { "client \(index) begins session \(id)" }
    }

    private func abandonSession() {
        parents.removeAll()
        if let id = connector?.id ?? returning?.id { world.auditor.abandoned(id) }
        returning = nil
        tasks.removeAll()
        unfinished = 0
    }

    var session: SessionID? { connector?.id }
    var connection: Int? { connector?.connection }
    func uses(_ connection: Int) -> Bool { connector?.connection == connection }

    /// Whether the client waits for nothing, and has told the scheduler that it needs no outcomes.
    var isQuiet: Bool {
        guard isRunning, connector != nil, returning == nil else { return false }
        return unfinished == 0 && (hasReleasedAll || tasks.isEmpty)
    }

    /// Ends the client for good, with a goodbye.
    func leave() {
        guard isRunning else { return }
        connector?.close(now: localNow, world: world)
        abandonSession()
        connector = nil
        isRunning = false
        generation += 1
        cancelTurn()
    }

    // MARK: The turn

    override func takeTurn() {
        guard isRunning else { return }
        let now = localNow
        if now >= restartAt { if let returning { rejoin(returning, now) } else { join(now) } }
        for connection in lostConnections {
            connector?.connectionLost(connection, now: now, world: world, into: &events)
        }
        lostConnections.removeAll(keepingCapacity: true)
        let frames = inbox
        inbox.removeAll(keepingCapacity: true)
        for (frame, connection) in frames {
            connector?.take(frame, over: connection, now: now, world: world, into: &events)
            takeEvents(now)
        }
        var next = parents.isEmpty ? .distantFuture : repeatReports(now)
        connector?.flush(now: now, world: world, into: &events)
        takeEvents(now)
        next = min(next, restartAt)
        if let connector { next = min(next, connector.link.wakeUp) }
        turn(byLocal: next)
    }

    private func takeEvents(_ now: Instant) {
        let taken = events
        events.removeAll(keepingCapacity: true)
        for event in taken {
            switch event {
            case .welcomed:
                let welcome = connector
                welcomed()
                // The client has started a new session. The remaining events belong to the old one.
                if connector !== welcome { return }
            case .interrupted: break
            case .received(let records): for record in records { take(record) }
            case .ended(let closed):
                if !closed, prepareReturn(now) { return }
                world.note(nil, at: index) { "client \(index): its session is over" }
                abandonSession()
                connector = nil
                restartAt = now + .milliseconds(50)
                return
            }
        }
    }

    private func take(_ record: Record) {
        switch record {
        case .accepted(let upTo): accepted = max(accepted, upTo)
        case .started(let attempt):
            world.auditor.startSeen(attempt)
            let place = Int(attempt.task.sequence) - 1
            if tasks.indices.contains(place) { tasks[place].hasStarted = true }
        case .backends, .function: return
        case .runInside(let inner, let worker): take(inner, on: worker)
        case .outcome(let outcome):
            world.note(outcome.attempt.task, at: index) {
                "client \(index): attempt \(outcome.attempt.number) \(outcome.status) \(outcome.reason)"
            }
            if awaitsMore(than: outcome) { return }
            world.auditor.outcomeSeen(outcome)
            let place = Int(outcome.attempt.task.sequence) - 1
            guard tasks.indices.contains(place), !tasks[place].hasOutcome else { return }
            tasks[place].hasOutcome = true
            tasks[place].isRefused = outcome.attempt.number == 0 && outcome.status == .refused
            if !tasks[place].isReleased { unfinished -= 1 }
            ended(outcome.attempt.task.sequence)
            if world.setting.theme == .chains, world.setting.has(.cancels) { reconsider(after: place) }
        case .submit, .cancel, .release, .workerSetup, .forgetFunction, .assign, .retract, .stop,
            .forgetSession, .drain, .value, .forgetValues, .finished, .workerStarted, .returned, .draining,
            .freeSlot, .blocked, .resumed, .skip, .expect, .want:
            preconditionFailure("no scheduler says this to a client")
        }
    }

    // MARK: Acting

    private func planAct() {
        let mean = world.isHealed ? .milliseconds(100) : world.setting.tempo
        let pause = world.random.interval(.microseconds(1), mean * 2)
        world.queue.plan(.clientActs(client: index, generation: generation), at: world.now + pause)
    }

    func act() {
        planAct()
        guard pausedUntil <= world.now, let connector, restartAt == .distantFuture, returning == nil else {
            return
        }
        if world.isHealed {
            if !hasStoppedEndless { stopEndless() }
            if unfinished == 0, !hasReleasedAll, !tasks.isEmpty {
                hasReleasedAll = true
                send(.release(first: 1, count: UInt64(tasks.count)))
                wake()
            }
            return
        }
        let setting = world.setting
        if setting.theme == .departures, world.random.happens(60) { return startNewSession() }
        switch world.random.below(100) {
        case 0..<8: if setting.has(.cancels) { cancel(alsoRunning: true) }
        case 8..<15: if setting.has(.weakCancels) { cancel(alsoRunning: false) }
        case 15..<25: release(connector.id)
        case 25..<28: if setting.has(.duplicates) { submitAgain() }
        case 28: if setting.has(.drains) { drain(connector.id) }
        case 29: if setting.has(.sessionChanges) { return startNewSession() }
        case 30: if setting.has(.cancels) { cancelAll() }
        case 31: if setting.has(.drains), setting.has(.chains) { drain(connector.id) }
        case _: if !connector.link.isBlocked { submit(connector.id) }
        }
        wake()
    }

    /// Writes a record. A client that is returning to a restarted scheduler writes nothing, because it will
    /// repeat everything afterwards.
    func send(_ record: Record) { if returning == nil { connector?.link.outgoing.append(record) } }

    private func cancel(_ place: Int, alsoRunning: Bool) {
        if alsoRunning { tasks[place].isCancelled = true }
        send(.cancel(UInt64(place) + 1, alsoRunning: alsoRunning))
    }

    /// Cancels the task, unless its outcome has arrived.
    func cancel(_ task: TaskID, alsoRunning: Bool) {
        let place = Int(task.sequence) - 1
        guard connector?.id == task.session, pausedUntil <= world.now, !tasks[place].hasOutcome else {
            return
        }
        cancel(place, alsoRunning: alsoRunning)
        wake()
    }

    func startNewSession() {
        connector?.close(now: localNow, world: world)
        abandonSession()
        join(localNow)
        wake()
    }

    /// Starts a session and submits `count` equal tasks. If `chains` is not 0, they form that many chains.
    func compete(_ spec: TaskSpec, count: Int, chains: Int) -> SessionID? {
        guard isRunning else { return nil }
        startNewSession()
        guard let session = connector?.id else { return nil }
        for place in 0..<count {
            let isStep = chains > 0 && place >= chains
            submit(spec, needing: isStep ? [UInt64(place - chains) + 1] : [], session)
        }
        return session
    }

    private func submit(_ session: SessionID) {
        let room = world.setting.tasksAtOnce - unfinished
        guard room > 0 else { return }
        let mayBroadcast = world.setting.has(.largeValues) && world.setting.has(.graphs)
        if mayBroadcast, world.random.happens(200) { return broadcast(session, atMost: room) }
        if !world.setting.recipes.isEmpty, world.random.happens(250) {
            return submit(world.random.element(of: world.setting.recipes), session)
        }
        let first = UInt64(tasks.count) + 1
        var known: [UInt64] = []
        for back in 0..<min(20, tasks.count) {
            let place = tasks.count - 1 - back
            if !tasks[place].isReleased || world.random.happens(5) { known.append(UInt64(place) + 1) }
        }
        if world.setting.theme == .chains, world.random.happens(850) {
            let steps = Workload.chain(
                world.setting, world.faults, first: first, last: someEnd, most: room, &world.random)
            for step in steps { submit(step.spec, needing: step.dependencies, session) }
            return
        }
        let batch = Workload.shape(world.setting, first: first, known: known, most: room, &world.random)
        for dependencies in batch {
            submit(Workload.spec(world.setting, world.faults, &world.random), needing: dependencies, session)
        }
    }

    private func submit(_ recipe: Recipe, _ session: SessionID) {
        let first = tasks.count
        let steps = recipe.steps(world.setting, world.faults, &world.random)
        for step in steps {
            submit(step.spec, needing: step.needs.map { UInt64(first + $0) + 1 }, session)
            guard let wait = step.cancelledAfter else { continue }
            let task = TaskID(session: session, sequence: UInt64(tasks.count))
            world.queue.plan(
                .clientCancels(task, client: index, alsoRunning: step.cancelsRunning), at: world.now + wait)
        }
        for (place, step) in steps.enumerated() where step.isReleased { release(first + place, of: session) }
    }

    func submit(
        _ spec: TaskSpec, needing dependencies: [UInt64], _ session: SessionID, parent: TaskID? = nil
    ) {
        let submission = Submission(
            sequence: UInt64(tasks.count) + 1, spec: spec, dependencies: dependencies, parent: parent)
        let id = TaskID(session: session, sequence: submission.sequence)
        world.note(id, at: index) { "client \(index) submits \(spec), needs \(dependencies)" }
        tasks.append(Submitted(submission: submission))
        unfinished += 1
        world.auditor.submitted(id, spec, dependencies)
        send(.submit(submission))
        if world.setting.valueBytesUnasked(session) != nil, world.random.happens(100) {
            want(submission.sequence)
        }
    }

    private func isAwaited(_ place: Int) -> Bool {
        parents.contains { $0.waits(for: UInt64(place) + 1) }
    }

    private func submitAgain() {
        guard !tasks.isEmpty else { return }
        send(.submit(world.random.element(of: tasks).submission))
    }

    private func cancel(alsoRunning: Bool) {
        guard !tasks.isEmpty else { return }
        let recent = min(tasks.count, 30)
        var place = tasks.count - 1 - world.random.below(recent)
        if world.setting.theme == .chains, world.random.happens(600), let endless { place = endless }
        cancel(place, alsoRunning: alsoRunning)
    }

    /// A worker is drained, and a task that may be running there gets another step.
    private func drain(_ session: SessionID) {
        world.drainSomeWorker()
        if world.setting.theme == .chains { submit(session) }
    }

    /// An unfinished task on which no other one depends, if there is one. It is preferably running.
    private var someEnd: UInt64? {
        let recent = tasks.indices.suffix(80)
        let used = Set(recent.flatMap { tasks[$0].submission.dependencies })
        let isEnd = { [tasks] (place: Int) in
            !tasks[place].hasOutcome && !tasks[place].isReleased && !used.contains(UInt64(place) + 1)
        }
        let end = recent.last { isEnd($0) && tasks[$0].hasStarted } ?? recent.last(where: isEnd)
        return end.map { UInt64($0) + 1 }
    }

    /// The client has the value of a step, and may cancel one of the next ones that would not end. That one
    /// may just begin.
    private func reconsider(after place: Int) {
        guard world.random.happens(150) else { return }
        let next = tasks.indices.dropFirst(place + 1).prefix(8).first { next in
            tasks[next].submission.spec.behaviour == .endless && !tasks[next].hasOutcome
                && !tasks[next].isCancelled
        }
        if let next { cancel(next, alsoRunning: true) }
    }

    /// The functions of tasks without an outcome.
    var functionsInUse: Set<UInt32> {
        Set(tasks.lazy.filter { !$0.hasOutcome }.map { $0.submission.spec.function })
    }

    /// The oldest task that runs until it is stopped. Until then, it may hold up a whole chain.
    private var endless: Int? {
        tasks.indices.suffix(200).first { place in
            let task = tasks[place]
            return task.submission.spec.behaviour == .endless && !task.hasOutcome && !task.isCancelled
        }
    }

    private func cancelAll() {
        let alsoRunning = world.random.happens(700)
        for place in tasks.indices where !tasks[place].hasOutcome {
            cancel(place, alsoRunning: alsoRunning)
        }
    }

    /// Cancels all tasks that would run or wait forever, even those that were released.
    private func stopEndless() {
        hasStoppedEndless = true
        for place in tasks.indices where !tasks[place].hasOutcome {
            let spec = tasks[place].submission.spec
            guard spec.behaviour == .endless || world.setting.waitsForever(spec) else { continue }
            cancel(place, alsoRunning: true)
        }
        wake()
    }

    private func release(_ session: SessionID) {
        guard !tasks.isEmpty else { return }
        let first = world.random.below(tasks.count)
        let last = min(tasks.count - 1, first + world.random.below(8))
        for place in first...last {
            guard world.setting.has(.earlyRelease) || tasks[place].hasOutcome else { continue }
            if tasks[place].isReleased || isAwaited(place) { continue }
            release(place, of: session)
        }
    }

    func release(_ place: Int, of session: SessionID) {
        tasks[place].isReleased = true
        if !tasks[place].hasOutcome { unfinished -= 1 }
        world.auditor.released(TaskID(session: session, sequence: UInt64(place) + 1))
        send(.release(first: UInt64(place) + 1, count: 1))
    }

    /// Describes what the client still has to be told, besides outcomes; nil if there is nothing.
    func leftovers() -> String? {
        guard isRunning, connector != nil, accepted < tasks.count else { return nil }
        return "client \(index) does not know that its submission \(accepted + 1) was accepted"
    }
}
