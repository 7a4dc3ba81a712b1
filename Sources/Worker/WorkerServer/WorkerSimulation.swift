import Logging
package import ObjectCore
package import ObjectStore
import Posix
package import SessionTransport
package import TaskModel
package import Wire
package import WorkerCore
package import ZeroMQ

/// Replaces the machine of a `WorkerLoop` in the simulator: its network, processes, disk and randomness.
package protocol WorkerSimulation: ConnectorSimulation {
    var shape: WorkerShape { get }
    var localStore: LocalStore { get }

    func randomNumber() -> UInt64
    func newSession() -> SessionID
    /// The fields of the hello. They differ from the worker's own if it stands for an engine.
    func hello(from fields: [Field]) -> [Field]
    func owner(of session: SessionID) -> ExecutorOwner?
    func startExecutor(_ index: ExecutorIndex, _ kind: ExecutorKind) -> any ExecutorChild
    func notes(_ step: WorkerStep)
}

/// Something that happens in the turn of a worker, for the checks of the simulator.
package enum WorkerStep {
    case welcomed(Welcome)
    /// This record of the scheduler is processed next.
    case takes(Record, ReceivedFrame)
    /// The sender is an executor, or nil for the scheduler.
    case cannotRead(WireError, from: ExecutorIndex?)
    case admitted(AssignedAttempt, AttemptHandle)
    case releases(AttemptHandle, AttemptPayload)
    case absorbed(Event)
    case performs(Action)
    case storeBeginsTurn, storeEndsTurn, storeOutputsTaken
    case claimFailed(AttemptID, ClaimFailure)
}

extension WorkerLoop {
    /// A worker without a thread or a log. The caller runs its turns.
    package convenience init(
        _ configuration: WorkerConfiguration, simulation: any WorkerSimulation, context: Context, now: Instant
    ) throws(WorkerError) {
        try self.init(
            configuration: configuration, context: context,
            logger: Logger(label: "", factory: { _ in SwiftLogNoOpLogHandler() }), mailbox: nil,
            simulation: simulation, joined: {})
        self.now = now
        absorb(.workerStarted)
    }

    /// Runs one turn without sleeping, and returns when the next one is due.
    package func turn(at now: Instant, drains: Bool) -> Instant {
        self.now = now
        for process in executors.living {
            if process.interest.contains(.readable) {
                executors.read(process, poller, now: now) { absorbRecords(of: process) }
            }
            absorbEnd(of: process)
        }
        if drains { drain() }
        completeTurn()
        return wakeUp()
    }

    package var isServing: Bool { if case .serving = stage { true } else { false } }
    package var hasEnded: Bool { if case .ended = stage { true } else { false } }
    package var hasUnsentRequests: Bool { executors.living.contains { !$0.output.isEmpty } }
    /// The number of sessions whose definitions the worker keeps.
    package var sessionCount: Int { definitions.sessionCount }
}
