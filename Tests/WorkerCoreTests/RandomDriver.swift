import TaskModel
import WorkerCore

/// Sends random events to a worker, simulates its executors, and checks what the worker does: every attempt
/// ends exactly once, no slot runs two, and an attempt that an executor has started is not started again.
struct RandomDriver: ~Copyable {
    private struct Held {
        let id: AttemptID
        let kind: ExecutorKind
        let devices: UInt64
        let owner: ExecutorOwner?
        var isWaiting = false
        var wasBegun = false
        /// Whether its executor was told to stop it.
        var isStopped = false
    }

    private enum Life { case none, starting, alive, killed }

    private var random: SplitMix64
    private var core: WorkerStateMachine
    private var now = Instant.origin
    private var actions: [Action] = []
    private var functions: [FunctionRow] = []
    private var held: [AttemptHandle: Held] = [:]
    private var lives: [Life] = []
    /// The attempts that were sent to each seat of each executor, and have not finished. The first one has
    /// started.
    private var pipelines: [[[AttemptHandle]]] = []
    private var nextSequence: UInt64 = 0
    private var isDraining = false
    private(set) var ended = 0
    private(set) var violation: String?

    private let shape: WorkerShape
    /// The sets of devices and the owners that each process has served.
    private var devices: [Set<UInt64>] = []
    private var owners: [Set<ExecutorOwner?>] = []

    init(seed: UInt64) {
        random = SplitMix64(seed: seed)
        var kinds = KindTable<ExecutorTraits?>(repeating: nil)
        kinds[.python] = .python(spares: Int(random.below(3)))
        kinds[.python]?.capacity = [1, 1, 2, 3][Int(random.below(4))]
        if random.below(2) == 0 { kinds[.swift] = .swift }
        var shape = WorkerShape(
            slots: Int(random.below(4)) + 1, kinds: kinds, devices: [0, 0, 1, 3][Int(random.below(4))])
        shape.waitingMax = Int(random.below(3))
        self.shape = shape
        core = WorkerStateMachine(shape)
        addExecutors()
        for _ in 0..<3 { functions.append(core.addFunction()) }
        core.absorb(.workerStarted, now: now, into: &actions)
    }

    /// The core adds executors for attempts that wait.
    private mutating func addExecutors() {
        while lives.count < core.executorCount {
            let capacity = shape.kinds[core.kind(of: ExecutorIndex(lives.count))]?.capacity ?? 0
            lives.append(.none)
            pipelines.append(Array(repeating: [], count: capacity))
            devices.append([])
            owners.append([])
        }
    }

    mutating func run(steps: Int) {
        var left = steps
        while left > 0, violation == nil {
            // A turn handles all waiting events.
            for _ in 0...random.below(4) { step() }
            left -= 1
            turn()
        }
        finishWithoutFaults()
    }

    private mutating func turn() {
        core.decide(now: now, into: &actions)
        addExecutors()
        for action in actions { perform(action) }
        actions = []
        core.checkInvariants()
        audit()
    }

    /// Stops all faults. Everything must end then.
    private mutating func finishWithoutFaults() {
        for _ in 0..<10_000 where violation == nil && !held.isEmpty {
            for executor in lives.indices {
                for _ in pipelines[executor] { advance(executor, honest: true) }
            }
            now = now + .milliseconds(100)
            turn()
        }
        if violation == nil, !held.isEmpty { violation = "\(held.count) attempts never ended" }
    }

    private mutating func step() {
        now = now + .microseconds(Int64(random.below(2_000)))
        switch random.below(25) {
        case 0...7: admit()
        case 8...17: advance(Int(random.below(UInt64(lives.count))), honest: random.below(20) != 0)
        case 18: event { .retractRequested($0) }
        case 19: event { .cancelRequested($0) }
        case 20: crash()
        case 21:
            if random.below(20) == 0 { absorb(.sessionForgotten(SessionID(random.below(3)))) }
        case 22:
            if random.below(40) == 0 { absorb(.expelled) }
        case 23: block()
        default:
            if random.below(200) == 0 { absorb(.drainRequested) }
            now = now + .milliseconds(Int64(random.below(200)))
        }
    }

    private mutating func absorb(_ event: Event) { core.absorb(event, now: now, into: &actions) }

    private mutating func event(_ make: (AttemptHandle) -> Event) {
        let slots = held.keys.sorted { $0.index < $1.index }
        guard !slots.isEmpty else { return }
        absorb(make(slots[Int(random.below(UInt64(slots.count)))]))
    }

    private mutating func admit() {
        // Idle slots are as interesting as long queues.
        if held.count > 100 { return }
        for _ in 0...random.below(6) {
            nextSequence += 1
            let task = TaskID(session: SessionID(random.below(3)), sequence: nextSequence)
            let kind: ExecutorKind = shape.kinds[.swift] != nil && random.below(3) == 0 ? .swift : .python
            var order = AttemptOrder(
                id: AttemptID(task: task, number: 1), function: functions[Int(random.below(3))], kind: kind,
                timeout: random.below(4) == 0 ? .milliseconds(20) : nil, grace: .milliseconds(10),
                rank: random.below(3) == 0 ? Int8(random.below(5)) : 0,
                devices: random.below(2) == 0 ? random.below(1 << UInt64(shape.devices)) : 0,
                owner: task.session.rawValue == 2 ? .session(task.session) : nil,
                isCounted: random.below(4) == 0)
            if random.below(3) == 0 { order.leader = leader(for: order) }
            guard let handle = core.admit(order) else {
                // The attempt that it follows may be ending in the same turn.
                if order.leader == nil { fail("a new attempt was not admitted") }
                continue
            }
            if held[handle] != nil { return fail("a place was given out twice") }
            held[handle] = Held(id: order.id, kind: kind, devices: order.devices, owner: order.owner)
        }
    }

    /// An attempt that `order` can follow in the same executor, if there is one.
    private mutating func leader(for order: AttemptOrder) -> AttemptID? {
        let slots = held.keys.sorted { $0.index < $1.index }.filter {
            held[$0]?.kind == order.kind && held[$0]?.devices == order.devices
                && held[$0]?.owner == order.owner
        }
        return slots.isEmpty ? nil : held[slots[Int(random.below(UInt64(slots.count)))]]?.id
    }

    // MARK: Executors

    private mutating func advance(_ executor: Int, honest: Bool) {
        let index = ExecutorIndex(executor)
        switch lives[executor] {
        case .none: break
        case .starting:
            lives[executor] = honest ? .alive : .none
            absorb(honest ? .executorReady(index) : .executorDied(index))
        case .killed:
            lives[executor] = .none
            clear(executor)
            absorb(.executorDied(index))
        case .alive:
            if !honest {
                return absorb(random.below(2) == 0 ? .executorBroke(index) : .memoryExceeded(index))
            }
            finishFirst(executor, Int(random.below(UInt64(pipelines[executor].count))))
        }
    }

    private mutating func clear(_ executor: Int) {
        for seat in pipelines[executor].indices { pipelines[executor][seat] = [] }
    }

    /// A running attempt waits for tasks that it submitted.
    private mutating func block() {
        let running = pipelines.joined().compactMap(\.first).filter { held[$0]?.isWaiting == false }
        guard !running.isEmpty else { return }
        let handle = running[Int(random.below(UInt64(running.count)))]
        held[handle]?.isWaiting = true
        absorb(.attemptBlocked(handle))
    }

    private mutating func crash() {
        let executor = Int(random.below(UInt64(lives.count)))
        guard lives[executor] == .alive || lives[executor] == .killed else { return }
        lives[executor] = .none
        clear(executor)
        absorb(.executorDied(ExecutorIndex(executor)))
    }

    private mutating func finishFirst(_ executor: Int, _ seat: Int) {
        guard let handle = pipelines[executor][seat].first, let attempt = held[handle] else { return }
        pipelines[executor][seat].removeFirst()
        let status: OutcomeStatus = attempt.isStopped ? .exception : .value
        let ran = Interval.microseconds(Int64(random.below(400)))
        let finished = core.finish(
            attempt.id, status: status, ran: ran, by: ExecutorIndex(executor), now: now, into: &actions)
        guard let finished else { return fail("an outcome of \(attempt.id) was not taken") }
        if finished.handle != handle { fail("the outcome of another attempt was taken") }
        end(handle)
        // What follows an attempt that has waited runs in the same additional slot.
        if attempt.isWaiting, let next = pipelines[executor][seat].first { held[next]?.isWaiting = true }
        begin(executor, seat)
    }

    private mutating func begin(_ executor: Int, _ seat: Int) {
        guard let handle = pipelines[executor][seat].first else { return }
        if held[handle]?.wasBegun == true { fail("an attempt was begun twice") }
        held[handle]?.wasBegun = true
    }

    // MARK: What the worker does

    private mutating func perform(_ action: Action) {
        switch action {
        case .start(let executor):
            if lives[executor.int] != .none { fail("an executor that lives was started") }
            lives[executor.int] = .starting
            devices[executor.int] = []
            owners[executor.int] = []
        case .send(let handle, let seat, let some):
            let executor = seat.executor
            devices[executor.int].insert(some)
            owners[executor.int].insert(held[handle]?.owner)
            if devices[executor.int].count > 1 { fail("a process served two sets of devices") }
            if owners[executor.int].count > 1 { fail("a process served two owners") }
            if some != held[handle]?.devices { fail("the devices of another attempt were sent") }
            if lives[executor.int] != .alive { fail("sent to an executor that is not ready") }
            if held[handle] == nil || held[handle]?.wasBegun == true {
                fail("sent what was begun or has ended")
            }
            if held[handle]?.kind != core.kind(of: executor) { fail("sent to an executor of another kind") }
            pipelines[executor.int][Int(seat.number)].append(handle)
            if pipelines[executor.int][Int(seat.number)].count == 1 { begin(executor.int, Int(seat.number)) }
        case .retract(let handle, let executor):
            retract(handle, executor)
        case .stop(let handle, let executor, _):
            if isFirst(handle, in: executor), random.below(3) != 0 {
                held[handle]?.isStopped = true
            }
        case .probe(let handle, let executor):
            probe(handle, executor)
        case .retire(let executor):
            if pipelines[executor.int].contains(where: { !$0.isEmpty }) {
                fail("an executor that has something to do was retired")
            }
            if lives[executor.int] != .none { lives[executor.int] = .killed }
        case .kill(let executor, _):
            // The executor may have died by itself.
            if lives[executor.int] != .none { lives[executor.int] = .killed }
        case .reportStarted(let handle):
            if held[handle] == nil { fail("reported what has ended") }
        case .reportReturned(let handle):
            if held[handle]?.wasBegun == true { fail("returned what was begun") }
            end(handle)
        case .conclude(let handle, _, _, _), .forget(let handle):
            end(handle)
        case .leave:
            if !held.isEmpty { fail("left with attempts") }
            isDraining = true
        }
    }

    /// The executor returns the attempt immediately if it has not started. Sometimes the request comes too
    /// late.
    private mutating func retract(_ handle: AttemptHandle, _ executor: ExecutorIndex) {
        guard let seat = pipelines[executor.int].firstIndex(where: { $0.contains(handle) }),
            pipelines[executor.int][seat].first != handle, random.below(4) != 0, lives[executor.int] == .alive
        else { return }
        pipelines[executor.int][seat].removeAll { $0 == handle }
        // The worker is told in its next turn.
        core.absorb(.attemptReturned(handle, by: executor), now: now, into: &later)
        for action in later { perform(action) }
        later = []
    }

    private mutating func probe(_ handle: AttemptHandle, _ executor: ExecutorIndex) {
        if !isFirst(handle, in: executor) { fail("looked for what is not next") }
        core.absorb(.probed(handle, executor, .attempt), now: now, into: &later)
        if !later.isEmpty { fail("an attempt that runs was held against its executor") }
    }

    private func isFirst(_ handle: AttemptHandle, in executor: ExecutorIndex) -> Bool {
        pipelines[executor.int].contains { $0.first == handle }
    }

    private var later: [Action] = []

    private mutating func end(_ handle: AttemptHandle) {
        if held.removeValue(forKey: handle) == nil { fail("an attempt ended twice") }
        for executor in pipelines.indices {
            for seat in pipelines[executor].indices { pipelines[executor][seat].removeAll { $0 == handle } }
        }
        ended += 1
    }

    /// Attempts that wait may run in addition to one per slot.
    private mutating func audit() {
        let running = pipelines.joined().compactMap(\.first)
        let waiting = running.count { held[$0]?.isWaiting == true }
        if running.count - waiting > shape.slots { fail("\(running.count) attempts run at once") }
        if waiting > shape.waitingMax + shape.slots { fail("\(waiting) attempts wait") }
    }

    private mutating func fail(_ text: String) { violation = violation ?? text }
}

/// SplitMix64 by Sebastiano Vigna. It is small, and gives the same numbers on every machine.
struct SplitMix64 {
    private var state: UInt64

    init(seed: UInt64) { state = seed }

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = (state ^ (state >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }

    mutating func below(_ bound: UInt64) -> UInt64 { next() % bound }
}
