// What the parts of the server have in common: the core, the rows that the server keeps for its handles, the
// log of facts and the scheduler's role. None of them calls a part. All other state belongs to one part.
//
// Only debug builds check at run time that accesses to the core, its actions and the rows do not overlap. The
// checks would add a fifth to the instructions of a task. That is safe because one thread uses the tables,
// and neither the core nor a row calls a part. Do not pass them `inout` to anything that does.

import Logging
import ObjectStore
import SchedulerCore
import TaskModel
import Wire

final class Tables: Part {
    let configuration: SchedulerConfiguration
    let logger: Logger
    let peers = PeerTable()
    let tasks = TaskSlab()
    let functions: FunctionTable
    let requirements = RequirementTable()
    let backends = BackendTable()
    let state: StateLog
    let leadership: Leadership
    #if !DEBUG
        @safe @exclusivity(unchecked)
    #endif
    var core: Scheduler
    /// The actions of the core that are pending, in order.
    #if !DEBUG
        @safe @exclusivity(unchecked)
    #endif
    var actions: [Action] = []
    weak var observer: (any SchedulerObserver)?
    /// The credit of new sessions.
    var sessionTasks: Int
    /// Whether any client was ever allowed to call an actor directly.
    var hasDirectOffers = false
    private(set) var now: Instant
    private(set) var turns: UInt64 = 0
    /// Whether the core was told something after it had decided.
    private(set) var hasNews = false

    init(
        _ configuration: SchedulerConfiguration, logger: Logger, state: StateLog, trouble: String?,
        now: Instant
    ) {
        var settings = configuration.core
        settings.keepsFacts = state.isDurable
        settings.lineageBytesMax = min(
            settings.lineageBytesMax, configuration.objects.memoryMax / Limits.lineageShare)
        core = Scheduler(settings)
        sessionTasks = configuration.sessionTasks
        functions = FunctionTable(freedMin: configuration.functionsRemovedMin)
        leadership = Leadership(trouble: trouble)
        self.configuration = configuration
        self.logger = logger
        self.state = state
        self.now = now
    }

    var tables: Tables { self }

    func beginTurn(at time: Instant) { (now, turns) = (time, turns &+ 1) }

    func openSession(_ id: SessionID) -> SessionHandle {
        let incarnation = UInt64(bitPattern: (now + configuration.clockOrigin).nanoseconds)
        return core.openSession(id, tasksMax: UInt32(sessionTasks), incarnation: incarnation, into: &actions)
    }

    func decide() {
        hasNews = false
        core.decide(now: now, into: &actions)
    }

    /// Has another turn follow at once, if the core has already decided in this one.
    func decideAgain() { hasNews = true }
}

/// The part of a folder, or one of its helpers: a class in one file, with one job. It can use only what its
/// initializer takes or makes, so it cannot call a part that is made after it, or the loop.
protocol Part: AnyObject {
    var tables: Tables { get }
}

extension Part {
    var configuration: SchedulerConfiguration { @inline(__always) _read { yield tables.configuration } }
    var logger: Logger { tables.logger }
    var peers: PeerTable { tables.peers }
    var tasks: TaskSlab { tables.tasks }
    var functions: FunctionTable { tables.functions }
    var requirements: RequirementTable { tables.requirements }
    var backends: BackendTable { tables.backends }
    var state: StateLog { tables.state }
    var leadership: Leadership { tables.leadership }
    var observer: (any SchedulerObserver)? { tables.observer }
    var now: Instant { tables.now }

    var core: Scheduler {
        @inline(__always) _read { yield tables.core }
        @inline(__always) _modify { yield &tables.core }
    }

    var actions: [Action] {
        get { tables.actions }
        @inline(__always) _modify { yield &tables.actions }
    }

    func absorb(_ event: Event) {
        observer?.absorbs(event)
        core.absorb(event, now: now, into: &actions)
    }

    func absorbValueEvent(_ event: ValueEvent) {
        tables.decideAgain()
        absorb(.value(event))
    }

    func client(_ id: SessionID) -> ClientPeer? { core.session(id).flatMap { peers.client($0) } }

    func worker(_ id: SessionID) -> WorkerPeer? { core.worker(id).flatMap { peers.worker($0) } }

    /// The name for listings: the option `name`, otherwise the name of the function.
    func displayName(of entry: TaskEntry) -> String {
        guard let client = peers.client(entry.client) else { return functions.name(entry.function) }
        return displayName(entry.options, entry.function, of: client)
    }

    func displayName(_ options: UInt32, _ function: FunctionKey, of client: ClientPeer) -> String {
        let option = client.options.usable(options).name
        return option.isEmpty ? functions.name(function) : option
    }

    /// Whether the task still waits for this attempt.
    func isCurrent(_ task: TaskHandle, _ attempt: UInt32, on worker: WorkerHandle) -> Bool {
        guard let state = core.snapshot(of: task), state.attempt == attempt else { return false }
        return state.phase == .inside || state.worker == worker
    }

    /// The dependencies and the parent of a task. They are read from the submit record, which is kept until
    /// the task ends.
    func family(of handle: TaskHandle) -> (dependencies: [TaskID], parent: TaskID?) {
        if let source = core.conversionSource(of: handle) { return ([core.id(of: source)], nil) }
        guard tasks.holds(handle), let record = tasks[handle].submission else { return ([], nil) }
        let session = tasks[handle].id.session
        return record.withBody { (body, bytes) throws(WireError) in
            let submission = try Submission(decoding: &body, flags: record.flags)
            var reader = ByteReader(bytes, at: submission.dependenciesStart)
            var dependencies: [TaskID] = []
            for _ in 0..<submission.dependencies {
                dependencies.append(TaskID(session: session, sequence: try reader.uint64("dependency")))
            }
            return (dependencies, submission.parent)
        }
    }

    /// An outcome names the last attempt that a worker had. The core may have placed a later one by then.
    func note(attempt: UInt32, of task: TaskHandle, on worker: WorkerPeer) {
        (tasks[task].attempt, tasks[task].worker) = (attempt, worker.handle)
        (tasks[task].choice, tasks[task].estimatedMicroseconds) = core.placement(of: task)
    }

    func replicas(of task: TaskHandle) -> Int {
        peers.client(tasks[task].client)?.options.usable(tasks[task].options).replicas ?? 1
    }

    /// Whether the attempt may be that of a direct call whose submission or answer is still to come.
    func mayBeDirect(_ attempt: AttemptID) -> Bool {
        guard tables.hasDirectOffers, attempt.number == 1, let client = client(attempt.task.session) else {
            return false
        }
        return client.hasDirectOffer && core.mayBeDirect(attempt.task.sequence, of: client.handle)
    }
}
