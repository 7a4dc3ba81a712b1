// The facts that must survive the scheduler. A new scheduler that is given all facts in order continues
// where they end; see `Restoring.swift`.
//
// A fact identifies tasks and sessions by their ids, which do not change when the scheduler restarts. Three
// parts of a submission are not included, because the server stores them: the arguments, the dependencies,
// and the meaning of the numbers of its function and its requirement.

package import TaskModel

/// A fact that the store keeps.
package enum Fact: Hashable, Sendable, BitwiseCopyable {
    /// - incarnation: distinguishes two sessions with the same id.
    case sessionOpened(SessionID, incarnation: UInt64, tasksMax: UInt32)
    /// The session and all its tasks are gone.
    case sessionClosed(SessionID)
    case submitted(Submission)
    /// An attempt is about to be sent to a worker. For idempotent tasks, only one attempt in
    /// `Limits.attemptsPerEpoch` is recorded, and it is sent without waiting for the store.
    case dispatched(TaskID, attempt: UInt32)
    /// The task will end as cancelled, whatever its current attempt still reports.
    case cancelled(TaskID)
    case ended(End)
    /// The functions of the idempotent ones among these tasks may have been called.
    case mayHaveRun(SessionID, first: UInt64, count: UInt64)
    /// No task up to this one is placed; see `Suspensions.swift`.
    case suspended(SessionID, upTo: UInt64)
    /// The client will not use these outcomes again.
    case released(SessionID, first: UInt64, count: UInt64)
    /// A new scheduler continued from here. Its attempts have higher numbers than all before.
    case restarted

    /// A task was admitted.
    package struct Submission: Hashable, Sendable, BitwiseCopyable {
        package var task: TaskID
        /// The time on the clock of the scheduler that admitted the task. Its deadline counts from here.
        package var at: Instant
        package var function: FunctionKey
        package var requirement: RequirementID
        package var options: TaskOptions

        package init(
            task: TaskID, at: Instant, function: FunctionKey, requirement: RequirementID, options: TaskOptions
        ) {
            self.task = task
            self.at = at
            self.function = function
            self.requirement = requirement
            self.options = options
        }
    }

    /// The task has ended. The server stores the payload of its outcome.
    package struct End: Hashable, Sendable, BitwiseCopyable {
        package var task: TaskID
        package var at: Instant
        package var attempt: UInt32
        package var status: OutcomeStatus
        package var reason: OutcomeReason
        /// The codec of the value, if there is one.
        package var codec: Codec
        package var valueBytes: UInt32

        package init(
            task: TaskID, at: Instant, attempt: UInt32, status: OutcomeStatus, reason: OutcomeReason,
            codec: Codec, valueBytes: UInt32
        ) {
            self.task = task
            self.at = at
            self.attempt = attempt
            self.status = status
            self.reason = reason
            self.codec = codec
            self.valueBytes = valueBytes
        }
    }
}

extension Scheduler {
    /// The fact with this number. It is available until `recorded(upTo:)` confirms it, so read it while
    /// performing `Action.record`; this keeps the action small. Only for schedulers with `keepsFacts`.
    package func fact(_ number: UInt64) -> Fact { log.fact(number) }

    /// Records something that another action waits for. If facts are kept, the caller must also write the
    /// fact.
    mutating func record(_ entry: Action.Entry, attempt: UInt32 = 0, into actions: inout [Action]) {
        actions.append(.record(log.append(entry, attempt: attempt), entry))
    }

    /// Records a fact that no action waits for. It is only recorded if facts are kept.
    mutating func keep(_ fact: Fact, _ entry: Action.Entry, into actions: inout [Action]) {
        guard log.keepsFacts else { return }
        record(entry, into: &actions)
        log.write(fact)
    }
}
