// The fifth simulated world: actors and pools in the production cores of scheduler and workers, with virtual
// executors. Clients reach the scheduler without delay, except each `DirectCaller`. The store confirms at
// once.
//
// Clients and faults act at random for a while. Then the faults end, the actors are killed, and every task
// must end. `SharedTask` has the promises about order and uniqueness.

import SchedulerCore
import TaskModel

final class SharingWorld: SmallWorld<SharingSituation> {
    private(set) lazy var scheduler = SharingScheduler(world: self)
    private(set) var workers: [SharingWorker] = []
    private(set) var tasks: [TaskID: SharedTask] = [:]
    /// In the order of submission.
    private(set) var order: [SharedTask] = []
    private var sessions: [(id: SessionID, last: UInt64)] = []
    private(set) var callers: [DirectCaller] = []
    private var lastID: UInt64 = 0
    private var span = Interval.zero

    init(_ options: SimulationOptions, isTraced: Bool) {
        super.init(
            options, random: RandomNumbers(seed: options.seed), stepsMax: 2_000_000, isTraced: isTraced)
    }

    func newID() -> SessionID {
        lastID += 1
        return SessionID(lastID)
    }

    func upTo(_ most: Interval) -> Interval { random.interval(.zero, most) }

    func play() {
        span = random.element(of: [.milliseconds(100), .seconds(2), .seconds(15)])
        for _ in 0..<random.number(1...min(options.nodes, 8)) { addWorker() }
        for _ in 0..<random.number(1...3) { openSession() }
        for _ in 0..<random.number(10...60) { plan(after: upTo(span)) { [unowned self] in act() } }
        for _ in 0..<(options.faults == .none ? 0 : random.number(1...(options.faults == .light ? 2 : 8))) {
            plan(after: upTo(span)) { [unowned self] in hit() }
        }
        run(for: span + .seconds(30))
        awaitEnd { !$0.isActor }
        for caller in callers { caller.stop() }
        for task in order where task.isActor { scheduler.cancel(task, alsoRunning: true) }
        awaitEnd { _ in true }
        run(for: .seconds(30))
        for worker in workers where worker.isAlive { expect(worker.attempts == 0, "a worker keeps attempts") }
        for task in order { scheduler.release(task) }
        run(for: .seconds(1))
        expect(scheduler.taskCount == 0, "the scheduler keeps \(scheduler.taskCount) tasks")
    }

    private func awaitEnd(of isAwaited: (SharedTask) -> Bool) {
        for _ in 0..<100 where violation == nil {
            guard order.contains(where: { !$0.isOver && isAwaited($0) }) else { return }
            run(for: .seconds(30))
        }
        let stuck = order.first { !$0.isOver && isAwaited($0) }
        expect(stuck == nil, "a task never ends: \(stuck.map(scheduler.explain) ?? "")", stuck?.id)
    }

    // MARK: Clients

    private func openSession() {
        sessions.append((newID(), 0))
        scheduler.open(sessions[sessions.count - 1].id)
    }

    private func act() {
        let (place, choice) = (random.below(sessions.count), random.below(100))
        let actors = order.filter(\.isActor)
        switch choice {
        case 0..<12:
            let restarts = random.element(of: [0, 1, 3, UInt16.max])
            submit(
                .actor(
                    concurrency: random.element(of: [1, 1, 4]), restarts: restarts, keepsSlot: false,
                    yields: restarts == 0),
                place)
        case 12..<27 where !actors.isEmpty:
            callers.append(DirectCaller(of: random.element(of: actors.suffix(3)).id, world: self))
            callers.last?.call()
        case 27..<55 where !actors.isEmpty:
            let actor = random.element(of: actors.suffix(3))
            for _ in 0..<random.element(of: [1, 3, 20]) { submit(.call(actor.id), place) }
        case 55..<75:
            let concurrency = random.element(of: [UInt32(2), 8, 30])
            let kind = HostKind(executor: .python, mode: .asyncioHost, concurrency: concurrency)
            for _ in 0..<random.element(of: [1, 5, 40]) { submit(.pooled(options: concurrency, kind), place) }
        case 75..<85 where !order.isEmpty:
            scheduler.cancel(random.element(of: order.suffix(30)), alsoRunning: random.happens(600))
        case 85..<88 where !actors.isEmpty: scheduler.cancel(random.element(of: actors), alsoRunning: true)
        case 88..<90:
            count(.sessionClosed)
            close(sessions.remove(at: place).id)
            openSession()
        default: submit(.none, place)
        }
    }

    func close(_ session: SessionID) {
        for task in order where task.id.session == session { task.isDropped = true }
        scheduler.close(session)
    }

    func add(_ task: SharedTask) {
        tasks[task.id] = task
        order.append(task)
    }

    private func submit(_ sharing: Sharing, _ place: Int) {
        sessions[place].last += 1
        let id = TaskID(session: sessions[place].id, sequence: sessions[place].last)
        let task = SharedTask(id, sharing, world: self)
        if random.happens(100) {
            task.dependency =
                order.suffix(20).first { $0.id.session == id.session && !$0.isActor }?.id.sequence
        }
        add(task)
        note("\(id) is submitted: \(sharing), \(task.behaviour), after \(task.dependency ?? 0)")
        scheduler.submit(task)
    }

    // MARK: Faults

    private func addWorker() {
        workers.append(SharingWorker(slots: random.element(of: [1, 1, 2, 4]), world: self))
        workers[workers.count - 1].join()
    }

    private func hit() {
        let serving = workers.filter { $0.isAlive && $0.handle != nil }
        guard !serving.isEmpty else { return }
        let worker = random.element(of: serving)
        switch random.below(6) {
        case 0, 1: return worker.crashExecutor()
        case 2: return scheduler.failOver()
        case 3: worker.die(atOnce: true)
        case 4: worker.die(atOnce: false)
        default: scheduler.drain(worker)
        }
        plan(after: upTo(.seconds(1))) { [unowned self] in addWorker() }
    }
}
