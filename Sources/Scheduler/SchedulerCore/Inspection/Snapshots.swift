// Copies of the core's state for listings and tests. The server converts them to text.

package import TaskModel

/// One task in a listing.
package struct TaskSnapshot: Equatable, Sendable, BitwiseCopyable {
    package var task: TaskHandle
    package var id: TaskID
    package var function: FunctionKey
    package var requirement: RequirementID
    package var phase: TaskPhase
    /// Whether the worker reported that it started.
    package var started: Bool
    /// Whether a client or operator asked to cancel it.
    package var cancelled: Bool
    /// The number of the current or latest attempt; 0 before the first.
    package var attempt: UInt32
    package var worker: WorkerHandle?
    package var submitted: Instant
    /// When the task was assigned or ended; before that, when it was submitted.
    package var since: Instant
    /// Only valid in the phases `ended` and `settled`.
    package var status: OutcomeStatus
    package var reason: OutcomeReason
    package var isConversion: Bool
}

/// An ended task, as the history keeps it after its row is gone.
package struct EndedTask: Equatable, Sendable, BitwiseCopyable {
    package var id: TaskID
    package var function: FunctionKey
    package var status: OutcomeStatus
    package var reason: OutcomeReason
    package var attempt: UInt32
    /// The session of the last attempt's worker; 0 for none.
    package var worker: SessionID
    package var submitted: Instant
    package var ended: Instant
    package var ranMicroseconds: UInt32
}

/// One worker in a listing.
package struct WorkerSnapshot: Equatable, Sendable, BitwiseCopyable {
    package var worker: WorkerHandle
    package var id: SessionID
    package var slots: UInt32
    /// The attempts that it holds, including running ones.
    package var held: UInt32
    /// How many of these were reported as running.
    package var started: UInt32
    /// How many of these have given their slot back: actors, and tasks that wait. `slots` includes them.
    package var lent: UInt32
    package var draining: Bool
    /// The attempts that ended there, with any status.
    package var finished: UInt64
}

/// One client session in a listing.
package struct SessionSnapshot: Equatable, Sendable, BitwiseCopyable {
    package var session: SessionHandle
    package var id: SessionID
    package var unfinished: UInt32
    package var tasksMax: UInt32
    /// All tasks up to this sequence number have been submitted.
    package var watermark: UInt64
    /// All tasks up to this sequence number are in the store.
    package var accepted: UInt64
}

/// The state of the whole scheduler in numbers.
package struct StatusSnapshot: Equatable, Sendable, BitwiseCopyable {
    package var sessions = 0
    package var workers = 0
    /// The slots of all workers that are not draining.
    package var slots = 0
    package var waiting = 0
    package var delayed = 0
    package var ready = 0
    /// Tasks in the phases `following`, `recording` and `assigned`.
    package var held = 0
    /// Tasks in the phases `ended` and `settled`.
    package var kept = 0
    package var counters = Counters()
}

/// Totals since the start of the scheduler.
package struct Counters: Equatable, Sendable, BitwiseCopyable {
    package var submitted: UInt64 = 0
    package var duplicates: UInt64 = 0
    package var refused: UInt64 = 0
    package var succeeded: UInt64 = 0
    package var exceptions: UInt64 = 0
    package var cancelled: UInt64 = 0
    package var lost: UInt64 = 0
    package var timedOut: UInt64 = 0
    package var assigned: UInt64 = 0
    /// Attempts among these that were sent as followers in a chain.
    package var followed: UInt64 = 0
    /// Attempts that were repeated after an exception.
    package var retried: UInt64 = 0
    /// Attempts among these that had to wait for a delay.
    package var delayed: UInt64 = 0
    /// Tasks whose deadline passed before they had ended.
    package var expired: UInt64 = 0
    /// Attempts that were repeated after the loss of an executor or worker.
    package var repeated: UInt64 = 0
    /// Placements of tasks that had waited too long for their turn.
    package var aged: UInt64 = 0
    package var returned: UInt64 = 0
    package var retracted: UInt64 = 0
    /// Ignored events about invalid handles and older attempts.
    package var stale: UInt64 = 0
    package var conversions: UInt64 = 0
    /// Tasks that ran again because their stored value was missing.
    package var recomputed: UInt64 = 0
    /// Tasks that ran elsewhere because the engine that they had asked for was away.
    package var fellBack: UInt64 = 0

    package init() {}
}

/// What a ready task is waiting for.
package struct SlotWait: Equatable, Sendable, BitwiseCopyable {
    /// The workers that could run it, their slots, and the attempts that they hold, including running ones.
    package var workers: UInt32
    package var slots: UInt32
    package var held: UInt32
    /// The maximum number of tasks before it in the queue of its session.
    package var ahead: UInt32
    /// The number of ready tasks with a higher priority.
    package var moreUrgent: UInt32
    /// The number of sessions that share these workers, including its own.
    package var sessions: UInt32
}

/// Why a task is in its current state; see `Scheduler.explain`.
package enum Explanation: Equatable, Sendable, BitwiseCopyable {
    /// `missing` dependencies have not ended. `first` is one of them, or a conversion.
    case waitsForDependencies(missing: UInt32, first: TaskHandle)
    /// The stored value of this task is missing, and is being computed again.
    case waitsForLostValue(TaskHandle)
    /// The store of this worker had no room for its values or its result. It is tried again after a delay.
    case waitsForRoom(WorkerHandle)
    /// See `Gates.swift`.
    case waitsAtGate
    /// It is suspended.
    case waitsForClient
    /// Its client is still sending its arguments, or the value that it puts.
    case waitsForUpload
    /// It is from a previous scheduler, and a worker that has not returned yet may have it.
    case waitsForItsWorker
    /// It is attached to a task of a batch, which has not ended.
    case waitsForOriginal
    /// It is a call of this actor, which has not started or is busy.
    case waitsForActor(TaskHandle?)
    /// The executors that run such tasks side by side are full.
    case waitsForSeat(executors: UInt32, concurrency: UInt32)
    /// The function raised an exception. This attempt starts after a delay.
    case waitsForRetry(attempt: UInt32, until: Instant)
    /// No worker that accepts tasks meets the requirement. `workers` are connected, of which `draining`
    /// accept no more tasks. The task is refused at the given time unless a suitable worker joins.
    case noWorkerProvides(RequirementID, workers: UInt32, draining: UInt32, refusedAt: Instant?)
    /// No connected worker meets the requirement, but an expected one will.
    case waitsForExpectedWorker(RequirementID)
    /// The engine that the task asks for is away. At the given time, the task runs elsewhere, or is refused
    /// if it may not.
    case waitsForBackend(RequirementID, since: Instant, until: Instant, mayFallBack: Bool)
    /// `paused` of the `workers` that meet the requirement are paused, such as this one. The others are full.
    case waitsForPausedWorker(WorkerHandle, paused: UInt32, workers: UInt32)
    /// Some workers meet the requirement, but all of them are full.
    case waitsForSlot(RequirementID, SlotWait)
    /// Some workers have the requested resources, but other tasks are using them. One worker may be reserved
    /// for this requirement.
    case waitsForResources(RequirementID, workers: UInt32, keptFree: WorkerHandle?)
    /// The task is not idempotent, so its dispatch to this worker is being recorded first.
    case recordsDispatch(WorkerHandle)
    /// The worker has the attempt, but has not reported that it started.
    case held(by: WorkerHandle, attempt: UInt32, since: Instant)
    case running(on: WorkerHandle, attempt: UInt32, since: Instant)
    /// It is running, but waits for tasks that it submitted: for `awaited`, if that is known. `isLent` means
    /// that others use its slot.
    case blocked(
        on: WorkerHandle, attempt: UInt32, since: Instant, awaited: TaskHandle?, isLent: Bool)
    /// The task that waits for it runs it itself.
    case inside(TaskHandle, attempt: UInt32, since: Instant)
    /// The worker was asked to stop it.
    case stopping(on: WorkerHandle, attempt: UInt32, since: Instant)
    /// The worker was asked to stop it, because its deadline has passed.
    case expiring(on: WorkerHandle, attempt: UInt32, since: Instant)
    /// - cause: a dependency that failed, if it is still known.
    case ended(OutcomeStatus, OutcomeReason, cause: TaskHandle?)
}
