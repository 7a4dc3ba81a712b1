import SchedulerCore
import TaskModel
import WorkerServer

/// The part of a simulation that belongs to one feature: clients that use the feature, the functions of their
/// tasks, and a checker of its guarantees. The initializer of a subclass adds its needs to `world.setting`.
class Workload {
    unowned let world: World

    init(_ world: World) { self.world = world }

    /// Whether no other workload shares the cluster. Some checks have to know every task of the cluster.
    final var isAlone: Bool { world.options.workloads.count == 1 }

    /// What the seed has chosen for this workload.
    var summary: String? { nil }

    // MARK: The phases of a run

    /// The nodes have been made.
    func start() {}
    /// Plans what the clients do while faults are injected.
    func beginWave() {}
    /// A fault is near, or a new leader has begun. Both test more if requests are on their way.
    func addWork() {}
    /// The faults are about to be removed.
    func endWave() {}
    /// Runs the world until everything that was promised has happened.
    func settle() {}
    /// Removes what the cluster would keep beyond the sessions of the clients.
    func finish() {}

    // MARK: Functions

    /// An executor begins with a task of this workload. The workload has to plan the end of the run.
    func begin(_ run: Run) { preconditionFailure("a workload has functions") }

    // MARK: What a checker observes

    func observe(_ step: SchedulerStep, at scheduler: SchedulerNode) throws {}
    func observe(_ step: StoreStep) throws {}
    func observe(_ event: WorkerEvent, at worker: WorkerNode) throws {}
    /// Only the runs of this workload are reported.
    func observe(_ step: RunStep, of run: Run) {}
}

/// Something that happens in a scheduler. `SchedulerObserver` describes the first cases.
enum SchedulerStep {
    case accepted(SessionID)
    case lost(SessionID, Departure)
    case closes(SessionID, Departure)
    case takes(ReceivedRecord, from: SessionID)
    case submitted(TaskID, Admission)
    case refused(TaskID)
    case finished(AttemptID, OutcomeStatus, SchedulerCore.Verdict)
    case adopted(AttemptID, by: SessionID)
    case records(Fact)
    case absorbs(SchedulerCore.Event)
    case performs(SchedulerCore.Action, on: TaskID?)
    /// The scheduler writes a record in the middle of its turn.
    case wrote(ReceivedRecord, to: SessionID)
    /// A record leaves for the first time, after the turn.
    case sends(ReceivedRecord, to: SessionID, epoch: UInt64)
    /// An operator has asked to drain this worker.
    case drains(SessionID)
    case beginsTurn, endsTurn
    /// The process has ended, and the next one has had no turn yet.
    case restarted
}

/// Something that happens in the store of the schedulers' state.
enum StoreStep {
    /// The journal has got a commit, or has made so many commits safe.
    case appended([UInt8])
    case synced(commits: Int)
    /// Redis has granted a lease, has stored an entry, or is about to replace its commits.
    case begins(epoch: UInt64)
    case stored(StoredEntry)
    case replaces(snapshot: [[UInt8]])
}

enum WorkerEvent {
    case step(WorkerStep)
    case wrote(ReceivedRecord)
    /// The worker is about to begin another session.
    case endsSession
    /// An executor has died before it could begin with this attempt.
    case neverBegins(AttemptID)
    case beginsTurn
    /// The process is about to end, after a drain or by a crash.
    case ends(hasDrained: Bool)
}

enum RunStep {
    case stopArrived(timedOut: Bool)
    case ended(OutcomeStatus, OutcomeReason)
    /// The process of the executor has died, or that of its worker has.
    case executorDied(ranOthers: Bool)
    case workerEnded
}
