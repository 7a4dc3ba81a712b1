// Checks the processes of a worker: how many there are, and what waits or runs together in them.

import TaskModel
import Wire
import WorkerCore

/// The seats of an executor whose attempt has given up its slot, because it waits for other tasks. Attempts
/// that follow it there run in the same additional slot.
struct AdditionalSlots {
    /// Since when these seats wait, and what has run there, including the attempt that waits.
    var seats: [Int: (since: Instant, attempts: Set<AttemptID>)] = [:]
    /// Whether an additional slot has ended, and the worker does not know it yet.
    var hasEnded = false
    /// The attempts that the executor has given back. They may run elsewhere now.
    var returned: Set<AttemptID> = []
}

extension VirtualExecutor {
    /// The attempt has ended or is returned. With the last one, the seat's additional slot ends.
    func answered(_ attempt: AttemptID) {
        unanswered.remove(attempt)
        guard let seat = written[attempt]?.seat, additionalSlots.seats[seat] != nil, isIdle(seat) else {
            return
        }
        (additionalSlots.seats[seat], additionalSlots.hasEnded) = (nil, true)
    }

    fileprivate func isIdle(_ seat: Int) -> Bool { !unanswered.contains { written[$0]?.seat == seat } }
}

extension WorkerAudit {
    /// Checks that a process is needed: for a slot, as a spare, or because another one waits for tasks. The
    /// process of an attempt that has waited is kept for a while.
    func judgeStart(of executor: ExecutorIndex, _ kind: ExecutorKind) {
        // Otherwise a slot may change its process.
        guard let traits = worker.offer.kinds[kind], traits.capacity == 1, worker.offer.amounts[.gpu] == 0,
            !world.setting.hasOwners
        else { return }
        // The worker ends such a process in its next turn.
        let (kept, now) = (Limits.surplusExecutorKept + (world.now - worker.turnBefore), worker.localNow)
        asideEnds.removeAll { now - $0 >= kept }
        let others = worker.executors.filter {
            $0.kind == kind && $0.index != executor && $0.phase != .dead && !$0.isRetired
        }
        let waiting = others.count { !$0.additionalSlots.seats.isEmpty || $0.additionalSlots.hasEnded }
        if others.count >= worker.offer.slots + traits.spares + waiting + asideEnds.count {
            complain("starts a process, and has \(others.count) others", nil)
        }
    }

    /// The seat of this attempt belongs to an additional slot from now on. The attempt may have ended, and
    /// the next one begun, before the worker knew that it waits.
    func stepAside(_ attempt: AttemptID) {
        for executor in worker.executors where !executor.additionalSlots.returned.contains(attempt) {
            guard let seat = executor.written[attempt]?.seat, executor.additionalSlots.seats[seat] == nil
            else { continue }
            guard !executor.isIdle(seat) else {
                // The answer is still on its way, so for the worker the wait only begins.
                executor.additionalSlots.hasEnded = true
                continue
            }
            let run = executor.runs.first { $0.seat == seat }
            executor.additionalSlots.seats[seat] = (world.now, [attempt, run?.id ?? attempt])
            if let assignment = run.flatMap(workload.assignment) {
                auditor.steppedAside(assignment, on: worker.index)
            }
        }
    }

    /// Checks that only what needs the value of a waiting attempt has waited behind it.
    func judgeWaitingAside(_ run: Run, in executor: VirtualExecutor) {
        guard let before = executor.additionalSlots.seats[run.seat] else { return }
        executor.additionalSlots.seats[run.seat]?.attempts.insert(run.id)
        if let predecessor = run.attempt.head.predecessor, before.attempts.contains(predecessor.attempt) {
            return
        }
        let wait = world.now - max(before.since, executor.pausedUntil)
        world.expect(
            wait <= world.setting.socketDelay + .milliseconds(1),
            "it waited for \(wait.inMilliseconds) ms behind one that waits for others", run.id.task)
    }

    /// Checks with whom a task shares its process.
    func judgeCompany(of run: Run, in executor: VirtualExecutor) {
        let isSuspect = executor.runs.contains { suspects.contains($0.id.task) }
        guard executor.runs.count > 1 else {
            if isSuspect { world.coverage.count(.suspectAlone) }
            return
        }
        world.coverage.count(.seatsShared)
        world.expect(!isSuspect, "a task that may have ended a process runs beside others", run.id.task)
    }
}
