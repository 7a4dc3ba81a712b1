// Checks the guarantees on which users rely, without knowing how they are implemented. The auditor observes
// only what clients, workers, executors and the store observe. It is told when a message leaves the
// scheduler, and when one arrives there.
//
// Among its checks:
// - Outcomes: a task has exactly one, which follows from its attempts. It gets exactly the values of its
//   dependencies.
// - Attempts: none starts after the end, cancellation or deadline of its task, before its delay, or twice if
//   it must not.
// - Tasks that have not begun: one that ends as cancelled without `running` has never started. None fails
//   because of its worker while another worker could run it.
// - Durability: acceptances, dispatches and outcomes are sent only once recorded. A new standby gets the
//   state that the store describes, which is checked up to 1 MiB.
// - Resources: no slot, gpu, seat or other resource is used beyond what the worker offers.
// - Executors: a task runs only where its function, labels and initializer are. A stopped one ends within its
//   grace period.
// - Values: a reference stands for the right value, and a worker is sent no more than it has room for.
// - Blame: no task is blamed for the crash of another, and no worker is declared lost while it communicates.
// - Engines: a task runs where it was requested, unless its engine has been away for long. Clients are told
//   the true engine and reason.
// - Refusals: a task that no worker can run is refused after the grace period, and not before.
// - Workers, connections: every action has a reason, and delays double as specified.
// - Progress: once the faults end, stops, acknowledgements and drains have time limits. Without faults, no
//   task waits while an idle worker could run it.
// - Tasks inside tasks: they run once per attempt, and a wait that could never end is refused.
//
// To cover a new task option, add a line to `TaskGenerator.swift`, one to the options in `TaskSpec.swift`,
// and a check to `Promises.swift`.

import TaskModel

final class Auditor {
    enum Cancel: Comparable {
        case none
        /// Only cancels a task that has not started.
        case weak
        case strong
    }

    /// The outcome that a task must have.
    struct Due {
        let status: OutcomeStatus
        let reason: OutcomeReason
        let attempt: UInt32
        /// Whether the deadline may have passed earlier. Only the scheduler knows that exactly.
        var mayHaveExpired = false

        static func cancelled(_ attempt: UInt32) -> Due {
            Due(status: .cancelled, reason: .clientRequest, attempt: attempt)
        }
    }

    struct Task {
        let id: TaskID
        var spec: TaskSpec
        let dependencies: [UInt64]
        var isAdmitted = false
        /// When the task arrived, and when the report of its last exception did, in true time.
        var arrival = Instant.origin
        var lastException = Instant.origin
        /// When its state at the scheduler last changed, and when its attempt was sent, in true time.
        var changedAt = Instant.origin
        var sentAt = Instant.origin
        /// How often workers have returned the task.
        var returns = 0
        /// Whether the last attempt was returned before its start, so that the next may have its number.
        var isNumberUnused = false
        /// Whether an attempt was sent that follows the attempt of this task.
        var isFollowed = false
        var isStored = false
        var isEndStored = false
        var dispatchesStored = 0
        var dispatchesSent = 0
        /// The worker that has the current attempt.
        var holder: Worker?
        var attempt: UInt32 = 0
        /// Whether the current attempt runs inside another task, and which one was the last to do so.
        var isInside = false
        var lastInnerRun: UInt32 = 0
        /// The attempt whose value is passed on to the current one.
        var predecessor: AttemptID?
        var mayHaveStarted = false
        /// Whether its latest attempt has reached a worker.
        var hasArrived = false
        var startReported = false
        var startReportedAt = Instant.origin
        /// Whether the client was told that the task is running.
        var startSeen = false
        var cancel = Cancel.none
        var cancelledAt = Instant.distantFuture
        /// The same, in the auditor's logical time.
        var cancelMoment = Int.max
        var exceptions = 0
        /// How many of the last exceptions were load errors.
        var loadErrors = 0
        var crashes = 0
        var losses = 0
        /// The workers that seem to have died while the task was certainly running on them, and while it may
        /// have been running.
        var deaths: [Worker] = []
        var possibleDeaths: [Worker] = []
        /// The last attempt that the scheduler has blamed for the death of its worker.
        var blamedAttempt: UInt32?
        /// When the scheduler concluded the task, in the auditor's logical time.
        var concludedAt = Int.max
        /// The number of workers that were lost while they had the task, for any reason.
        var departures = 0
        var runs = 0
        var runsNotLoaded = 0
        /// How its latest attempt has ended; nil if it was returned.
        var report: Report?
        /// Whether any scheduler was asked to cancel it even if it runs.
        var mayBeStopped = false
        /// The number of executors that died while they were running the task, or may have been about to
        /// start it.
        var runsVanished = 0
        /// How many of these were running others as well.
        var runsVanishedBesideOthers = 0
        /// How many of these used too much memory.
        var memoryExceeded = 0
        /// The outcome that the task must have, once that is known.
        var due: Due?
        var outcome: Outcome?
        /// Whether the scheduler has found that no worker can run the task.
        var isUnservable = false
        /// The engine that got the latest attempt; 0 for none.
        var engine: UInt8 = 0
        /// The function as its executors know it, whether it had run on this engine before, and whether the
        /// engine already had more attempts than it was given by choice.
        var definition = Definition(session: SessionID(0), number: 0)
        var isMeasured = false
        var isCrowded = false
        /// A task can still be cancelled after its start was reported, if its attempt is returned.
        var wasAskedToCancel = false
        /// Whether the client has asked for the value.
        var isWanted = false
        /// Whether its latest attempt only failed because the scheduler had chosen this engine.
        var isUnfit = false
        /// Whether the client has released the task. It may still receive the outcome, but does not have to.
        var isReleased = false

        var isOpen: Bool { outcome == nil && !isReleased }
        var hasAttempt: Bool { holder != nil || isInside }
    }

    final class Session {
        var tasks: [Task] = []
        /// Whether the client has left the session, for any reason.
        var isOver = false
        /// Whether the scheduler has dropped the session.
        var isDropped = false
        var accepted: UInt64 = 0
    }

    final class Worker {
        unowned let process: WorkerNode
        private(set) var held = 0
        /// How many of all attempts that it was sent converted a value.
        var conversions = 0
        /// How many of these arrived at the same instant as the latest one.
        private var latest = 0
        private var latestAt = Instant.distantFuture
        /// When an attempt last left the worker. This and the next two are in true time.
        private(set) var idleSince: Instant
        var drainedAt = Instant.distantFuture
        var leftAt = Instant.distantFuture
        /// When it first had no executor for an attempt.
        var failingSince = Instant.distantFuture
        /// Attempts that have given up their slot, because they wait for other tasks.
        var freed: Set<AttemptID> = []
        /// The number of tasks that the worker has reported as running.
        var started = 0
        /// Whether it may hold outcomes back, so that a task which counts as running may have ended.
        var gathers = false
        /// Whether the worker seems to have died.
        var hasDied = false
        /// When its process rejoined, which had only been disconnected, in the auditor's logical time.
        var rejoinedAt: Int?
        /// Whether the scheduler assigns tasks to the worker.
        var takesTasks = true
        var isGone = false
        /// Whether the scheduler that assigned its attempts has crashed.
        private(set) var isOrphaned = false

        var node: Int { process.index }
        var offer: WorkerOffer { process.offer }

        init(_ process: WorkerNode, now: Instant) {
            self.process = process
            idleSince = now
        }

        func take(at now: Instant) {
            latest = latestAt == now ? latest + 1 : 1
            latestAt = now
            held += 1
        }

        /// How many attempts it has had since before this instant.
        func held(before now: Instant) -> Int { latestAt == now ? held - latest : held }

        func orphan() { isOrphaned = true }

        func giveBack(at now: Instant) {
            held -= 1
            // `held` may never reach zero, because the conversions of a closed session end without a report.
            idleSince = now
        }
    }

    unowned let world: World
    unowned let workload: TaskWorkload
    let setting: Setting
    var referee: Referee?
    private(set) var sessions: [SessionID: Session] = [:]
    /// The sessions in the order in which they were opened.
    private var order: [SessionID] = []
    private var workers: [SessionID: Worker] = [:]
    private(set) var joinedWorkers: [Worker] = []
    /// What the executors of each node are running.
    var usages: [Usage]
    var presence: Presence
    var lastReport: Report?
    /// Other engines, by number. The others count the attempts of each function, and those that explored.
    var engines = [EngineHistory](repeating: EngineHistory(), count: Engine.count + 1)
    var measured: Set<Measurement> = []
    var placed: [Definition: Int] = [:]
    var explored: [Definition: Set<UInt64>] = [:]
    /// The number of tasks without an outcome, in sessions that their clients have not left.
    private(set) var openTasks = 0
    /// A logical clock, for events whose order matters even at the same instant.
    private(set) var moment = 0

    init(_ workload: TaskWorkload) {
        self.workload = workload
        world = workload.world
        setting = workload.setting
        let nodes = 1 + workload.world.workers.count
        usages = [Usage](repeating: Usage(), count: nodes)
        presence = Presence(nodes: nodes)
    }

    var scheduler: SchedulerNode { world.schedulers[0] }
    /// Whether there were no faults, or everything had ended after the last one.
    var isUndisturbed: Bool { world.options.faults == .none || referee != nil }

    /// Reports what the auditor can only know if it sees all tasks of the cluster. The checks that hold
    /// beside other workloads too call `World.complain`.
    func complain(_ text: String, _ id: TaskID?) { if workload.isAlone { world.complain(text, id) } }

    func client(_ session: SessionID) -> TaskClient? { world.clientSessions[session] as? TaskClient }

    /// Updates the record of a submitted task. Returns nil if there is none.
    func update<Result>(_ id: TaskID, _ body: (inout Task) -> Result) -> Result? {
        guard let session = sessions[id.session] else { return nil }
        let place = Int(truncatingIfNeeded: id.sequence &- 1)
        guard session.tasks.indices.contains(place) else { return nil }
        return body(&session.tasks[place])
    }

    func task(_ id: TaskID) -> Task? { update(id) { $0 } }
    func worker(_ session: SessionID) -> Worker? { workers[session] }
    func isInternal(_ id: TaskID) -> Bool { id.sequence >> 63 == 1 }
    func isDropped(_ session: SessionID) -> Bool { sessions[session]?.isDropped ?? true }
    func runs(of id: TaskID) -> Int { task(id)?.runs ?? 0 }

    /// Whether the scheduler assigns tasks to this session of a worker.
    func takesTasks(_ session: SessionID?) -> Bool { session.flatMap { workers[$0] }?.takesTasks ?? false }

    // MARK: Clients

    func opened(_ session: SessionID) {
        sessions[session] = Session()
        order.append(session)
    }

    func hasCrashedInitializers(_ session: SessionID) -> Bool {
        client(session)?.hasInitializerFailed ?? false
    }

    /// The scheduler has accepted a session. This happens for a second time if the first welcome never
    /// arrived and the scheduler has given up waiting for the client.
    func sessionAccepted(_ session: SessionID) { sessions[session]?.isDropped = false }

    func nextMoment() -> Int {
        moment += 1
        return moment
    }

    func submitted(_ id: TaskID, _ spec: TaskSpec, _ dependencies: [UInt64]) {
        sessions[id.session]?.tasks.append(Task(id: id, spec: spec, dependencies: dependencies))
        openTasks += 1
    }

    /// The client no longer waits for anything in this session.
    func abandoned(_ id: SessionID) {
        guard let session = sessions[id], !session.isOver else { return }
        session.isOver = true
        for task in session.tasks where task.isOpen { openTasks -= 1 }
    }

    func released(_ id: TaskID) {
        guard let task = task(id) else { return }
        if task.isOpen { openTasks -= 1 }
        _ = update(id) { $0.isReleased = true }
    }

    func outcomeSeen(_ outcome: Outcome) {
        let id = outcome.attempt.task
        world.coverage.count(outcome)
        guard let session = sessions[id.session], !session.isOver else { return }
        guard let task = task(id) else {
            return complain("an outcome of a task that was never submitted", id)
        }
        if task.outcome != nil { return world.complain("a task has two outcomes", id) }
        judge(outcome, task, id)
        if outcome.status == .lost, outcome.reason == .limitExceeded { world.coverage.count(.waitRefused) }
        if outcome.attempt.number == task.attempt { checkStartWasSeen(task) }
        if task.isOpen { openTasks -= 1 }
        _ = update(id) { $0.outcome = outcome }
        checkNeverCalled(id)
    }

    // MARK: Workers

    func joined(_ session: SessionID, _ process: WorkerNode) {
        let (node, offer) = (process.index, process.offer)
        let worker = Worker(process, now: world.now)
        moment += 1
        for other in workers.values
        where other.process === process && other.hasDied && other.rejoinedAt == nil {
            other.rejoinedAt = moment
            world.coverage.count(.workerRejoined)
        }
        workers[session] = worker
        joinedWorkers.removeAll { $0.isGone }
        joinedWorkers.append(worker)
        presence.came(node, at: world.now, lastTurn: scheduler.turnBefore)
        engines[Int(offer.engine)].came(world.now)
    }

    /// The scheduler has asked a worker to drain, or was told that the worker is draining.
    func drained(_ session: SessionID) {
        guard let worker = workers[session], worker.takesTasks else { return }
        worker.takesTasks = false
        worker.drainedAt = world.now
        presence.went(worker.node, at: world.now)
        engines[Int(worker.offer.engine)].went(world.now)
    }

    func left(_ session: SessionID, hasDied: Bool, isGoodbye: Bool) {
        drained(session)
        guard let worker = workers[session] else { return }
        if isGoodbye, world.options.faults == .none { checkDeparture(worker) }
        if !isGoodbye { engines[Int(worker.offer.engine)].failed(nil, world.now) }
        worker.isGone = true
        worker.leftAt = world.now
        // If the process is also connected with another session, it is alive.
        worker.hasDied = hasDied && !workers.values.contains { !$0.isGone && $0.process === worker.process }
    }

    /// Checks that a worker which says goodbye had nothing left to do, and did not wait for long.
    private func checkDeparture(_ worker: Worker) {
        let wait = world.now - max(worker.drainedAt, worker.idleSince)
        if wait > .milliseconds(500) + graceOfForgottenTasks {
            complain(
                "worker \(worker.node) stays for \(wait.nanoseconds / 1_000_000) ms with nothing to do", nil)
        }
        for id in order {
            guard let session = sessions[id], !session.isOver, !session.isDropped else { continue }
            for task in session.tasks where task.holder === worker {
                return complain("worker \(worker.node) says goodbye and has an attempt", task.id)
            }
        }
    }

    func concluded(_ id: TaskID) {
        moment += 1
        _ = update(id) { task in
            task.concludedAt = moment
            if task.due == nil, task.holder == nil { referee?.withdrawn(id) }
        }
    }

    // MARK: End of the run

    /// Checks at the end of the run that each task has an outcome, and that outcomes are consistent.
    func conclude() {
        for id in order {
            guard let session = sessions[id], !session.isOver else { continue }
            for place in session.tasks.indices {
                concludeStory(session.tasks[place], TaskID(session: id, sequence: UInt64(place) + 1))
            }
        }
    }

    private func concludeStory(_ task: Task, _ id: TaskID) {
        guard let outcome = task.outcome else {
            if task.isOpen { complain("a task never ended", id) }
            return
        }
        guard outcome.reason == .dependencyFailed else { return }
        checkCause(of: outcome, task, id)
        var causes: [OutcomeStatus] = []
        for sequence in task.dependencies {
            let producer = self.task(TaskID(session: id.session, sequence: sequence))
            // If a dependency was released, its client may not know that it has failed.
            if producer?.outcome?.status != .value { causes.append(producer?.outcome?.status ?? .lost) }
        }
        // The conversion of a pickled value may have failed instead of the task that produced it.
        if causes.isEmpty, !mayLackConversion(task, id.session) {
            complain("a task failed because of its dependencies, and all of them have values", id)
        }
    }

    private func mayLackConversion(_ task: Task, _ session: SessionID) -> Bool {
        guard task.spec.kind == .swift else { return false }
        if world.options.faults != .none || setting.has(.drains) { return true }
        return task.dependencies.contains {
            self.task(TaskID(session: session, sequence: $0))?.spec.isOpaque ?? true
        }
    }

    /// Checks that the task named as the cause is one that this one needed, directly or not, and that it
    /// ended in a way which explains this outcome.
    private func checkCause(of outcome: Outcome, _ task: Task, _ id: TaskID) {
        guard let cause = outcome.cause, !isInternal(cause) else { return }
        if !isNeeded(cause, by: task) {
            complain("a task failed because of \(cause), on which it does not depend", id)
        }
        guard let first = self.task(cause)?.outcome else { return }
        if first.status == .value { complain("a task failed because of \(cause), which has a value", id) }
        if (first.status == .cancelled) != (outcome.status == .cancelled) {
            complain("a task ended as \(outcome.status) because of one that ended as \(first.status)", id)
        }
    }

    private func isNeeded(_ cause: TaskID, by task: Task) -> Bool {
        // Dependencies have lower numbers than what depends on them.
        var open = Set(task.dependencies)
        while let next = open.max(), next >= cause.sequence {
            if next == cause.sequence { return true }
            open.remove(next)
            open.formUnion(self.task(TaskID(session: cause.session, sequence: next))?.dependencies ?? [])
        }
        return false
    }

    /// A task without an outcome, whose history may explain a failure.
    var someOpenTask: TaskID? {
        for id in order {
            guard let session = sessions[id], !session.isOver else { continue }
            for place in session.tasks.indices where session.tasks[place].isOpen {
                return TaskID(session: id, sequence: UInt64(place) + 1)
            }
        }
        return nil
    }

    /// The scheduler has dropped a session, and no longer counts its tasks as running.
    func dropped(_ id: SessionID) {
        guard let session = sessions[id] else { return }
        session.isDropped = true
        for place in session.tasks.indices {
            if let holder = session.tasks[place].holder, !holder.isGone {
                if session.tasks[place].startReported { holder.started -= 1 }
                holder.giveBack(at: world.now)
                session.tasks[place].holder = nil
            }
            session.tasks[place].startReported = false
            session.tasks[place].isInside = false
        }
    }

    // MARK: Acceptance

    func acceptSent(_ id: SessionID, upTo: UInt64) {
        guard let session = sessions[id] else { return }
        while session.accepted < upTo {
            let place = Int(session.accepted)
            session.accepted += 1
            guard session.tasks.indices.contains(place) else {
                return complain("a sequence is accepted that was never submitted", nil)
            }
            checkPromptness(ofAccepting: session.tasks[place])
            if session.tasks[place].isAdmitted, !session.tasks[place].isStored {
                complain(
                    "an acceptance leaves before the task is in the store",
                    TaskID(session: id, sequence: session.accepted))
            }
        }
    }
}
