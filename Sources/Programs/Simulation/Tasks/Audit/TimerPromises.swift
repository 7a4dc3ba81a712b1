// Checks that the scheduler notices by itself when a time limit is over. While many messages arrive, each of
// them wakes it, so a missing timer is only noticed when little happens.

import TaskModel

extension Auditor {
    /// The longest true time in which the clock of a node can advance by this interval.
    func longest(_ interval: Interval) -> Interval {
        world.faults.everHad(.clockSkew) ? interval.atMost : interval
    }

    /// How late the scheduler may be with something that depends on nobody else.
    var timerSlack: Interval { .milliseconds(isUndisturbed ? 5 : 1_000) }

    /// The scheduler ends a task because of its deadline.
    func deadlineNoticed(_ id: TaskID) {
        guard var task = task(id) else { return }
        settleLoss(&task)
        // A worker that has the attempt is asked to stop it first.
        guard task.holder == nil else { return }
        if task.changedAt < world.now, task.exceptions > 0 { world.coverage.count(.lateBetweenAttempts) }
        guard let calm = world.faultFreeSince else { return }
        let due = task.arrival + longest(.milliseconds(Int64(task.spec.deadline)))
        let late = world.now - max(max(due, task.changedAt), calm)
        if late > timerSlack {
            complain("a deadline is noticed \(late.nanoseconds / 1_000_000) ms late", id)
        }
    }
}
