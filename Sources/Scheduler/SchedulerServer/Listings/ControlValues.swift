package import SchedulerCore
package import TaskModel
package import Wire

/// The state of the cluster, as `isthmus status` shows it. `counters` are totals since the start of the
/// process; all other numbers are current.
package struct ClusterStatus: Hashable, Sendable, Codable {
    package var name: String
    package var version: String
    /// 0 for a standby.
    package var epoch: Epoch
    package var processID: Int32
    package var uptime: Interval
    /// The addresses to which clients and workers connect.
    package var addresses: [String]
    package var clients: Int
    package var workers: Int
    package var slots: Int
    package var tasks: TaskCounts
    /// The size of the arguments and outcomes that the scheduler holds, in bytes.
    package var payloadBytes: Int
    /// Whether a graceful stop has begun. No new sessions are accepted then.
    package var stopping: Bool
    package var counters: SchedulerCounters
    /// The sum over all workers that accept tasks.
    package var resources: [ResourceUse] = []
    /// The object stores of the workers, and then the scheduler's own.
    package var stores: [StoreStatus] = []
    /// Why the store of the state does not work at present.
    package var stateTrouble: String?
}

/// An object store with the figures that it reported last.
package struct StoreStatus: Hashable, Sendable, Codable {
    /// Those of its worker, or `SessionID.scheduler` and "scheduler".
    package var session: SessionID
    package var name: String
    package var report: StoreReport
}

/// The number of tasks in each state.
package struct TaskCounts: Hashable, Sendable, Codable {
    /// Waiting for dependencies, or for the delay before the next attempt.
    package var waiting = 0
    /// Waiting for a slot.
    package var ready = 0
    /// Assigned to a worker, but not reported as running.
    package var assigned = 0
    /// Reported as running. Workers report attempts that have been running for 5 ms.
    package var running = 0
    /// Ended, but still kept for the client or for dependent tasks.
    package var kept = 0

    package init() {}
}

/// Totals since the start of the process.
package struct SchedulerCounters: Hashable, Sendable, Codable {
    package var submitted: UInt64 = 0
    package var duplicates: UInt64 = 0
    package var assigned: UInt64 = 0
    package var values: UInt64 = 0
    package var exceptions: UInt64 = 0
    package var cancelled: UInt64 = 0
    package var lost: UInt64 = 0
    package var timedOut: UInt64 = 0
    package var refused: UInt64 = 0
    /// Outcomes that were ignored: those of unknown tasks and older attempts, and those from a worker that
    /// no longer had the task.
    package var staleOutcomes: UInt64 = 0
    package var framesReceived: UInt64 = 0
    package var framesSent: UInt64 = 0
    package var malformed: UInt64 = 0
    package var sessionsRefused: UInt64 = 0
    /// Connections whose key is not on the allow-list, or that used a wrong key for this scheduler.
    package var keysRefused: UInt64 = 0
    package var workersLost: UInt64 = 0
    /// Bytes of values that were sent to workers for dependent tasks, and bytes that were not sent because
    /// the worker already had the value.
    package var dependencyBytesSent: UInt64 = 0
    package var dependencyBytesSaved: UInt64 = 0
    /// Stored values whose last copy was lost, and tasks that ran again for a missing value.
    package var valuesLost: UInt64 = 0
    package var recomputed: UInt64 = 0
    /// Bytes that clients have sent or fetched through the chunk port.
    package var clientSealedBytes: UInt64 = 0
    package var turns: UInt64 = 0

    package init() {}
}

/// A resource of one worker, or of all workers. Memory is measured in bytes, everything else in thousandths.
package struct ResourceUse: Hashable, Sendable, Codable {
    package var name: String
    package var offered: UInt64
    package var taken: UInt64

    package init(name: String, offered: UInt64, taken: UInt64) {
        self.name = name
        self.offered = offered
        self.taken = taken
    }
}

/// One worker or client. Every listing of them, for operators or for clients, is converted from this value.
package struct NodeStatus: Hashable, Sendable, Codable {
    package enum Kind: String, Hashable, Sendable, Codable, CaseIterable {
        case worker
        case client
    }

    /// `silent`: nothing was received for longer than two heartbeats, but the lease has not expired.
    /// `draining`: the worker finishes its running tasks and accepts no new ones.
    package enum State: String, Hashable, Sendable, Codable, CaseIterable {
        case connected
        case silent
        case draining
    }

    package var session: SessionID
    package var kind: Kind
    package var state: State
    package var name: String
    package var host: String
    package var processID: UInt64
    /// For example "3.11"; nil for a peer without Python.
    package var python: String?
    package var pythonExecutable: String?
    package var cloudpickle: String?
    /// The names of registered Swift functions.
    package var swiftFunctions: [String] = []
    package var labels = ""
    /// The backend that runs the worker's tasks; empty if the worker runs them itself.
    package var backend = ""
    /// For a driver worker, the name of its engine; otherwise empty.
    package var drives = ""
    package var slots = 0
    /// The attempts that were reported as running, and those that wait at the worker. Only for workers.
    package var running = 0
    package var queued = 0
    /// The attempts that have ended on the worker, with any status.
    package var finished: UInt64 = 0
    /// The resident memory that the worker reported last; 0 before the first report.
    package var residentBytes: UInt64 = 0
    /// The memory limit in the worker's hello; 0 for none.
    package var memoryLimitBytes: UInt64 = 0
    /// The unfinished tasks of the client. Only for clients.
    package var tasks = 0
    package var connectedFor = Interval.zero
    package var silentFor = Interval.zero
    /// The resources of a worker, cpu first.
    package var resources: [ResourceUse] = []
    /// The GPUs of a worker, with the names that the worker gave them.
    package var gpus: [ResourceUse] = []
    /// Nil for a client, and for a worker without an object store.
    package var store: StoreStatus?
    /// Nil for a client, an engine, and a worker that has not reported it.
    package var usage: NodeUsage?
    package var pauses: PauseReasons = []
    /// The running attempts that take no slot: actors, and tasks that wait.
    package var lent = 0
}

/// The state of a task. Ended tasks are known until `Limits.endedTasksKeptMax` others have ended after them.
package enum TaskState: String, Hashable, Sendable, Codable, CaseIterable {
    case waiting
    case ready
    case assigned
    case running
    case ended
}

/// Selects the tasks that `tasks(_:limit:after:)` lists. Nil matches everything.
package struct TaskFilter: Hashable, Sendable, Codable {
    package var states: Set<TaskState>
    package var session: SessionID?
    package var worker: SessionID?

    /// - Parameter states: an empty set matches every state.
    package init(states: Set<TaskState> = [], session: SessionID? = nil, worker: SessionID? = nil) {
        self.states = states
        self.session = session
        self.worker = worker
    }
}

/// One task in a listing.
package struct TaskSummary: Hashable, Sendable, Codable {
    package var id: TaskID
    package var state: TaskState
    /// The option `name`, or the function's import path or registered name; empty if neither is known.
    package var name: String
    package var kind: ExecutorKind
    /// 0 before the first attempt.
    package var attempt: UInt32
    package var worker: SessionID?
    package var workerName: String?
    /// The time since the task was accepted.
    package var age: Interval
    /// How the task ended; nil if it has not ended.
    package var status: OutcomeStatus?
    package var reason: OutcomeReason?
    /// How long the last attempt ran. Only known after the task has ended.
    package var ran: Interval?
}

/// The position where a listing continues. It is opaque: convert it to text, and back with `init?(_:)`.
package struct TaskCursor: Hashable, Sendable, Codable, CustomStringConvertible {
    let position: UInt64

    init(position: UInt64) { self.position = position }

    package init?(_ text: String) {
        guard let position = UInt64(text, radix: 36) else { return nil }
        self.position = position
    }

    package var description: String { String(position, radix: 36) }
}

/// One page of a listing, and the position of the next one; nil if there are no more tasks.
package struct TaskPage: Hashable, Sendable, Codable {
    package var tasks: [TaskSummary]
    package var next: TaskCursor?
}

/// Everything that is known about one task, including a text that says why it is waiting.
package struct TaskExplanation: Hashable, Sendable, Codable {
    package var task: TaskSummary
    /// One sentence that says what the task is doing and why, e.g. "waits for a worker with Python 3.12:
    /// connected workers have 3.11 (2 workers)".
    package var summary: String
    /// Further sentences about its dependencies, its parent and children, and its outcome.
    package var details: [String]
    package var dependencies: [TaskID]
    package var parent: TaskID?
}

/// One part of a task's captured output.
package struct TaskOutputPart: Hashable, Sendable, Codable {
    package var kind: OutcomePart
    package var codec: Codec
    package var bytes: [UInt8]

    package init(kind: OutcomePart, codec: Codec, bytes: [UInt8]) {
        self.kind = kind
        self.codec = codec
        self.bytes = bytes
    }
}

/// The captured output of a task, as far as it is still kept.
package struct TaskOutput: Hashable, Sendable, Codable {
    package var id: TaskID
    package var state: TaskState
    /// In the order of the outcome: standard output, standard error, log, traceback.
    package var parts: [TaskOutputPart]
    /// The streams of all attempts with their positions, for followers.
    package var pieces: [OutputPiece] = []
}

/// An event for operators. Tasks that succeed have no events of their own; they are counted in `progress`.
package struct ClusterEvent: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        case clientOpened(SessionID, name: String)
        case clientClosed(SessionID, lost: Bool)
        case workerJoined(SessionID, name: String, slots: Int)
        case workerDraining(SessionID)
        case workerLeft(SessionID, lost: Bool)
        case sessionRefused(code: String, message: String)
        /// A task ended without a value.
        case taskFailed(TaskID, OutcomeStatus, OutcomeReason, detail: String)
        /// Published at most once a second, and only if something has changed.
        case progress(TaskCounts, SchedulerCounters)
        case alert(AlertEvent)
        case stopping
    }

    /// Increases by one per event, so a gap shows how many events a slow reader has missed.
    package var number: UInt64
    /// The time since the scheduler started.
    package var at: Interval
    package var kind: Kind
}

/// Why the request of an operator failed. `description` says what to do.
package enum ControlError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The task has not arrived yet, was never submitted, or ended so long ago that it is forgotten.
    case unknownTask(TaskID)
    case unknownNode(SessionID)
    case notAWorker(SessionID)
    /// The loop's mailbox is full; try again.
    case busy
    /// The scheduler has stopped.
    case stopped
    case standby
    /// Too many watchers are connected.
    case tooManyWatchers(limit: Int)
    /// A cluster in another process cannot be asked, or lacks what was asked for.
    case failed(String)

    package var description: String {
        switch self {
        case .failed(let why): why
        case .standby: "this scheduler is a standby; ask the leader"
        case .unknownTask(let id):
            "no task \(id): it has not arrived yet or was never submitted, its session is closed, or it "
                + "ended more than \(Limits.endedTasksKeptMax) tasks ago; `isthmus tasks` lists what is known"
        case .unknownNode(let session):
            "no node \(session) is connected; `isthmus nodes` lists those that are"
        case .notAWorker(let session):
            "node \(session) is a client; only workers can be drained"
        case .busy:
            "the scheduler has too many control requests waiting; try again in a moment"
        case .stopped:
            "the scheduler has stopped"
        case .tooManyWatchers(let limit):
            "\(limit) watchers are connected already, which is the limit; end one of them"
        }
    }
}
