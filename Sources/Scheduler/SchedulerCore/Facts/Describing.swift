// What a snapshot needs to know about the core. A snapshot replaces the facts of a store by fewer ones, from
// which `replay` builds the same sessions and tasks.

package import TaskModel

/// What the facts about one task amount to.
package struct TaskFacts: Sendable, BitwiseCopyable {
    package var submitted: Instant
    /// When it ended, if it has.
    package var ended: Instant?
    /// The attempt of its last `dispatched`; 0 if it needs none.
    package var dispatched: UInt32
    /// For a task that must not start twice and that no worker has: its last number of an attempt. Else 0.
    package var undispatched: UInt32
    package var isCancelled: Bool
    package var isReleased: Bool
    /// Whether it needs the fact `mayHaveRun`.
    package var mayHaveRun: Bool
}

extension Scheduler {
    /// The tasks of a session that its client has submitted, in their order, from a range of sequence
    /// numbers. O(their number).
    package func tasks(of session: SessionHandle, first: UInt64 = 1, count: UInt64 = .max) -> [TaskHandle] {
        guard sessions.isCurrent(session) else { return [] }
        var (found, sequence) = ([TaskHandle](), first)
        while let candidate = sequences.firstInUse(from: sequence, in: sessions[session.row].directory),
            candidate - first < count, candidate <= sessions[session.row].watermark
        {
            let task = sequences.row(candidate, in: sessions[session.row].directory)
            if task != .none { found.append(tasks.handle(task)) }
            sequence = candidate + 1
        }
        return found
    }

    package func hasTasks(_ session: SessionHandle) -> Bool {
        sessions.isCurrent(session) && sessions[session.row].firstTask != .none
    }

    package func facts(of task: TaskHandle) -> TaskFacts {
        precondition(isLive(task), "only a task that exists has facts")
        let row = tasks[task.row]
        let ended = row.phase.ending?.at
        return TaskFacts(
            submitted: row.submitted, ended: ended, dispatched: ended == nil ? dispatched(task) : 0,
            undispatched: ended == nil ? undispatched(task) : 0,
            isCancelled: ended == nil && row.flags.contains(.cancelled),
            isReleased: row.flags.contains(.released),
            mayHaveRun: ended == nil && row.mayHaveRun && row.flags.contains(.idempotent))
    }

    private func undispatched(_ task: TaskHandle) -> UInt32 {
        guard !tasks[task.row].flags.contains(.idempotent), dispatched(task) == 0 else { return 0 }
        return takeover.attemptsBeforeAdoption[task] ?? tasks[task.row].attempt
    }

    private func dispatched(_ task: TaskHandle) -> UInt32 {
        let row = tasks[task.row]
        let attempt = takeover.attemptsBeforeAdoption[task] ?? row.attempt
        if row.flags.contains(.idempotent) { return attempt - attempt % Limits.attemptsPerEpoch }
        switch row.phase {
        case .recording, .assigned, .inside: return attempt
        case .waiting: return pause(of: task.row) == .forWorker || row.flags.contains(.started) ? attempt : 0
        case .vacant, .following, .delayed, .ready, .ended, .settled: return 0
        }
    }
}
