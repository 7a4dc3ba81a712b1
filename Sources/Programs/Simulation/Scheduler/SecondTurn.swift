// A turn of the scheduler must leave nothing undone. Otherwise that is only done when something else happens,
// which may take long. So the scheduler sometimes gets a second turn at once, in which it must not find a
// free slot for a task.

import SchedulerCore
import SchedulerServer
import TaskModel

extension SchedulerNode {
    func takeSecondTurn(_ now: Instant) {
        // Where a task runs best may depend on what the scheduler has just tried.
        guard turns % 2 == 0, inbox.isEmpty, !store.isSchedulerDying, world.setting.engines.isEmpty,
            loop.core.status().ready > 0, loop.wakeUp > now
        else { return }
        isSecondTurn = true
        loop.turn(at: now)
        isSecondTurn = false
    }

    /// An attempt is sent in a second turn.
    func judgeDelay(_ assignment: Assignment, to session: SessionID) {
        guard assignment.predecessor == nil, let worker = world.auditor.worker(session),
            worker.held + store.dispatchesPending < worker.offer.slots
        else { return }
        world.complain(
            "a task waits for another event, and worker \(worker.node) has a free slot",
            assignment.attempt.task)
    }
}
