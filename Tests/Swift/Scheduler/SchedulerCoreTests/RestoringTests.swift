import SchedulerCore
import TaskModel
import TestSupport
import TestTraits
import Testing

/// What happens to tasks when their scheduler is lost and another one is restored from its facts.
@Suite(.clockless) struct RestoringTests {
    /// A scheduler with one session, one worker, and a store that keeps what it confirms.
    private struct World: ~Copyable {
        var scheduler = Scheduler(.durable)
        var facts: [StoredFact] = []
        var assigned: [UInt64: UInt32] = [:]
        var delivered: [UInt64] = []
        var freed: [UInt64] = []
        private var actions: [Action] = []
        private var workers: UInt64 = 0
        private var replayed = 0
        private var dependencies: [UInt64: [UInt64]] = [:]
        static let client = SessionID(0xc001)

        mutating func open() {
            _ = scheduler.openSession(Self.client, tasksMax: 100, incarnation: 7, into: &actions)
        }

        mutating func openWorker(slots: UInt32) {
            workers += 1
            _ = scheduler.openWorker(
                SessionID(0xe000 + workers), slots: slots, provides: [RequirementID(0)])
        }

        func session() throws -> SessionHandle {
            let session = scheduler.session(Self.client)
            return try #require(session)
        }

        func task(_ sequence: UInt64) throws -> TaskHandle {
            let task = scheduler.task(TaskID(session: Self.client, sequence: sequence))
            return try #require(task)
        }

        func snapshot(_ sequence: UInt64) throws -> TaskSnapshot {
            let snapshot = scheduler.snapshot(of: try task(sequence))
            return try #require(snapshot)
        }

        mutating func submit(_ sequence: UInt64, idempotent: Bool = true) throws {
            try submit(sequence, TaskOptions(idempotent: idempotent), after: [])
        }

        mutating func submit(_ sequence: UInt64, _ options: TaskOptions, after inputs: [UInt64]) throws {
            dependencies[sequence] = inputs
            let session = try session()
            let admission = scheduler.submit(
                session, sequence: sequence, function: FunctionKey(0), requirement: RequirementID(0),
                options: options, dependencies: inputs, now: .origin, into: &actions)
            guard case .admitted = admission else { throw ScenarioError("\(sequence) is \(admission)") }
        }

        mutating func finish(_ sequence: UInt64) throws {
            let task = try snapshot(sequence)
            let worker = try #require(task.worker)
            let report = AttemptReport(
                task: task.task, attempt: task.attempt, worker: worker, status: .value, reason: .none,
                codec: .neutral, ranMicroseconds: 10)
            let verdict = scheduler.finish(report, now: .origin, into: &actions)
            #expect(verdict == .committed)
        }

        mutating func absorb(_ event: Event) { scheduler.absorb(event, now: .origin, into: &actions) }

        /// Lets the scheduler decide, and performs all resulting actions. The store confirms records
        /// immediately.
        mutating func turn() {
            repeat {
                scheduler.decide(now: .origin, into: &actions)
                let batch = actions
                actions.removeAll()
                for action in batch {
                    switch action {
                    case .record(let number, _):
                        var stored = StoredFact(scheduler.fact(number))
                        if case .submitted(let submission) = stored.fact {
                            stored.dependencies = dependencies[submission.task.sequence] ?? []
                        }
                        facts.append(stored)
                        #expect(facts.count == replayed + Int(number), "numbers have no gaps")
                    case .assign(let task, let attempt, _, _, _):
                        assigned[scheduler.id(of: task).sequence] = attempt
                    case .deliver(let task): delivered.append(scheduler.id(of: task).sequence)
                    case .freeSlot(let task, _, _): freed.append(scheduler.id(of: task).sequence)
                    case _: break
                    }
                }
                absorb(.recorded(upTo: UInt64(facts.count - replayed)))
            } while !actions.isEmpty
        }

        /// Replaces the scheduler with one that is restored from the store.
        mutating func crash(awaitsWorkers: Bool = false) {
            scheduler = Scheduler(.durable)
            (actions, assigned, delivered) = ([], [:], [])
            var ignored: [Action] = []
            for fact in facts { scheduler.replay(fact, into: &ignored) }
            replayed = facts.count
            scheduler.absorb(.leadTaken(awaitsWorkers: awaitsWorkers), now: .origin, into: &actions)
            turn()
        }

        /// The worker that has joined last says that it has this attempt.
        mutating func offer(_ sequence: UInt64, attempt: UInt32 = 1, wasKnown: Bool = true) throws -> Bool {
            let worker = scheduler.worker(SessionID(0xe000 + workers))
            let survivor = SurvivingAttempt(
                task: try task(sequence), attempt: attempt, worker: try #require(worker), devices: 0,
                wasKnown: wasKnown)
            return scheduler.adopt(survivor, now: .origin, into: &actions)
        }
    }

    @Test func tasksContinueAfterARestart() throws {
        var world = World()
        world.open()
        world.openWorker(slots: 4)
        try world.submit(1)
        world.turn()
        try world.finish(1)
        try world.submit(2)
        try world.submit(3, idempotent: false)
        try world.submit(4)
        world.turn()
        world.absorb(.cancelRequested(try world.task(4), .evenIfRunning))
        world.turn()
        #expect(world.assigned == [1: 1, 2: 1, 3: 1, 4: 1])
        #expect(world.delivered == [1])

        world.crash()
        let incarnation = world.scheduler.incarnation(of: try world.session())
        #expect(incarnation == 7)
        #expect(try world.snapshot(1).phase == .settled)
        #expect(try world.snapshot(2).phase == .ready)
        #expect(try world.snapshot(3).reason == .notIdempotent)
        #expect(try world.snapshot(4).status == .cancelled)
        #expect(world.delivered.sorted() == [3, 4])

        // The outcome of an ended task is delivered again on request.
        world.absorb(.outcomeWanted(try world.task(1)))
        world.absorb(.outcomeWanted(try world.task(2)))
        world.turn()
        #expect(world.delivered.sorted() == [1, 3, 4])
        world.openWorker(slots: 4)
        world.turn()
        #expect(world.assigned == [2: 1_001])
        try world.finish(2)
        world.turn()
        #expect(world.delivered.sorted() == [1, 2, 3, 4])
        try world.submit(5)

        // After another restart, the outcome still exists.
        world.crash()
        #expect(try world.snapshot(2).status == .value)
        #expect(world.delivered == [])
    }

    @Test func tasksThatAWorkerStillHasAreNotStartedAgain() throws {
        var world = World()
        world.open()
        world.openWorker(slots: 4)
        for sequence: UInt64 in 1...4 { try world.submit(sequence, idempotent: sequence % 2 == 1) }
        world.turn()

        world.crash(awaitsWorkers: true)
        world.openWorker(slots: 4)
        try world.submit(5)
        world.turn()
        #expect(world.assigned == [5: 1], "new tasks do not wait for the workers")
        let adopted = try [world.offer(1), world.offer(2), world.offer(2), world.offer(5)]
        #expect(adopted == [true, true, false, false])
        try world.finish(2)
        world.absorb(.workersReturned)
        world.turn()
        #expect(world.assigned == [5: 1, 3: 1_001])
        #expect(try world.snapshot(2).status == .value)
        #expect(try world.snapshot(4).reason == .notIdempotent)

        // Other workers may still have the attempts 2 to 999.
        let worker = try #require(try world.snapshot(1).worker)
        world.absorb(.attemptReturned(try world.task(1), attempt: 1, by: worker))
        world.turn()
        #expect(world.assigned[1] == 1_001)
    }

    @Test func aWaitThatIsReportedBeforeTheWorkerIsBackLendsTheSlot() throws {
        var world = World()
        world.open()
        world.openWorker(slots: 4)
        for sequence: UInt64 in 1...4 { try world.submit(sequence) }
        world.turn()

        world.crash(awaitsWorkers: true)
        for (sequence, attempt): (UInt64, UInt32) in [(1, 1), (1, 1), (2, 1), (3, 2)] {
            world.absorb(
                .taskBlocked(try world.task(sequence), attempt: attempt, on: nil, canRunInside: false))
        }
        world.absorb(.taskResumed(try world.task(2), attempt: 1))
        world.turn()
        world.openWorker(slots: 4)
        let adopted = try [world.offer(1), world.offer(2), world.offer(3), world.offer(4)]
        #expect(adopted == [true, true, true, true])
        world.turn()
        #expect(world.freed == [1], "2 has continued, and another attempt of 3 has reported")
    }

    @Test func aCallOfAnActorKeepsItsPlaceIfItsWorkerHasMissedALeader() throws {
        var world = World()
        world.open()
        world.openWorker(slots: 4)
        let plain = TaskOptions(idempotent: true)
        var (actor, call) = (plain, plain)
        actor.sharing = .actor(concurrency: 1, restarts: 1, keepsSlot: false)
        call.sharing = .call(TaskID(session: World.client, sequence: 2))
        try world.submit(1)
        try world.submit(2, actor, after: [])
        world.turn()
        try world.finish(1)
        let worker = try #require(try world.snapshot(2).worker)
        world.absorb(.attemptStarted(try world.task(2), attempt: 1, by: worker))
        try world.submit(3, call, after: [1])
        try world.submit(4, call, after: [])
        try world.submit(5, plain, after: [1])
        world.turn()

        world.crash(awaitsWorkers: true)
        world.openWorker(slots: 4)
        var adopted: [Bool] = []
        for sequence: UInt64 in 2...5 { adopted.append(try world.offer(sequence, wasKnown: false)) }
        #expect(adopted == [true, true, true, false])
    }

    @Test func attemptNumbersAreNotReused() throws {
        var world = World()
        world.open()
        try world.submit(1)
        var last: UInt32 = 0
        for _ in 0..<3 {
            world.openWorker(slots: 1)
            world.turn()
            let attempt = try #require(world.assigned[1])
            #expect(attempt > last)
            last = attempt
            world.crash()
        }
    }

    /// A closed session is no longer needed, so nothing of it is restored.
    @Test func aClosedSessionIsNotRestored() throws {
        var world = World()
        world.open()
        try world.submit(1)
        world.turn()
        let session = try world.session()
        var actions: [Action] = []
        world.scheduler.absorb(.sessionClosed(session), now: .origin, into: &actions)
        for case .record(let number, _) in actions {
            world.facts.append(StoredFact(world.scheduler.fact(number)))
        }
        world.crash()
        let (restored, status) = (world.scheduler.session(World.client), world.scheduler.status())
        #expect(restored == nil)
        #expect(status.ready == 0)
    }
}

extension SchedulerSettings {
    /// Those of a scheduler whose store can return what was written to it.
    fileprivate static var durable: SchedulerSettings {
        var settings = SchedulerSettings()
        settings.keepsFacts = true
        return settings
    }
}
