// Checks where tasks run in a cluster with other engines, and what clients are told about it.

import TaskModel
import Wire

/// A function that has run on an engine, or on the cluster's own workers.
struct Measurement: Hashable, BitwiseCopyable {
    let function: Definition
    let engine: UInt8
}

extension Auditor {
    /// Whether the task may run elsewhere, or be refused, because the engine that it asks for is away.
    func mayLeaveEngine(_ task: Task) -> Bool {
        let asked = task.spec.request.backend
        guard asked > 0, asked != Engine.none else { return false }
        return engines[Int(asked)].mayBeLeft(since: task.arrival, world.now)
    }

    /// Checks that an attempt is sent to a backend that may have it.
    /// - Returns: the request that its worker must meet.
    func judgeBackend(_ assignment: Assignment, _ worker: Worker) -> PlacementRequest {
        let (id, spec) = (assignment.attempt.task, assignment.spec)
        let engine = worker.offer.engine
        if engine > 0, spec.isIdempotent, world.now < engines[Int(engine)].restsUntil {
            complain("\(Engine.name(engine)) gets an attempt while it must rest", id)
        }
        var request = spec.request
        if assignment.isConversion {
            request.backend = 0
        } else if request.backend > 0, request.backend != Engine.none, request.backend != engine {
            guard let task = task(id), mayLeaveEngine(task), spec.fallsBack else {
                return request
            }
            world.coverage.count(.fellBack)
            request.backend = 0
        } else if engine > 0 {
            world.coverage.count(request.backend > 0 ? .engineRequested : .engineChosen)
        }
        return request
    }

    /// Notes what the client may be told about the choice of this worker.
    func noteChoice(_ assignment: Assignment, _ worker: Worker, of task: inout Task) {
        let engine = worker.offer.engine
        task.engine = engine
        task.definition = Definition(session: task.id.session, number: assignment.spec.function)
        guard !setting.engines.isEmpty else { return }
        let measurement = Measurement(function: task.definition, engine: engine)
        task.isMeasured = assignment.predecessor != nil || measured.contains(measurement)
        task.isCrowded = false
        guard engine > 0, task.spec.isIdempotent, let most = engines[Int(engine)].attemptsMax else { return }
        // Conversions may have ended without a report.
        let held = joinedWorkers.reduce(0) { sum, other in
            other.offer.engine == engine && !other.isGone ? sum + other.held - other.conversions : sum
        }
        task.isCrowded = held > most
    }

    /// A task is refused because the engine that it asks for is away.
    func isRefusedByEngine(_ task: Task) -> Bool {
        let asked = task.spec.request.backend
        guard asked > 0, asked != Engine.none else { return false }
        if engines[Int(asked)].isUncertain { return true }
        let isTurnedAway = !task.isAdmitted && engines[Int(asked)].isDown(world.now)
        guard !task.spec.fallsBack, isTurnedAway || mayLeaveEngine(task) else { return false }
        world.coverage.count(.engineRefused)
        return true
    }

    func isEngineAwaited(by task: Task) -> Bool {
        let asked = task.spec.request.backend
        guard asked > 0, asked != Engine.none else { return false }
        return engines[Int(asked)].isAwaited(since: scheduler.turnBefore, world.now)
    }

    /// Checks what a client is told about the backend of a task.
    /// - Parameter names: what it was told before.
    func judgeChoice(_ outcome: Outcome, _ names: [BackendName]) {
        let id = outcome.attempt.task
        guard outcome.attempt.number > 0, let task = task(id), task.attempt == outcome.attempt.number,
            !setting.engines.isEmpty
        else { return }
        let choice = outcome.choice
        let name = names.first { $0.number == choice.backend }?.name
        let engine = task.engine == 0 ? Engine.none : task.engine
        if choice.backend == 0 ? task.engine != 0 : name != Engine.name(engine) {
            let told = name ?? "\(choice.backend)"
            complain("a task ran on \(Engine.name(engine)), and its client is told \(told)", id)
        }
        let asked = task.spec.request.backend
        let isTrue =
            switch choice.reason {
            case .requested: asked == engine
            case .fallback: asked != 0 && asked != engine
            case .onlyPossible: asked == 0 || asked == Engine.none
            case .ruled, .cheapest, .othersBusy: asked == 0 && task.spec.kind == .python
            case .exploration: asked == 0 && task.spec.isIdempotent
            case nil: false
            }
        if !isTrue { complain("a task ran on \(Engine.name(engine)) for a wrong reason: \(choice)", id) }
        if outcome.estimate > 0, !task.isMeasured {
            complain("a run time is expected of a function that was never measured there", id)
        }
        if task.isCrowded, [.ruled, .cheapest, .othersBusy, .exploration].contains(choice.reason) {
            complain("\(Engine.name(engine)) gets more attempts than it has shown to manage", id)
        }
        noteExploration(task, choice)
    }

    /// Only a small part of a function's tasks explores.
    private func noteExploration(_ task: Task, _ choice: BackendChoice) {
        guard choice.reason == .exploration else { return }
        world.coverage.count(.engineExplored)
        let function = Definition(session: task.id.session, number: task.spec.program)
        explored[function, default: []].insert(task.id.sequence)
        let most = placed[function, default: 0] / Int(Limits.explorationEvery) + 1
        if explored[function, default: []].count > most {
            complain("more than \(most) tasks of a function explore", task.id)
        }
    }

    /// Learns from a report what the scheduler knows about the engine. Called before the end is determined.
    func noteEngine(_ task: inout Task, _ report: Report) {
        task.isUnfit = false
        let isOwn = report.status == .value || report.status == .exception && report.reason == .none
        if isOwn, !setting.engines.isEmpty {
            measured.insert(Measurement(function: task.definition, engine: task.engine))
        }
        guard task.engine > 0 else { return }
        let engine = Int(task.engine)
        switch (report.status, report.reason) {
        case (.lost, .workerLost), (.lost, .executorCrashed):
            engines[engine].failed(task.definition, world.now)
            if engines[engine].restsUntil > world.now { world.coverage.count(.engineRested) }
        case (.lost, _): break
        case _:
            // Others leave after their dispatch was recorded, and the engine may have failed meanwhile.
            engines[engine].succeeded(sent: task.spec.isIdempotent ? task.sentAt : nil, world.now)
        }
        let isRefused = report.reason == .functionNotLoadable || report.reason == .unservable
        guard isRefused, task.spec.request.backend != task.engine,
            joinedWorkers.contains(where: { $0.offer.engine != engine && couldRun(task, $0) })
        else { return }
        world.coverage.count(.engineUnfit)
        task.isUnfit = true
        // The function was not called.
        task.mayHaveStarted = false
        if report.reason == .functionNotLoadable { task.runs -= 1 }
    }

    private func couldRun(_ task: Task, _ worker: Worker) -> Bool {
        var request = task.spec.request
        request.backend = 0
        return worker.takesTasks && !worker.isGone && worker.offer.serves(.python, request)
    }
}
