// Checks tasks that run inside the task that waits for them. They are on no worker, and their client reports
// their outcomes.

import TaskModel

extension Auditor {
    /// The scheduler asks a client to run this attempt inside a task, which this worker has.
    func innerSent(_ assignment: Assignment, on worker: SessionID) {
        let (id, spec) = (assignment.attempt.task, assignment.spec)
        world.coverage.count(.ranInside)
        if isInternal(id) || spec.kind != .python || spec.deadline > 0 || !spec.isIdempotent
            || spec.request.amounts != Amounts(cpus: 1)
        {
            complain("a task runs inside another one, and needs a process of its own", id)
        }
        // Its client has left in the same turn, so nobody gets the record.
        if isDropped(id.session) { return }
        checkInputs(assignment)
        _ = update(id) { task in
            settleLoss(&task)
            // What arrives in the turn of the decision comes after it.
            let lateCancel = task.cancelledAt == world.now ? task.cancel : .none
            if lateCancel != .none { task.cancel = .none }
            checkDeparture(assignment, task)
            task.isInside = true
            task.isUnfit = false
            // Estimates of native run times need no measurement there.
            task.isMeasured = true
            task.isCrowded = false
            task.engine = self.worker(worker)?.offer.engine ?? 0
            (task.attempt, task.isNumberUnused) = (assignment.attempt.number, false)
            task.predecessor = nil
            task.startReported = false
            task.startSeen = false
            task.mayHaveStarted = true
            task.dispatchesSent += 1
            task.sentAt = world.now
            guard lateCancel == .strong else { return }
            task.cancel = .strong
            task.isInside = false
            task.due = .cancelled(assignment.attempt.number)
        }
    }

    /// Whether the task needs what one that waits for it has, so that the wait could never end.
    func isNeededToStart(_ task: Task) -> Bool {
        guard task.spec.request == setting.keptWhileWaiting,
            let client = client(task.id.session),
            client.isAwaited(task.id.sequence, byTaskWith: task.spec.request)
        else { return false }
        world.coverage.count(.endlessWait)
        return true
    }

    func innerStarted(_ assignment: Assignment) {
        _ = update(assignment.attempt.task) { task in
            task.runs += 1
            if task.lastInnerRun == assignment.attempt.number {
                complain("an attempt runs twice inside other tasks", task.id)
            }
            task.lastInnerRun = assignment.attempt.number
        }
    }

    /// A client reports the end of an attempt. `lost` means that it must run elsewhere.
    func innerReportArrived(_ report: Report) {
        _ = update(report.attempt.task) { task in
            guard task.isInside, task.attempt == report.attempt.number else { return }
            task.isInside = false
            task.changedAt = world.now
            if report.status == .lost {
                task.mayHaveStarted = false
                return
            }
            task.isUnfit = false
            noteException(of: &task, report)
            task.due = end(after: report, task)
        }
    }
}
