// Checks the processes of a worker: how many there are, what waits in them, and what is left of them when
// everybody has gone.

import TaskModel
import WorkerCore
import WorkerServer

extension WorkerNode {
    /// Describes what is left in the tables; nil if they are empty.
    func leftovers() -> String? {
        guard isRunning else { return nil }
        if core.attemptCount > 0 { return "worker \(index) still holds \(core.attemptCount) attempts" }
        for attempt in carried where attempt != nil { return "worker \(index) still keeps a payload" }
        if held.count > 0 { return "worker \(index) still holds \(held.count) values" }
        guard world.isClosing else { return nil }
        if definitions.sessionCount > 0 {
            return "worker \(index) still keeps definitions of \(definitions.sessionCount) sessions"
        }
        for executor in executors { if let left = executor.leftovers { return left } }
        return nil
    }

    /// Checks that a process is needed: for a slot, as a spare, or because another one waits for tasks. The
    /// process of an attempt that has waited is kept for a while.
    func judgeStart(of executor: ExecutorIndex) {
        let kind = core.kind(of: executor)
        // Otherwise a slot may change its process.
        guard let traits = offer.kinds[kind], traits.capacity == 1, offer.amounts[.gpu] == 0,
            !world.setting.has(.owners)
        else { return }
        // The worker ends such a process in its next turn.
        let kept = Limits.surplusExecutorKept + (world.now - turnBefore)
        asideEnds.removeAll { localNow - $0 >= kept }
        let others = executors.filter { $0.kind == kind && $0.place != executor.int && $0.isAlive }
        let waiting = others.count { !$0.aside.isEmpty || $0.hasWaited }
        if others.count >= offer.slots + traits.spares + waiting + asideEnds.count {
            world.complain("worker \(index) starts a process, and has \(others.count) others", nil)
        }
    }

    func noteEndOfWait(in executor: VirtualExecutor) {
        guard executor.hasWaited else { return }
        executor.hasWaited = false
        asideEnds.append(localNow)
    }

    /// An attempt waits for other tasks and has not got an additional slot, because there are enough of
    /// them. If it is running, it has to stop.
    func judgeRefusedWait(of attempt: AttemptID, _ handle: AttemptHandle) {
        guard executors.contains(where: { $0.isRunning(attempt) }),
            world.auditor.usages[index].aside.count >= world.setting.waitingMax
        else { return }
        if carried[Int(handle.index)]?.stopRequestedAt == nil {
            carried[Int(handle.index)]?.stopRequestedAt = world.now
        }
    }

    /// A process has ended. The worker may have believed that an attempt was running in it, and not have
    /// retracted it for that reason.
    func forgetRetractions() {
        for place in carried.indices { carried[place]?.retractedAt = nil }
    }
}

extension VirtualExecutor {
    var isAlive: Bool { phase == .starting || phase == .ready }

    func isRunning(_ attempt: AttemptID) -> Bool { seats.contains { $0?.assignment.attempt == attempt } }

    /// Describes what the process keeps when all clients have left; nil if it keeps nothing.
    fileprivate var leftovers: String? {
        guard phase == .ready, !isHung else { return nil }
        if case .some(.some) = owner { return "a process of worker \(worker.index) outlives its owner" }
        return known.isEmpty ? nil : "a process of worker \(worker.index) still keeps definitions"
    }

    /// Checks that only what needs the value of a waiting attempt has waited behind it.
    func judgeWaitingAside(_ assignment: Assignment, in seat: Int) {
        guard aside.contains(seat), let before = asideRuns[seat] else { return }
        asideRuns[seat]?.attempts.insert(assignment.attempt)
        if let predecessor = assignment.predecessor, before.attempts.contains(predecessor) { return }
        let wait = world.now - max(before.since, pausedUntil)
        if wait > world.setting.socketDelay + .milliseconds(1) {
            world.complain(
                "it waited for \(wait.nanoseconds / 1_000_000) ms behind one that waits for others",
                assignment.attempt.task)
        }
    }
}
