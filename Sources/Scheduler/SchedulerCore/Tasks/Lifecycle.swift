// The lifecycle of a task: its phases, and the transitions between them.
//
// A task is in exactly one phase. `Phase` contains the data that is only valid in that phase, so it cannot
// be read in any other. Requests of the client (cancel, release) are flags and not phases: they influence
// the next transition, but not the current phase.
//
// `Lifecycle.cause` is the table of transitions. The core traps on any other transition, and the diagram in
// docs/internals/task-lifecycle.md is generated from the table.

import TaskModel

/// The phase of a task.
package enum TaskPhase: UInt8, Sendable, BitwiseCopyable, CaseIterable {
    /// The row is unused.
    case vacant
    /// Dependencies, or conversions of their values, have not ended.
    case waiting
    /// A worker has the task, queued after the attempt whose value it still needs.
    case following
    /// The delay before the next attempt is not over. The function raised an exception, or a store was full.
    case delayed
    /// In a queue, waiting for a worker.
    case ready
    /// A worker has been chosen. As the task is not idempotent, its dispatch is being recorded first.
    case recording
    /// A worker has the task, which is running or waits there for an executor.
    case assigned
    /// The task that waits for it runs it itself, in its own process.
    case inside
    /// The outcome is committed and being recorded.
    case ended
    /// The outcome has been recorded and delivered. It is kept for the client or for dependent tasks.
    case settled
}

/// The transitions between the phases.
package enum Lifecycle {
    /// What causes a transition; nil if it is not allowed.
    package static func cause(from: TaskPhase, to: TaskPhase) -> StaticString? {
        switch from {
        case .vacant:
            switch to {
            case .waiting: "submitted"
            case .vacant, .following, .delayed, .ready, .recording, .assigned, .inside, .ended, .settled:
                nil
            }
        case .waiting:
            switch to {
            case .ready: "every dependency has a value"
            case .following: "sent behind the last task that it waits for"
            case .assigned: "its worker returned to a new scheduler"
            case .ended: "cancelled, expired, a dependency failed, or its value was put"
            case .vacant: "session closed"
            case .waiting, .delayed, .recording, .inside, .settled: nil
            }
        case .following:
            switch to {
            case .assigned: "that task has a value"
            case .waiting: "returned unstarted, or its worker is lost"
            case .ended: "cancelled, expired, or that task has no value"
            case .vacant: "session closed"
            case .following, .delayed, .ready, .recording, .inside, .settled: nil
            }
        case .delayed:
            switch to {
            case .ready: "delay over"
            case .ended: "cancelled or expired"
            case .vacant: "session closed"
            case .waiting, .following, .delayed, .recording, .assigned, .inside, .settled: nil
            }
        case .ready:
            switch to {
            case .assigned: "placed on a worker"
            case .recording: "placed on a worker, not idempotent"
            case .inside: "run by the task that waits for it"
            case .ended: "cancelled, expired, or refused because no worker can run it"
            case .waiting: "a large value that it needs is missing, or it waits in line"
            case .delayed: "a store had no room for it"
            case .vacant: "session closed"
            case .following, .ready, .settled: nil
            }
        case .recording, .assigned, .inside, .ended, .settled: causeOnceTaken(from: from, to: to)
        }
    }

    /// The transitions from the phases of a task that has been taken from its queue.
    private static func causeOnceTaken(from: TaskPhase, to: TaskPhase) -> StaticString? {
        switch from {
        case .vacant, .waiting, .following, .delayed, .ready: nil
        case .recording:
            switch to {
            case .assigned: "dispatch recorded"
            case .ready: "worker lost"
            case .ended: "cancelled or expired"
            case .vacant: "session closed"
            case .waiting, .following, .delayed, .recording, .inside, .settled: nil
            }
        case .assigned:
            switch to {
            case .delayed: "retried after a delay"
            case .ready: "returned unstarted, retried, or repeated after a loss"
            case .ended: "outcome committed"
            case .vacant: "session closed"
            case .waiting, .following, .recording, .assigned, .inside, .settled: nil
            }
        case .inside:
            switch to {
            case .delayed: "retried after a delay"
            case .ready: "returned unstarted, or retried"
            case .ended: "outcome committed, cancelled or expired"
            case .vacant: "session closed"
            case .waiting, .following, .recording, .assigned, .inside, .settled: nil
            }
        case .ended:
            switch to {
            case .settled: "outcome recorded and delivered"
            case .vacant: "session closed"
            case .waiting, .following, .delayed, .ready, .recording, .assigned, .inside, .ended: nil
            }
        case .settled:
            switch to {
            case .vacant: "released, and no task needs its value"
            case .waiting, .following, .delayed, .ready, .recording, .assigned, .inside, .ended, .settled:
                nil
            }
        }
    }

    /// The diagram in docs/internals/task-lifecycle.md, in Mermaid.
    package static var diagram: String {
        var lines = ["stateDiagram-v2"]
        for from in TaskPhase.allCases {
            for to in TaskPhase.allCases {
                guard let cause = cause(from: from, to: to) else { continue }
                lines.append("    \(name(from)) --> \(name(to)): \(cause)")
            }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func name(_ phase: TaskPhase) -> String { phase == .vacant ? "[*]" : "\(phase)" }
}

/// A phase with its data.
enum Phase: BitwiseCopyable {
    /// `next` is the next row of the free list.
    case vacant(next: TaskRow)
    /// `missing` is the number of dependencies whose value is not available.
    case waiting(missing: UInt32)
    /// One value is missing.
    case following(Holding)
    case delayed(until: Instant)
    case ready(since: Instant)
    case recording(Holding)
    case assigned(Holding)
    /// The task that runs it.
    case inside(TaskHandle, since: Instant)
    case ended(Ending)
    case settled(Ending)

    var name: TaskPhase {
        switch self {
        case .vacant: .vacant
        case .waiting: .waiting
        case .following: .following
        case .delayed: .delayed
        case .ready: .ready
        case .recording: .recording
        case .assigned: .assigned
        case .inside: .inside
        case .ended: .ended
        case .settled: .settled
        }
    }

    /// Set while an attempt counts as held by a worker.
    var holding: Holding? {
        switch self {
        case .recording(let holding), .assigned(let holding): holding
        case .vacant, .waiting, .following, .delayed, .ready, .inside, .ended, .settled: nil
        }
    }

    /// Set once an outcome is committed.
    var ending: Ending? {
        switch self {
        case .ended(let ending), .settled(let ending): ending
        case .vacant, .waiting, .following, .delayed, .ready, .recording, .assigned, .inside: nil
        }
    }
}

/// An attempt that a worker holds.
struct Holding: BitwiseCopyable {
    var worker: WorkerRow
    /// The attempt's part of the worker's load. It stays the same when the estimate changes.
    var weight: UInt32
    /// The time that its session was charged for it, in microseconds.
    var charged: UInt32
    /// The task that it is known to wait for, or none. It is not forgotten before the wait is over.
    var awaits = TaskRow.none
    var since: Instant
}

/// How a task ended.
struct Ending: BitwiseCopyable {
    var at: Instant
    var status: OutcomeStatus
    var reason: OutcomeReason
    var codec: Codec
    /// The row of the task that converts the value to neutral form, if that was needed.
    var conversion: TaskRow
    /// If there is a value, its row in `HeldValues`; otherwise the row of the dependency that failed.
    private var other: UInt32
    var causeGeneration: UInt32

    /// - Parameters:
    ///   - value: only used if the status is `value`.
    ///   - cause: only used otherwise.
    init(
        at: Instant, status: OutcomeStatus, reason: OutcomeReason, codec: Codec, value: ValueRow,
        cause: TaskRow, causeGeneration: UInt32
    ) {
        self.at = at
        self.status = status
        self.reason = reason
        self.codec = codec
        conversion = .none
        other = status == .value ? value.rawValue : cause.rawValue
        self.causeGeneration = causeGeneration
    }

    /// The row of a large value in `HeldValues`, or none.
    var value: ValueRow { status == .value ? ValueRow(other) : .none }
    /// The row of the dependency that failed, or none.
    var cause: TaskRow { status == .value ? .none : TaskRow(other) }
}
