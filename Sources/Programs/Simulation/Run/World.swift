// One run: a cluster and its workloads with one clock, in one thread, from one seed.
//
// A run has one or more waves. In each, clients act while faults are injected, and the guarantees must hold
// at every step ("safety"). Then the faults are removed, and all that was promised must happen within a time
// limit ("liveness"). In the end the clients leave, and all tables must become empty.

import ObjectStore
import TaskModel
import Wire

final class World {
    /// Which notes about a run are kept.
    enum Trace {
        case off
        case everything
        /// Notes about this task, and those about no task.
        case task(TaskID)
    }

    /// The maximum time from the end of all faults to the end of all tasks. It covers leases, starts of
    /// executors, and the work itself.
    static let livenessBound = Interval.seconds(1_500)
    /// The maximum number of events in a second, far more than all nodes together need.
    private var stepsOfSecondMax: Int { 200_000 * checkInterval }

    let options: SimulationOptions
    var random: RandomNumbers
    var setting: ClusterSetting
    var faults = FaultPlan()
    var coverage = Coverage()
    var hash = TraceHash()
    private(set) var now = Instant.origin
    private(set) var steps = 0
    private(set) var wave = 0
    private(set) var violation: Violation?
    /// Since when there have been no faults; nil while there may be some.
    private(set) var faultFreeSince: Instant? = .origin
    private(set) var lines: [String] = []
    /// Until when no connection is accepted.
    var outageUntil = Instant.origin
    /// How many of the next leaders fail soon after they have taken over.
    var aftershocks = 0

    private(set) var workloads: [Workload] = []
    private(set) var schedulers: [SchedulerNode] = []
    private(set) lazy var journal = SimulatedJournal(self)
    private(set) lazy var redis = SimulatedRedis(world: self)
    /// The present process of each worker, which may not have started yet, and all processes so far.
    private(set) var workers: [WorkerNode] = []
    private(set) var allWorkers: [WorkerNode] = []
    var workerSessions: [SessionID: WorkerSession] = [:]
    /// The clients that have not left, and all clients so far.
    var clients: [Client] = []
    var clientSessions: [SessionID: Client] = [:]
    var taskCount = 0

    private var queue = EventQueue<() -> Void>()
    private var second = (since: Instant.origin, steps: 0)
    private var lastNumber: UInt64 = 0
    private let trace: Trace

    init(_ options: SimulationOptions, trace: Trace) {
        self.options = options
        self.trace = trace
        random = RandomNumbers(seed: options.seed)
        setting = ClusterSetting(options, &random)
        workloads = WorkloadName.allCases.filter(options.workloads.contains).map { $0.make(in: self) }
        setting.complete()
        faults = FaultPlan(options, among: setting.chanceFaults, random: &random)
        schedulers = (0..<setting.schedulers).map { SchedulerNode($0, world: self) }
        for offer in setting.workers { addWorker(offer, after: offer.lateness + upTo(.milliseconds(30))) }
    }

    var summary: String { ([setting.summary] + workloads.compactMap(\.summary)).joined(separator: "\n") }

    // MARK: Nodes

    /// The epoch of the leader, or of the next one while a journal has none.
    var epoch: UInt64 { setting.durability == .redis ? redis.epoch : journal.epoch }
    var leader: SchedulerNode? { schedulers.first { $0.lease.map { $0.epoch == redis.epoch } ?? true } }
    var peers: [Peer] { workers + clients }
    var nodes: [Node] { schedulers + peers }
    /// The number of turns between two checks of a core's invariants, which examine all of its tables.
    var checkInterval: Int { max(1, options.nodes / 8) }

    /// - Parameter index: the worker whose process is replaced; nil for a new worker.
    func addWorker(_ offer: WorkerOffer, as index: Int? = nil, after delay: Interval) {
        let worker = WorkerNode(index ?? workers.count + 1, offer: offer, world: self)
        if let index { workers[index - 1] = worker } else { workers.append(worker) }
        allWorkers.append(worker)
        plan(after: delay) { worker.start() }
    }

    /// Nil for a task that the scheduler has made.
    func task(_ id: TaskID) -> ClientTask? { clientSessions[id.session]?.task(id.sequence) }

    /// Only services have sessions without a client.
    func workload(of session: SessionID) -> Workload? {
        clientSessions[session]?.workload ?? workloads.first { $0 is ServicesWorkload }
    }

    /// Lets the checkers of all workloads observe something.
    func tell(_ observe: (Workload) throws -> Void) {
        for workload in workloads { attempt { try observe(workload) } }
    }

    // MARK: Chance

    func upTo(_ time: Interval) -> Interval { random.interval(.zero, time) }
    func draw(_ range: ClosedRange<Interval>) -> Interval {
        random.interval(range.lowerBound, range.upperBound)
    }
    func isOdd() -> Bool { random.happens(setting.oddness) }
    func newSession() -> SessionID { SessionID(random.next() | 1) }

    /// A number that nothing else in this run has.
    func newNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    // MARK: Time

    var nextEventAt: Instant { queue.nextInstant }

    func plan(at instant: Instant, _ event: @escaping () -> Void) { queue.plan(event, at: max(instant, now)) }
    func plan(after time: Interval, _ event: @escaping () -> Void) { plan(at: now + time, event) }
    func plan(within time: Interval, _ event: @escaping () -> Void) { plan(after: upTo(time), event) }

    /// Performs events until the time is over, a guarantee is violated, or the condition holds.
    func run(for time: Interval, until isDone: () -> Bool = { false }) {
        let end = now + time
        while violation == nil, queue.nextInstant <= end {
            guard steps % 16 != 0 || !isDone(), let (instant, event) = queue.takeNext() else { return }
            now = instant
            steps += 1
            if now - second.since > .seconds(1) { second = (now, steps) }
            expect(steps - second.steps < stepsOfSecondMax, "a loop never sleeps")
            hash.add(UInt64(now.nanoseconds))
            event()
        }
        if violation == nil, !isDone() { now = end }
    }

    /// Runs until nothing is owed any more, which must happen within `livenessBound`.
    /// - Parameters:
    ///   - task: the task whose history may explain a failure.
    ///   - debt: describes what still has to happen.
    func run(about task: @autoclosure () -> TaskID? = nil, untilNo debt: () -> String?) {
        run(for: Self.livenessBound) { debt() == nil }
        guard violation == nil, let owed = debt() else { return }
        complain("\(Self.livenessBound.inMilliseconds / 1_000) s after the last fault, \(owed)", task())
    }

    // MARK: The run

    /// Runs until everything has ended, or a guarantee is violated.
    func play() {
        for workload in workloads { workload.start() }
        while wave < setting.waves, violation == nil { playWave() }
        for workload in workloads where violation == nil { workload.finish() }
        for client in clients { client.leave() }
        run { leftovers(isClosing: true) }
        leader?.checkInvariants()
        leader?.checkReplay()
    }

    private func playWave() {
        wave += 1
        note("wave \(wave) begins")
        faults.isOver = false
        if options.faults != .none { faultFreeSince = nil }
        for workload in workloads { workload.beginWave() }
        planWaveFaults()
        run(for: setting.waveLength) { steps >= setting.stepsMax }
        // Several leaders in a row may fail, and each of them takes seconds to be replaced.
        let takeovers: Interval = setting.durability == .redis ? .seconds(20) : .zero
        run(for: takeovers)
        for workload in workloads { workload.endWave() }
        note("all faults are over")
        (faults.isOver, aftershocks, outageUntil) = (true, 0, .origin)
        faultFreeSince = faultFreeSince ?? now
        for node in nodes { node.heal() }
        run(for: takeovers)
        leader?.checkReplay()
        for workload in workloads where violation == nil { workload.settle() }
    }

    /// Describes what the cluster keeps although all tasks are released; nil if it keeps nothing.
    /// - Parameter isClosing: whether the clients have left too.
    func leftovers(isClosing: Bool) -> String? {
        guard let leader else { return "nobody leads" }
        return leader.leftovers(isClosing: isClosing)
            ?? workers.lazy.compactMap { $0.leftovers(isClosing: isClosing) }.first
    }

    // MARK: Violations and notes

    func complain(_ promise: String, _ task: TaskID?) {
        if violation != nil { return }
        note(task) { "VIOLATION: \(promise)" }
        violation = Violation(promise: promise, task: task)
    }

    func expect(_ holds: Bool, _ promise: @autoclosure () -> String, _ task: TaskID? = nil) {
        if !holds { complain(promise(), task) }
    }

    func attempt(_ body: () throws -> Void) {
        do { try body() } catch { complain("a message makes no sense: \(error)", nil) }
    }

    func note(_ task: TaskID?, _ text: () -> String) { note((task.map { "task \($0): " } ?? "") + text()) }

    /// Notes a record about attempts or objects.
    func note(_ record: ReceivedRecord, sender: () -> String) throws {
        if case .off = trace { return }
        let content: String
        switch record.type {
        case .assign, .runInside:
            let head = try Attempt(record).head
            content =
                "\(head.attempt), \(head.mode)" + (head.predecessor.map { ", after \($0.attempt)" } ?? "")
        case .outcome, .workerFinished:
            let end = try AttemptEnd(record)
            content = "\(end.head.attempt), \(end.head.status), \(end.head.reason) \(end.detail)"
        case .retract, .stop, .freeSlot, .returned, .workerStarted, .disown:
            content = "\(try record.attempts)"
        case .store:
            switch try record.frame.storeMessage(record.record).0 {
            case .command(let command): content = "\(command)"
            case .notice(let notice): content = "\(notice)"
            case .relayed, .report: return
            }
        case _: return
        }
        note("\(sender()): \(record.type) \(content)")
    }

    func note(_ text: @autoclosure () -> String) {
        if case .off = trace { return }
        let text = text()
        if case .task(let wanted) = trace {
            let tasks = text.split { " ,:/()[]".contains($0) }.compactMap { TaskID(String($0)) }
            guard tasks.isEmpty || tasks.contains(wanted) else { return }
        }
        if violation == nil { lines.append("\(now.nanoseconds / 1_000) us: \(text)") }
    }
}

/// Makes a production part, which fails only if the process lacks memory or descriptors.
func made<Part: ~Copyable>(_ make: () throws -> Part) -> Part {
    do { return try make() } catch { preconditionFailure("a simulated node cannot be made: \(error)") }
}
