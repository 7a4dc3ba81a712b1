import SchedulerCore
import TaskModel
import TestSupport
import TestTraits
import Testing

/// An actor that runs one call at a time must not wait for a call that is queued behind the running one.
@Suite(.clockless) struct ActorCycleTests {
    /// A scheduler with one worker, on which one such actor runs.
    private struct World: ~Copyable {
        static let client = SessionID(1)
        var scheduler = Scheduler()
        var retracted: [TaskHandle] = []
        var now = Instant.origin
        let worker: WorkerHandle
        private let session: SessionHandle
        private var actions: [Action] = []
        private var sequence: UInt64 = 0

        init() {
            session = scheduler.openSession(Self.client, tasksMax: 100, incarnation: 1, into: &actions)
            worker = scheduler.openWorker(SessionID(2), slots: 2, provides: [RequirementID(0)])
        }

        mutating func startActor() throws -> TaskHandle {
            var options = TaskOptions()
            options.sharing = .actor(concurrency: 1, restarts: 0, keepsSlot: false)
            let actor = try submit(options)
            start(actor)
            return actor
        }

        mutating func call(isDirect: Bool = false) throws -> TaskHandle {
            var options = TaskOptions()
            options.sharing = .call(TaskID(session: Self.client, sequence: 1))
            options.isDirect = isDirect
            return try submit(options)
        }

        mutating func start(_ task: TaskHandle) { absorb(.attemptStarted(task, attempt: 1, by: worker)) }

        /// Reports a wait that has lasted long enough to be no longer mistaken for an earlier one.
        mutating func wait(_ task: TaskHandle, for awaited: TaskHandle) {
            now = now + Limits.actorCycleGrace
            absorb(.taskBlocked(task, attempt: 1, on: awaited, canRunInside: false))
        }

        mutating func absorb(_ event: Event) {
            scheduler.absorb(event, now: now, into: &actions)
            turn()
        }

        private mutating func submit(_ options: TaskOptions) throws -> TaskHandle {
            sequence += 1
            let admission = scheduler.submit(
                session, sequence: sequence, function: FunctionKey(0), requirement: RequirementID(0),
                options: options, dependencies: [], now: now, into: &actions)
            guard case .admitted(let task) = admission else { throw ScenarioError("it is \(admission)") }
            turn()
            return task
        }

        private mutating func turn() {
            scheduler.decide(now: now, into: &actions)
            while !actions.isEmpty {
                let batch = actions
                actions.removeAll()
                for action in batch {
                    if case .retract(let task, _, _) = action { retracted.append(task) }
                    if case .record(let number, _) = action {
                        scheduler.absorb(.recorded(upTo: number), now: now, into: &actions)
                    }
                }
                scheduler.decide(now: now, into: &actions)
            }
        }
    }

    @Test(arguments: [false, true])
    func aCallBehindADirectCallThatWaitsForItIsRefused(isReportedAsStarted: Bool) throws {
        var world = World()
        _ = try world.startActor()
        let queued = try world.call()
        // The worker does this if the executor is slow to announce the direct call.
        if isReportedAsStarted { world.start(queued) }
        let direct = try world.call(isDirect: true)
        world.absorb(.direct(.handedOver(direct, to: world.worker, hostAttempt: 1)))
        world.start(direct)

        world.wait(direct, for: queued)
        #expect(world.retracted == [queued])
        world.absorb(.attemptReturned(queued, attempt: 1, by: world.worker))
        let phase = world.scheduler.snapshot(of: queued)?.phase
        #expect(phase == .settled)
    }

    @Test func aThreadOfTheActorMayWaitForTheCallThatRuns() throws {
        var world = World()
        let actor = try world.startActor()
        let running = try world.call()
        world.start(running)

        world.wait(actor, for: running)
        #expect(world.retracted == [])
    }

    @Test func aWaitThatLeadsBackToItsOwnCallDoesNotRefuseThatCall() throws {
        var world = World()
        _ = try world.startActor()
        let running = try world.call()
        world.start(running)

        world.wait(running, for: running)
        #expect(world.retracted == [])
    }
}
