// One run: nodes, network and store with one clock, in one thread, from one seed.
//
// In the first phase, faults are injected, and the guarantees must hold at every step ("safety"). In the
// second phase, all faults are removed and clients submit nothing more. Within a time limit, all tasks must
// end and all tables must become empty ("liveness").

import TaskModel

final class World {
    let options: SimulationOptions
    var random: RandomNumbers
    var faults: FaultPlan
    let setting: Setting
    var queue = EventQueue<SimulatedEvent>()
    private(set) var now = Instant.origin
    var coverage = Coverage()
    private(set) var hash = TraceHash()
    private(set) var steps = 0
    /// The number of turns between two checks of a core's invariants, which examine all of its tables.
    let checkInterval: Int
    private(set) var violation: Violation?
    private(set) var isHealed = false
    /// Since when there have been no faults; nil while there may be some.
    private(set) var faultFreeSince: Instant?
    private(set) var referee: Referee?
    /// When each engine loses its tasks.
    var failures = [EngineFailure](repeating: EngineFailure(), count: Engine.count + 1)
    /// The engine that never returns; 0 for none.
    var engineGone: UInt8 = 0
    private(set) var isClosing = false
    private var deadline = Instant.distantFuture
    private var notes: [Note] = []
    private let trace: Trace

    // These are set once, in `build`, because they need a reference to the world.
    private var builtNetwork: Network?
    private var builtAuditor: Auditor?
    private var builtScheduler: SchedulerNode?
    private(set) var workers: [WorkerNode] = []
    private(set) var clients: [ClientNode] = []

    /// Whether there were no faults, or everything had ended after the last one.
    var isUndisturbed: Bool { options.faults == .none || referee != nil }

    var network: Network { builtNetwork.built }
    var auditor: Auditor { builtAuditor.built }
    var scheduler: SchedulerNode { builtScheduler.built }

    private struct Note {
        let task: TaskID?
        let node: Int?
        let text: String
    }

    /// Which notes about a run are kept.
    enum Trace {
        case off
        case everything
        /// Notes about this task, and about nodes.
        case task(TaskID)
    }

    /// The maximum time from the end of all faults to the end of all tasks. It covers leases, starts of
    /// executors, and the work itself.
    private static let livenessBound = Interval.seconds(1_500)

    /// The maximum number of events at one instant, far more than all nodes together need.
    private static let stepsOfInstantMax = 1_000_000
    private var stepsOfInstant = 0

    init(_ options: SimulationOptions, trace: Trace) {
        self.options = options
        self.trace = trace
        random = RandomNumbers(seed: options.seed)
        setting = Setting(nodes: options.nodes, random: &random)
        faults = FaultPlan(options.faults, nodes: options.nodes, random: &random)
        checkInterval = max(1, options.nodes / 8)
        if options.faults == .none { faultFreeSince = .origin }
        build()
    }

    private func build() {
        let nodes = 1 + setting.workers.count + setting.clients
        builtNetwork = Network(world: self, nodes: nodes)
        builtAuditor = Auditor(world: self, nodes: nodes)
        builtScheduler = SchedulerNode(world: self, setting)
        for (number, offer) in setting.workers.enumerated() {
            workers.append(WorkerNode(1 + number, offer: offer, world: self))
            workers[number].reaction = setting.workerReaction
        }
        for number in 0..<setting.clients {
            clients.append(ClientNode(1 + workers.count + number, world: self))
        }
        for node in 0..<nodes {
            self.node(node).clock.offset = random.interval(.seconds(1), .seconds(100_000))
            guard faults.has(.clockSkew) else { continue }
            coverage.count(.clockSkew)
            self.node(node).clock.drift = Int64(random.number(-50_000...50_000))
        }
        for worker in workers {
            let lateness = setting.lateness[worker.index - 1]
            begin(.workerStarts(worker: worker.index, generation: 0), after: lateness)
        }
        for client in clients {
            begin(.clientStarts(client: client.index, generation: 0), after: setting.theme.start)
        }
        planFault()
    }

    private func begin(_ event: SimulatedEvent, after delay: Interval) {
        queue.plan(event, at: now + delay + random.interval(.zero, .milliseconds(30)))
    }

    // MARK: Nodes

    func isWorker(_ node: Int) -> Bool { node >= 1 && node <= workers.count }
    func worker(_ node: Int) -> WorkerNode? { isWorker(node) ? workers[node - 1] : nil }
    func client(_ node: Int) -> ClientNode { clients[node - 1 - workers.count] }
    func offer(_ node: Int) -> WorkerOffer { setting.workers[node - 1] }
    func slowness(of node: Int) -> Int64 { self.node(node).slowness }

    func node(_ index: Int) -> Node {
        if index == 0 { return scheduler }
        return isWorker(index) ? workers[index - 1] : client(index)
    }

    var sessionTasksMax: Int { referee == nil ? setting.sessionTasksMax : Int(Limits.sessionTasksMax) }

    func newSession() -> SessionID { SessionID(random.next() | 1) }

    // MARK: Faults

    /// Whether this fault occurs now. If so, it is counted.
    func faultOccurs(_ fault: Fault) -> Bool {
        guard random.happens(faults.share(fault)) else { return false }
        coverage.count(fault)
        return true
    }

    func planFault() {
        guard !faults.injected.isEmpty, !faults.isOver else { return }
        let pause = random.interval(.microseconds(1), faults.injectionInterval * 2)
        queue.plan(.fault, at: now + pause)
    }

    func drainSomeWorker() {
        let busy = setting.theme == .chains ? workers.filter { $0.busyPlace != nil } : []
        let worker = random.element(of: busy.isEmpty ? workers : busy)
        if random.happens(500) { return worker.drainByItself() }
        guard let session = worker.session else { return }
        note(nil) { "an operator drains \(session)" }
        scheduler.workersToDrain.append(session)
        scheduler.wake()
    }

    private func heal() {
        scheduler.checkReplay()
        loseEngineForGood()
        isHealed = true
        if options.faults != .none { faultFreeSince = now }
        faults.isOver = true
        network.heal()
        note(nil) { "all faults are over" }
        for index in 0...(workers.count + clients.count) {
            node(index).slowness = 1
            node(index).resume()
        }
        deadline = now + Self.livenessBound
    }

    // MARK: Running

    /// Runs until everything has ended, or a guarantee is violated.
    func play() {
        while violation == nil {
            if !isHealed, steps >= options.steps * setting.theme.length { heal() }
            if isHealed, steps % 16 == 0, hasEnded() { return }
            guard let (instant, event) = queue.takeNext() else {
                return complain("nothing happens any more", auditor.someOpenTask)
            }
            stepsOfInstant = instant == now ? stepsOfInstant + 1 : 0
            if stepsOfInstant > Self.stepsOfInstantMax {
                return complain("a loop never sleeps, and the time does not advance", auditor.someOpenTask)
            }
            now = instant
            if now > deadline { return complainOfDelay() }
            let fingerprint = event.fingerprint
            hash.add(UInt64(bitPattern: now.nanoseconds))
            hash.add(fingerprint.kind << 56 ^ fingerprint.detail)
            event.addContents(to: &hash)
            steps += 1
            perform(event)
        }
    }

    func count(_ name: SchedulerActionName) {
        coverage.schedulerActions.count(name)
        hash.add(1 << 60 | UInt64(name.rawValue))
    }

    func count(_ name: WorkerActionName) {
        coverage.workerActions.count(name)
        hash.add(2 << 60 | UInt64(name.rawValue))
    }

    func count(_ name: SessionActionName) {
        coverage.sessionActions.count(name)
        hash.add(3 << 60 | UInt64(name.rawValue))
    }

    private func hasEnded() -> Bool {
        guard auditor.openTasks == 0, leftovers() == nil else { return false }
        if let wrong = scheduler.miscount { complain(wrong, nil) }
        if isClosing {
            auditor.conclude()
            return true
        }
        for client in clients where !client.isQuiet { return false }
        guard contestIsOver() else { return false }
        isClosing = true
        auditor.conclude()
        for client in clients { client.leave() }
        deadline = now + Self.livenessBound
        return violation != nil
    }

    /// Starts the contest, if the seed has one. Returns true when it is over, or if there is none.
    private func contestIsOver() -> Bool {
        guard let contest = setting.contest else { return true }
        if let referee { return referee.isComplete }
        // A node that does not know that it is disconnected notices it within its lease.
        guard let faultFreeSince, now - faultFreeSince > Limits.workerLease * 2 else { return false }
        if absentWorker != nil { return false }
        auditor.conclude()
        note(nil) { "a contest begins: \(contest)" }
        for worker in workers { worker.recover() }
        let referee = Referee(contest, world: self)
        self.referee = referee
        referee.begin()
        deadline = now + Self.livenessBound
        return false
    }

    private var absentWorker: WorkerNode? {
        workers.first { !$0.isFit || !auditor.takesTasks($0.session) || !auditor.presence.isOne($0.index) }
    }

    private func leftovers() -> String? {
        if let owed = auditor.unfinishedRequest { return owed }
        if let left = scheduler.leftovers() { return left }
        for worker in workers { if let left = worker.leftovers() { return left } }
        for client in clients { if let left = client.leftovers() { return left } }
        return nil
    }

    private func complainOfDelay() {
        let seconds = Self.livenessBound.nanoseconds / 1_000_000_000
        if let task = auditor.someOpenTask {
            return complain("a task has not ended \(seconds) s after the last fault", task)
        }
        let left =
            leftovers() ?? absentWorker.map { "worker \($0.index) does not serve again: \($0.state)" }
            ?? "a client has not released what it had"
        complain("\(seconds) s after the last fault, \(left)", nil)
    }

    private func perform(_ event: SimulatedEvent) {
        switch event {
        case .turn(let index):
            let node = node(index)
            if node.beginsTurn() { node.takeTurn() }
        case .arrival(let frame, let connection, let toScheduler):
            arrive(frame, over: connection, toScheduler: toScheduler)
        case .connectionLost(let connection):
            loseConnection(connection)
        case .toExecutor(let address, let request):
            workers[address.worker - 1].executor(address)?.take(request, of: address.generation)
        case .fromExecutor(let address, let message):
            workers[address.worker - 1].executor(address)?.received(message, of: address.generation)
        case .runEnds(let address, let run):
            workers[address.worker - 1].executor(address)?.runEnds(run, of: address.generation)
        case .clientActs(let index, let generation):
            let client = client(index)
            if client.isRunning, client.generation == generation { client.act() }
        case .clientStarts(let index, let generation):
            if client(index).generation == generation, !isClosing { client(index).start() }
        case .clientCancels(let task, let index, let alsoRunning):
            client(index).cancel(task, alsoRunning: alsoRunning)
        case .innerEnds(let attempt, let index): client(index).innerEnds(attempt)
        case .workerStarts(let index, let generation):
            let worker = workers[index - 1]
            let isGone = engineGone > 0 && worker.offer.engine == engineGone
            if worker.generation == generation, !isGone { worker.start() }
        case .stored(let number):
            scheduler.stored(upTo: number)
        case .fault:
            guard !faults.isOver else { return }
            injectFault()
            planFault()
        }
    }

    private func arrive(_ frame: Frame, over connection: Int, toScheduler: Bool) {
        if toScheduler {
            scheduler.inbox.append((frame, connection))
            return scheduler.wake()
        }
        let index = network.connections[connection].node
        if let worker = worker(index) {
            guard worker.uses(connection) else { return }
            worker.inbox.append((frame, connection))
            worker.wake()
        } else if client(index).uses(connection) {
            client(index).inbox.append((frame, connection))
            client(index).wake()
        }
    }

    private func loseConnection(_ connection: Int) {
        let index = network.connections[connection].node
        if let worker = worker(index) {
            guard worker.uses(connection) else { return }
            worker.lostConnections.append(connection)
            worker.wake()
        } else if client(index).uses(connection) {
            client(index).lostConnections.append(connection)
            client(index).wake()
        }
    }

    // MARK: Notes

    func complain(_ promise: String, _ task: TaskID?) {
        if violation != nil { return }
        note(task) { "VIOLATION: \(promise)" }
        violation = Violation(promise: promise, task: task)
    }

    /// Adds a note about a task, a node, or both.
    func note(_ task: TaskID?, at node: Int? = nil, _ text: () -> String) {
        switch trace {
        case .off: return
        case .everything: break
        case .task(let wanted): if let task, task != wanted { return }
        }
        let microseconds = now.nanoseconds / 1_000
        let subject = task.map { " task \($0):" } ?? ""
        notes.append(Note(task: task, node: node, text: "\(microseconds) us\(subject) \(text())"))
    }

    /// The text of all notes. The history of a task also contains the notes about the nodes that were
    /// involved.
    var lines: [String] {
        guard case .task(let wanted) = trace else { return notes.map(\.text) }
        var isConcerned = [Bool](repeating: false, count: 1 + workers.count + clients.count)
        isConcerned[0] = true
        for note in notes where note.task == wanted { if let node = note.node { isConcerned[node] = true } }
        return notes.filter { note in note.node.map { isConcerned[$0] } ?? true }.map(\.text)
    }
}

extension Optional {
    /// For properties that are set after `init`, and not used before.
    fileprivate var built: Wrapped {
        guard let value = self else { preconditionFailure("the world is not complete yet") }
        return value
    }
}
