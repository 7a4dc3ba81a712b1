// What operators and clients are told about backends.

package import TaskModel

/// One backend in a listing.
package struct BackendSnapshot: Equatable, Sendable, BitwiseCopyable {
    package enum State: UInt8, Sendable, BitwiseCopyable {
        case closed = 0
        case halfOpen = 1
        case open = 2
    }

    /// 0 for the cluster's own workers.
    package var backend: UInt8
    /// The workers that accept tasks, and their slots.
    package var workers = 0
    package var slots = 0
    /// The attempts in these slots.
    package var running = 0
    /// The state of its circuit.
    package var state = State.closed
    /// Since when it is away; nil if it is available.
    package var awaySince: Instant?
    /// The attempts that have ended there, and those that it has lost.
    package var ended: UInt64 = 0
    package var failures: UInt64 = 0
    package var overheadMicroseconds: UInt32 = 0

    package init(backend: UInt8) { self.backend = backend }
}

/// How long a task is expected to take in one backend that could run it, in microseconds.
package struct BackendOption: Equatable, Sendable, BitwiseCopyable {
    package var backend: UInt8
    package var waiting: UInt64
    package var overhead: UInt64
    /// Nil if the function was never measured there.
    package var run: UInt64?
    /// Whether it is resting after failures.
    package var isResting: Bool
    /// Whether the function cannot be loaded there.
    package var isUnfit: Bool

    package var total: UInt64 { waiting + overhead + (run ?? 0) }
}

extension Scheduler {
    /// Grows whenever an engine becomes available or unavailable.
    package var backendChanges: UInt64 { backends.changes }

    /// Where and why the latest attempt of the task was placed, and the time in microseconds that it was
    /// expected to take; 0 if that was unknown.
    package func placement(of task: TaskHandle) -> (choice: BackendChoice, estimate: UInt32) {
        guard backends.isInUse, tasks.isCurrent(task), tasks[task.row].attempt > 0 else {
            return (.native, 0)
        }
        let placement = backends.placement(of: task.row)
        return (placement.choice, placement.estimate)
    }

    /// Whether the task runs elsewhere if the backend of its latest attempt refuses it.
    package func canMove(_ task: TaskHandle) -> Bool {
        guard backends.isInUse, isLive(task) else { return false }
        return hasAlternative(task.row, to: backends.placement(of: task.row).choice.backend)
    }

    /// The cluster's own workers, and all engines that have joined. O(workers).
    package func backendSnapshots() -> [BackendSnapshot] {
        var snapshots: [BackendSnapshot] = []
        for index in backends.rows.indices where index == 0 || backends.rows[index].isKnown {
            let row = backends.rows[index]
            var snapshot = BackendSnapshot(backend: UInt8(index))
            snapshot.state = BackendSnapshot.State(rawValue: row.circuit.state.rawValue) ?? .closed
            snapshot.awaySince = row.awaySince == .distantFuture ? nil : row.awaySince
            snapshot.ended = row.ended
            snapshot.failures = row.failures
            snapshot.overheadMicroseconds = row.overhead.microseconds
            for worker in workers.rows where worker.isOpen && Int(worker.backend) == index {
                snapshot.ended += worker.finished
                if worker.isDraining { continue }
                snapshot.workers += 1
                snapshot.slots += Int(worker.slots - worker.lent)
                snapshot.running += Int(min(worker.held.count, worker.slots)) - Int(worker.lent)
            }
            snapshots.append(snapshot)
        }
        return snapshots
    }

    /// The backends that could run the task, with their expected times. Empty if there is no choice.
    package func backendOptions(of task: TaskHandle) -> [BackendOption] {
        guard backends.isInUse, isLive(task) else { return [] }
        let row = tasks[task.row]
        var possible = placement.backends(serving: row.requirement)
        if possible.isEmpty || possible.isSingle { return [] }
        var options: [BackendOption] = []
        while let backend = possible.popFirst() {
            let run = backends.costs.run(row.function, backend)
            let time = time(row.function, backend)
            options.append(
                BackendOption(
                    backend: backend,
                    waiting: candidate(backend, for: row, .ahead).total - time,
                    overhead: time - UInt64(run.microseconds),
                    run: run.results == 0 ? nil : UInt64(run.microseconds),
                    isResting: backend != Backends.native && !backends[backend].isEligible,
                    isUnfit: backends.costs.isUnfit(row.function, backend)))
        }
        return options.sorted { $0.total < $1.total }
    }
}
