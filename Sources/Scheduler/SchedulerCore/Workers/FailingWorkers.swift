// A worker that has no executor for a task is unfit for it (`UnfitWorkers.swift`), and for all others that
// need the same kind of executor. So these need not find that out one by one: the worker is paused for them,
// for twice as long after each further failure. It still gets tasks of other kinds.
//
// The usual causes pass, such as a lack of memory. So even the last worker is tried for a while.

package import TaskModel

extension Limits {
    /// The pauses are those between two starts of an executor, so a try seldom finds nothing new.
    static let failingPauseMin = executorRestartDelayMin
    static let failingPauseMax = executorRestartDelayMax
    /// How long all workers of a task fail before it does: as long as it would wait for a missing one.
    package static let failingPatience = unservableGrace
}

/// A worker whose last attempts of one base requirement have found no executor.
struct FailingWorker: BitwiseCopyable {
    let worker: WorkerHandle
    let base: RequirementID
    let since: Instant
    var latest: Instant
    var pause = Limits.failingPauseMin
    /// Nil between two pauses.
    var pausedUntil: Instant?

    var isGivenUp: Bool { latest - since >= Limits.failingPatience }
}

extension AttemptReport {
    package var lacksExecutor: Bool { status == .lost && reason == .unservable }
}

extension Scheduler {
    /// Pauses the worker of an attempt that has found no executor. Returns whether the task gets another try.
    @inline(never) mutating func noteFailingWorker(of report: AttemptReport, now: Instant) -> Bool {
        let (row, id) = (tasks[report.task.row], taskID(report.task.row))
        guard workers[report.worker.row].backend == Backends.native, !row.isGuest else { return false }
        let base = demands.base(row.requirement)
        var entry = FailingWorker(worker: report.worker, base: base, since: now, latest: now)
        if let place = failing.firstIndex(where: { $0.worker == report.worker && $0.base == base }) {
            entry = failing.remove(at: place)
            // The attempts that it had at the beginning of a pause count as one failure.
            if entry.pausedUntil == nil { entry.pause = min(entry.pause * 2, Limits.failingPauseMax) }
        }
        (entry.latest, entry.pausedUntil) = (now, entry.pausedUntil ?? now + entry.pause)
        failing.append(entry)

        // The task may be the cause after all, for example by the size of its arguments. Then others succeed.
        var failures = loadFailures[id] ?? LoadFailures()
        let since = failures.withoutExecutor[workers[report.worker.row].id] ?? now
        failures.withoutExecutor[workers[report.worker.row].id] = since
        if now - since >= Limits.failingPatience { failures.givenUp.insert(workers[report.worker.row].id) }
        loadFailures[id] = failures
        let unfit = failures.givenUp.union(
            failingWorkers(row.requirement).filter(\.isGivenUp).map { self.id(of: $0.worker) })
        // A worker may report a start that has failed before the task came, and before somebody repaired it.
        let isNew = now - row.submitted < Limits.failingPatience
        if isNew || unfit.isEmpty || !ownWorkers(serving: row.requirement).isSubset(of: unfit) { return true }
        // The tasks behind this one need not wait for a pause each.
        failing[failing.count - 1].pausedUntil = nil
        return false
    }

    /// The worker that leaves may only be restarting, so the tasks that have waited for it get their full
    /// time.
    @inline(never) mutating func renewPatience(after leaving: WorkerHandle) {
        let lacked = failing.filter { $0.worker == leaving }.map(\.base)
        let served = placement.requirements(of: leaving.row).filter { !lacked.contains($0) }
        guard failing.contains(where: { served.contains($0.base) }) else { return }
        failing.removeAll { served.contains($0.base) }
        loadFailures = loadFailures.mapValues { failures in
            var renewed = failures
            (renewed.withoutExecutor, renewed.givenUp) = ([:], [])
            return renewed
        }
    }

    /// An executor has ended an attempt. During a pause, that may be the last one that the worker had.
    @inline(never) mutating func noteWorkingExecutor(of report: AttemptReport) {
        guard report.status == .value || report.status == .exception else { return }
        let base = demands.base(tasks[report.task.row].requirement)
        failing.removeAll {
            $0.worker == report.worker && $0.base == base && ($0.pausedUntil == nil || $0.isGivenUp)
        }
    }

    @inline(never) mutating func endPausesOfFailingWorkers(now: Instant) {
        // Without tasks, nothing shows that a worker has recovered.
        failing = failing.filter {
            workers.isCurrent($0.worker) && now - $0.latest < Limits.failingPauseMax * 2
        }
        for place in failing.indices where failing[place].pausedUntil ?? now <= now {
            failing[place].pausedUntil = nil
        }
    }

    var failingWakeUp: Instant { failing.reduce(.distantFuture) { min($0, $1.pausedUntil ?? $0) } }

    func isPausedAsFailing(_ worker: WorkerHandle) -> Bool {
        failing.contains { $0.worker == worker && $0.pausedUntil != nil }
    }

    /// The workers that get no such task now.
    @inline(never) func workersPaused(for requirement: RequirementID) -> [WorkerRow] {
        failingWorkers(requirement).filter { $0.pausedUntil != nil }.map(\.worker.row)
    }

    private func failingWorkers(_ requirement: RequirementID) -> [FailingWorker] {
        failing.filter {
            $0.base == demands.base(requirement) && workers.isCurrent($0.worker)
                && !workers[$0.worker.row].isDraining
                && placement.canRun(requirement, ofGroup: placement.members[Int($0.worker.row)].group)
        }
    }

    /// Whether all free slots of the group are those of workers that get no such task.
    @inline(never) func isOnlyFreeAsFailing(_ group: GroupRow, for requirement: RequirementID) -> Bool {
        var free: UInt32 = 0
        for worker in workersPaused(for: requirement) where placement.members[Int(worker)].group == group {
            free += workers[worker].slots - min(workers[worker].slots, workers[worker].held.count)
        }
        return free >= placement.freeSlots(ofGroup: group)
    }
}
