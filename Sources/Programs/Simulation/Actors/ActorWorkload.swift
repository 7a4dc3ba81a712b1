// Actors and pools run while executors crash, workers die or drain, and the scheduler is replaced. Every task
// must end once, the calls of one caller start in order, and an actor never answers from an earlier attempt
// than before. No guest is lost for what a neighbour has done. Some clients make direct calls, and stall or
// die in the middle: a value that a client has got stands, and no actor moves during such a call. The values
// of calls have sizes on both sides of the limits for a direct answer and for an object, because the size
// selects the path of an outcome.

import ObjectStore
import SchedulerCore
import SchedulerServer
import TaskModel
import Wire
import WorkerCore
import WorkerServer

/// Actors, their calls, and tasks in pools of coroutines. After each wave, the actors are killed, and every
/// task must end. `SharedTask` has the promises about order and uniqueness.
final class ActorWorkload: Workload {
    /// The tasks of this wave, in the order of submission.
    fileprivate var tasks: [SharedTask] = []
    private var clients: [ActorClient] = []
    private var callers: [DirectCaller] = []

    override init(_ world: World) {
        super.init(world)
        world.setting.waveFaults += [
            .executorKill, .executorKill, .leaderFailure, .workerCrash, .workerCutOff,
        ]
        guard isAlone else { return }
        // Direct calls need one machine, where everything is quick.
        world.setting.durability = .journal
        world.setting.latency = .microseconds(1) ... .microseconds(world.random.element(of: [200, 5_000]))
        world.setting.turnDelayMax = .microseconds(50)
        world.setting.storeDelayMax = .milliseconds(world.random.element(of: [0, 2]))
        world.setting.snapshotsPerMille /= 20
        // As in production, the outcome of a large value then waits for a second copy.
        var stores = StoreSettings(memoryMax: ObjectSetting.ampleBytes, spillMax: 0)
        (stores.objectBytesMin, stores.chunkBytes) = (4_096, 4_096)
        (world.setting.plainStores, world.setting.scheduler.objects) = (stores, stores)
        world.setting.waves = 1
        world.setting.waveLength = world.random.element(of: [.milliseconds(300), .seconds(2), .seconds(15)])
    }

    // MARK: The phases

    override func start() { clients = (0..<world.random.number(1...3)).map { _ in ActorClient(of: self) } }

    override func beginWave() {
        for _ in 0..<world.random.number(10...(isAlone ? 60 : 20)) {
            world.plan(within: world.setting.waveLength, act)
        }
        guard world.options.faults != .none, world.random.happens(500) else { return }
        world.plan(within: world.setting.waveLength) { [self] in
            world.random.element(of: world.workers).drain()
        }
    }

    override func settle() {
        world.run(for: .seconds(3))
        for caller in callers { caller.callsLeft = 0 }
        awaitEnd { !$0.isActor }
        for task in tasks where task.isActor { task.client.cancel(task, .evenIfRunning) }
        awaitEnd { _ in true }
        for client in clients + callers { client.releaseAll() }
        if isAlone { world.run { world.leftovers(isClosing: false) } }
        for caller in exchange(&callers, with: []) { caller.leave() }
        tasks = []
    }

    private func awaitEnd(of isAwaited: (SharedTask) -> Bool) {
        var open = tasks.filter(isAwaited)[...]
        world.run(about: open.first?.id) {
            open = open.drop(while: \.isOver)
            return open.isEmpty ? nil : "a task has not ended"
        }
    }

    private func act() {
        let place = world.random.below(clients.count)
        if clients[place].hasLeft { clients[place] = ActorClient(of: self) }
        let client = clients[place]
        // Other clients learn of an actor only after it was accepted.
        let actors = tasks.filter { $0.isActor && $0.id.sequence <= $0.client.accepted }
        let actor = actors.isEmpty ? nil : world.random.element(of: actors.suffix(3))
        switch (world.random.below(100), actor) {
        case (0..<12, _), (12..<27, nil):
            submit(
                .actor(
                    concurrency: world.random.element(of: [1, 1, 4]),
                    restarts: world.random.element(of: [0, 1, 3, .max])), by: client)
            if world.random.happens(300), let new = tasks.last { submit(.call(new), by: client) }
        case (12..<27, let actor?):
            callers.append(DirectCaller(of: actor, self))
            callers.last?.call()
        case (27..<55, let actor?):
            for _ in 0..<world.random.element(of: [1, 3, 20]) { submit(.call(actor), by: client) }
        case (55..<75, _):
            let concurrency: UInt64 = world.random.element(of: [2, 8, 30])
            for _ in 0..<world.random.element(of: [1, 5, 40]) {
                submit(.pooled(concurrency: concurrency), by: client)
            }
        case (75..<85, _) where !tasks.isEmpty:
            let task = world.random.element(of: tasks.suffix(30))
            task.client.cancel(task, world.random.happens(600) ? .evenIfRunning : .unlessBegun)
        case (85..<88, let actor?): actor.client.cancel(actor, .evenIfRunning)
        case (88..<90, _):
            world.count(actor: .sessionClosed)
            client.leave()
        case _: submit(.plain, by: client)
        }
    }

    private func submit(_ role: SharedTask.Role, by client: ActorClient) {
        let task = SharedTask(role, of: client)
        if world.random.happens(100),
            let other = tasks.suffix(20).first(where: { $0.client === client && !$0.isActor })
        {
            task.dependencies = [other.id.sequence]
        }
        client.add(task)
    }

    // MARK: Functions

    private func task(_ id: TaskID?) -> SharedTask? { id.flatMap(world.task) as? SharedTask }

    override func begin(_ run: Run) {
        guard let task = task(run.id.task) else { return world.complain("an unknown task runs", run.id.task) }
        task.begins(run)
        run.isStubborn = task.behaviour == .ignoresStops
        if let executor = run.executor, let seats = executor.host?.attempt.head.concurrency, seats > 1,
            executor.runs.count > seats
        {
            world.count(actor: .seatsFull)
        }
        run.after(task.runTime) {
            switch task.behaviour {
            case .raises: run.finish(.exception)
            case _ where task.isActor && task.starts > 1 && run.id.number % 3 == 2: run.finish(.exception)
            // An actor that kills each of its processes, and may always start again, would never end.
            case _ where task.isActor: run.beginHosting()
            case .killsExecutor: run.executor?.die()
            case .returns, .ignoresStops: run.finish(.value, .none, task.makeValue())
            }
        }
    }

    // MARK: Observations

    override func observe(_ step: SchedulerStep, at scheduler: SchedulerNode) throws {
        let epoch = scheduler.lease?.epoch ?? world.epoch
        switch step {
        case .finished(let attempt, let status, .committed):
            task(attempt.task)?.ends(status, attempt: attempt.number, epoch: epoch)
        case .finished(let attempt, .cancelled, .dropped):
            if task(attempt.task)?.isActor == true { world.count(actor: .actorMoved) }
        case .performs(.conclude(_, let status, _, _), let id):
            task(id)?.ends(status, attempt: nil, epoch: epoch)
        case .adopted(let attempt, _):
            if task(attempt.task)?.actor != nil { world.count(actor: .guestAdopted) }
        case .takes(let record, _) where record.type == .returned:
            for attempt in try record.attempts where task(attempt.task)?.madeObjectIn == attempt.number {
                world.count(actor: .endedCallReturned)
            }
        case .takes(let record, _) where record.type == .workerStarted:
            for attempt in try record.attempts {
                if (task(attempt.task)?.client as? DirectCaller)?.awaitsAnswer == true {
                    world.count(actor: .reportBeforeAnswer)
                }
            }
        case _: return
        }
    }

    override func observe(_ event: WorkerEvent, at worker: WorkerNode) throws {
        switch event {
        case .wrote(let record) where record.type == .returned:
            if task(try record.attempts[0].task)?.actor != nil { world.count(actor: .guestReturned) }
        case .wrote(let record) where record.type == .workerFinished:
            let end = try AttemptEnd(record)
            guard end.payload.object != nil, let call = task(end.head.attempt.task) else { return }
            call.madeObjectIn = end.head.attempt.number
        case .step(.performs(.answerEarly)): world.count(actor: .callAnsweredEarly)
        case .step(.absorbed(.attemptDisowned(let handle))):
            guard let id = worker.loop?.core.id(of: handle), task(id.task) == nil else { return }
            if worker.loop?.core.isAside(handle) == true { world.count(actor: .hostOutlasted) }
        case _: return
        }
    }

    override func observe(_ step: RunStep, of run: Run) {
        switch step {
        case .executorDied:
            if run.attempt.head.host != nil, run.stopped < world.now {
                world.count(actor: .stubbornGuestKilled)
            }
        case .stopArrived
        where run.isHosting && task(run.id.task)?.mayBeOver == false && run.session == run.worker.session:
            let call = run.executor?.runs.compactMap { task($0.id.task) }.first {
                $0.isDirect && !$0.mayBeOver
            }
            world.expect(call == nil, "an actor moves in the middle of a direct call", call?.id)
        case _: return
        }
    }
}

class ActorClient: Client {
    final func add(_ task: SharedTask) {
        world.note(
            "\(task.id) is submitted: \(task.optionsText), \(task.behaviour), after \(task.dependencies)")
        (workload as? ActorWorkload)?.tasks.append(task)
        submit(task)
    }

    override func take(_ end: AttemptEnd, of task: ClientTask) throws {
        (task as? SharedTask)?.judge(end.head.status, end.head.reason)
        try super.take(end, of: task)
    }
}
