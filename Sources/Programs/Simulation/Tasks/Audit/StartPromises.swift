// Checks two promises about tasks that have not begun. One that is cancelled unless it has begun, and ends as
// cancelled, is never called. And one for which a worker has no executor fails only if no worker can run it.

import SchedulerCore
import TaskModel

extension Report {
    var lacksExecutor: Bool { status == .lost && reason == .unservable }
    var mayHaveCalled: Bool {
        !lacksExecutor && reason != .functionNotLoadable && reason != .initializerFailed
    }
}

extension Auditor {
    /// Call it when the client gets the outcome, and whenever a run starts.
    func checkNeverCalled(_ id: TaskID) {
        guard let task = task(id), task.outcome?.status == .cancelled, task.outcome?.reason == .clientRequest,
            !task.mayBeStopped
        else { return }
        if task.dispatchesSent > 0 { world.coverage.count(.cancelledAtWorker) }
        if task.runs > task.runsNotLoaded { complain("a task is cancelled before it began, and has run", id) }
    }

    /// The scheduler says that the task may have begun, so a cancellation has come too late.
    func cancellationRefused(_ id: TaskID) {
        _ = update(id) { task in
            if task.cancel == .weak {
                world.coverage.count(.cancelledTooLate)
                task.cancel = .none
                // Its attempt may have come back later in this turn.
                if task.due?.status == .cancelled { task.due = task.report.flatMap { end(after: $0, task) } }
            }
            // An inner run is not counted if its client leaves in the same turn.
            if world.options.faults == .none, task.dispatchesSent == 0, !isDropped(id.session) {
                complain("a task has never left, and counts as begun", id)
            }
        }
    }

    func executorLacked(by attempt: AttemptID, at session: SessionID) {
        guard let worker = worker(session) else { return }
        worker.failingSince = min(worker.failingSince, world.now)
        world.coverage.count(.movedFromFailingWorker)
        returnArrived(attempt, from: session)
    }

    /// The scheduler has judged the report that has just arrived.
    func judged(_ verdict: Verdict) {
        guard let report = lastReport.take(), let task = task(report.attempt.task) else { return }
        let attempt = report.attempt
        if verdict == .dropped, task.due?.reason == .initializerFailed {
            // It goes to another worker.
            _ = update(task.id) { ($0.due, $0.mayHaveStarted) = (nil, false) }
        }
        guard verdict == .committed, report.lacksExecutor, task.engine == 0 else { return }
        for worker in joinedWorkers where worker.takesTasks && worker.offer.engine == 0 {
            guard worker.offer.serves(task.spec.kind, task.spec.request),
                !hasCrashedInitializers(task.id.session),
                worker.failingSince + Limits.failingPatience.atLeast > world.now
            else { continue }
            complain(
                "a task fails without having begun, and worker \(worker.node) may be able to run it", task.id)
        }
        _ = update(task.id) { $0.due = Due(status: .lost, reason: .unservable, attempt: attempt.number) }
    }
}
