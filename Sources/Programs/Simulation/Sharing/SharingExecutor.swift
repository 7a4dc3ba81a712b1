import SchedulerCore
import TaskModel
import WorkerCore

/// A process that follows the rules of `ExecutorChannel` for hosts and guests.
final class SharingExecutor {
    private var queue: [AttemptOrder] = []
    /// The attempt of its slot.
    private var current: AttemptOrder?
    private var guests: [AttemptID] = []
    private var (isHosting, isEnding, isAlive) = (false, false, true)
    /// The attempt for which the scheduler's permit is open.
    var permit: AttemptID?
    private var unannounced: (task: SharedTask, host: AttemptID, since: Instant)?
    /// Calls that were not read before their inquiry, which has closed their connection.
    private var inquired: Set<TaskID> = []
    private let index: ExecutorIndex
    private let inbound: OrderedLine
    private let outbound: OrderedLine
    private unowned let worker: SharingWorker
    private unowned let world: SharingWorld

    init(_ index: ExecutorIndex, of worker: SharingWorker, world: SharingWorld) {
        (self.index, self.worker, self.world) = (index, worker, world)
        (inbound, outbound) = (OrderedLine(world), OrderedLine(world))
        world.plan(after: world.upTo(.milliseconds(100))) { [self] in
            tell { $0.absorb(.executorReady(index)) }
        }
    }

    private func tell(_ message: @escaping (SharingWorker) -> Void) {
        if isAlive { outbound.send { [worker] in message(worker) } }
    }

    func end() {
        isAlive = false
        inbound.cut()
        if let current { world.tasks[current.id.task]?.processes.remove(current.id.number) }
    }

    /// What it has written is read before its death is known.
    func crash() {
        if isAlive, unannounced != nil { world.count(.directCallCrashed) }
        // The worker finds it in the journal.
        announce()
        tell { [index] in $0.absorb(.executorDied(index)) }
        end()
    }

    // MARK: From the worker

    func send(_ order: AttemptOrder) { receive { $0.queue.append(order) } }

    func retract(_ attempt: AttemptID) { receive { if $0.unqueue(attempt) { $0.giveBack(attempt) } } }

    func stop(_ attempt: AttemptID) {
        receive { executor in
            if executor.unqueue(attempt) { return executor.report(attempt, .cancelled) }
            if executor.isHosting, executor.current?.id == attempt { return executor.endHosting(attempt) }
            if executor.world.tasks[attempt.task]?.behaviour != .ignoresStops {
                return executor.finish(attempt, .cancelled)
            }
            executor.isEnding = executor.isEnding || executor.current?.id == attempt
        }
    }

    private func receive(_ handle: @escaping (SharingExecutor) -> Void) {
        guard isAlive else { return }
        inbound.send { [self] in
            announce()
            handle(self)
            proceed()
        }
    }

    private func unqueue(_ attempt: AttemptID) -> Bool {
        guard let place = queue.firstIndex(where: { $0.id == attempt }) else { return false }
        queue.remove(at: place)
        return true
    }

    private func giveBack(_ attempt: AttemptID) {
        tell { [index] in $0.told(about: attempt) { .attemptReturned($0, by: index) } }
    }

    private func report(_ attempt: AttemptID, _ status: OutcomeStatus) {
        let ran = world.tasks[attempt.task]?.runTime ?? .zero
        tell { [index] in $0.finished(attempt, status, ran: ran, by: index) }
    }

    private func endHosting(_ host: AttemptID) {
        isEnding = true
        guard let actor = world.tasks[host.task], !actor.isCancelled, !actor.isOver else { return }
        let stopped = guests.compactMap { world.tasks[$0.task] }.first { $0.isDirect && !$0.isOver }
        world.expect(stopped == nil, "an actor moves in the middle of a direct call", stopped?.id)
    }

    // MARK: Direct calls

    func hosts(_ attempt: AttemptID) -> Bool { isAlive && isHosting && current?.id == attempt }

    /// Whether it has closed its end of a revoked permit.
    var isQuiet: Bool { !isAlive || guests.isEmpty && queue.isEmpty }

    func take(direct task: SharedTask, of host: AttemptID) {
        guard isAlive else {
            // The client may have sent it before the process died.
            task.caller?.write(world.random.happens(500) ? .notBegun : .mayHaveBegun, to: task)
            return
        }
        guard hosts(host), permit == host, !isEnding, unannounced == nil, queue.isEmpty,
            guests.count < current?.hosting?.concurrency ?? 0, !inquired.contains(task.id)
        else {
            world.count(permit == host ? .directCallReturned : .directCallTooLate)
            task.caller?.write(.notBegun, to: task)
            return
        }
        world.expect(
            host.number >= task.actor?.answeredBy ?? 0, "a direct call starts in an earlier attempt", task.id)
        unannounced = (task, host, world.now)
        queue.append(worker.order(AttemptID(task: task.id, number: 1), .guest(of: host)))
        proceed()
        world.plan(after: .milliseconds(5)) { [self] in hurry(task.id) }
    }

    func hurry(_ task: TaskID) { if unannounced?.task.id == task { announce() } }

    func inquire(_ attempt: AttemptID) {
        receive { executor in
            executor.world.count(.inquiryAnswered)
            executor.inquired.insert(attempt.task)
            executor.tell { $0.told(about: attempt) { .inquiryAnswered($0) } }
        }
    }

    private func announce() {
        guard let (task, host, since) = unannounced.take() else { return }
        world.count(.directCallAnnounced)
        tell { $0.announced(AttemptID(task: task.id, number: 1), of: host, since: since) }
        task.caller?.write(.mayHaveBegun, to: task)
    }

    // MARK: Running

    private func proceed() {
        while isAlive, let next = queue.first {
            if let host = next.host, !isHosting || isEnding || current?.id != host {
                giveBack(queue.removeFirst().id)
            } else if next.host != nil, guests.count < current?.hosting?.concurrency ?? 0 {
                guests.append(next.id)
                start(queue.removeFirst())
            } else if current == nil {
                (current, isEnding) = (next, false)
                start(queue.removeFirst())
            } else {
                world.expect(
                    next.host != nil || current?.hosting == nil, "an attempt waits behind a host",
                    next.id.task)
                break
            }
        }
        if isHosting, isEnding, guests.isEmpty, let host = current { finish(host.id, .cancelled) }
    }

    private func start(_ order: AttemptOrder) {
        guard let task = world.tasks[order.id.task] else {
            return beginHosting(order.id)
        }
        task.starts(order.id.number, in: order.host)
        if guests.count > 1, guests.count == current?.hosting?.concurrency ?? 0 { world.count(.seatsFull) }
        world.plan(after: task.runTime) { [self] in
            guard isAlive, current?.id == order.id || guests.contains(order.id) else { return }
            // An actor that kills each of its processes, and may always start again, would never end.
            if task.behaviour == .killsExecutor, !task.isActor { return crash() }
            if task.isActor, task.behaviour != .raises {
                beginHosting(order.id)
            } else {
                finish(order.id, task.behaviour == .raises ? .exception : .value)
            }
            proceed()
        }
    }

    private func beginHosting(_ attempt: AttemptID) {
        isHosting = true
        tell { [index] in $0.told(about: attempt) { .hostBegan($0, in: index) } }
    }

    private func finish(_ attempt: AttemptID, _ status: OutcomeStatus) {
        if let place = guests.firstIndex(of: attempt) {
            guests.remove(at: place)
        } else if current?.id == attempt {
            world.tasks[attempt.task]?.processes.remove(attempt.number)
            (current, isHosting) = (nil, false)
        } else {
            return
        }
        if let task = unannounced?.task, task.id == attempt.task {
            if status == .value, task.caller?.write(.value, to: task) == true { return unannounced = nil }
            announce()
        }
        report(attempt, status)
    }
}
