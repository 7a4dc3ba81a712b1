import TaskModel
import TestTraits
import Testing
import WorkerCore

/// A worker whose executors gather outcomes like real ones. Most attempts take as long as expected, and some
/// far longer.
private struct BatchWorld: ~Copyable {
    struct Executor {
        var queue: [(id: AttemptID, isBatched: Bool)] = []
        var running: (id: AttemptID, end: Instant)?
        var gathered: [(id: AttemptID, end: Instant)] = []
    }

    var core: WorkerStateMachine
    var random: SplitMix64
    var executors: [Executor]
    var actions: [Action] = []
    var now = Instant.origin
    let function: FunctionRow
    let usual: Interval
    var admitted: UInt64 = 0
    var runs: [AttemptID: Int] = [:]
    var batched = 0
    /// The urgent attempt that waits. No other may start before it.
    var urgent: AttemptID?

    init(seed: UInt64) {
        random = SplitMix64(seed: seed)
        usual = .microseconds(Int64(1_500 + random.below(12_000)))
        executors = Array(repeating: Executor(), count: 1 + random.below(3))
        core = WorkerStateMachine(WorkerShape.ofPython(slots: executors.count))
        function = core.addFunction()
        core.absorb(.workerStarted, now: now, into: &actions)
        for place in executors.indices {
            core.absorb(.executorReady(ExecutorIndex(place)), now: now, into: &actions)
        }
    }

    mutating func admit(isUrgent: Bool) {
        admitted += 1
        let id = AttemptID(task: TaskID(session: SessionID(1), sequence: admitted), number: 1)
        var order = AttemptOrder(
            id: id, function: function, kind: .python, timeout: nil, grace: .seconds(1),
            rank: isUrgent ? 1 : 0)
        order.mayGather = !isUrgent
        #expect(core.admit(order) != nil)
        if isUrgent { urgent = id }
    }

    /// Runs turns until the executors have nothing more to answer.
    mutating func settle() {
        repeat {
            let due = actions
            actions = []
            for action in due { perform(action) }
            core.decide(now: now, into: &actions)
            core.checkInvariants()
        } while !actions.isEmpty
        for place in executors.indices where executors[place].running == nil { startNext(in: place) }
    }

    private mutating func perform(_ action: Action) {
        if case .send(let handle, let seat, _) = action, let id = core.id(of: handle) {
            executors[seat.executor.int].queue.append((id, core.isBatched(handle)))
            if core.isBatched(handle) { batched += 1 }
        } else if case .retract(let handle, let executor) = action {
            let id = core.id(of: handle)
            flush(executor.int)
            guard let index = executors[executor.int].queue.firstIndex(where: { $0.id == id }) else { return }
            executors[executor.int].queue.remove(at: index)
            core.absorb(.attemptReturned(handle, by: executor), now: now, into: &actions)
        }
    }

    private mutating func startNext(in place: Int) {
        guard !executors[place].queue.isEmpty else { return }
        let id = executors[place].queue.removeFirst().id
        if id == urgent { urgent = nil }
        let isSent = executors.contains { $0.queue.first?.id == urgent && $0.running == nil }
        #expect(urgent == nil || isSent, "\(id) starts before the urgent attempt")
        runs[id, default: 0] += 1
        executors[place].running = (id, now + (random.below(20) == 0 ? usual * 100 : usual))
    }

    private mutating func flush(_ place: Int) {
        for (id, end) in executors[place].gathered {
            #expect(now - end <= .milliseconds(50), "the outcome of \(id) is late")
            let finished = core.finish(
                id, status: .value, ran: usual, by: ExecutorIndex(place), now: now, into: &actions)
            #expect(finished != nil)
        }
        executors[place].gathered = []
    }

    mutating func advance() {
        now = executors.reduce(core.wakeUp) { min($0, $1.running?.end ?? .distantFuture) }
        for place in executors.indices {
            guard let running = executors[place].running, running.end <= now else { continue }
            executors[place].running = nil
            executors[place].gathered.append(running)
            if executors[place].queue.first?.isBatched != true { flush(place) }
        }
    }
}

@Suite(.clockless) struct BatchTests {
    @Test(arguments: 1...40 as ClosedRange<UInt64>) func nothingIsLostLateOrInTheWay(seed: UInt64) {
        var world = BatchWorld(seed: seed)
        for step in 0..<5_000 {
            while world.admitted < 300, world.core.attemptCount < 5 * world.executors.count {
                world.admit(isUrgent: false)
            }
            if step % 16 == 15, world.admitted < 300, world.urgent == nil { world.admit(isUrgent: true) }
            world.settle()
            if world.core.attemptCount == 0 { break }
            world.advance()
        }
        let (runs, batched, left) = (world.runs, world.batched, world.core.attemptCount)
        #expect(left == 0)
        #expect(runs.count == 300 && runs.values.allSatisfy { $0 == 1 })
        #expect(batched > 50)
    }
}
