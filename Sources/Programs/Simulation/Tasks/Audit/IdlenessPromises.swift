// Checks that no task waits while a suitable worker is idle. Ready tasks are sent to idle workers, and tasks
// that wait on a busy worker are retracted and moved to idle ones. This is only checked without faults.
// Otherwise it is unclear which workers the scheduler knew about.

import SchedulerCore
import TaskModel

extension Auditor {
    /// An attempt is about to be sent.
    func judgeIdleness(_ assignment: Assignment) {
        let id = assignment.attempt.task
        guard isUndisturbed, !isInternal(id), assignment.predecessor == nil, let task = task(id),
            let ready = readySince(task)
        else { return }
        judge(task, waitingSince: ready, atMost: .milliseconds(10))
    }

    /// A run begins. Until now, its attempt was waiting on the worker.
    func judgeWaitingAhead(_ assignment: Assignment) {
        let id = assignment.attempt.task
        let steals = [.combined, .workStealing].contains(setting.strategy)
        // Steps of a chain stay together, and tasks stay near their values.
        guard isUndisturbed, !isInternal(id), steals, let task = task(id), !task.isFollowed,
            task.dependencies.isEmpty, task.returns < Limits.stealsPerTaskMax, !hasChoice(task)
        else { return }
        judge(task, waitingSince: task.sentAt, atMost: .milliseconds(300) + graceOfForgottenTasks)
    }

    /// How long tasks may still run and occupy their slots after they have ended for the scheduler: because
    /// of their deadline, or because their session was closed.
    var graceOfForgottenTasks: Interval {
        setting.has(.stubborn) ? max(Limits.cancelGrace, TaskSpec.longestGrace).atMost : .zero
    }

    /// Checks that a task which is not idempotent is only sent to a worker with a free slot. If it waited on
    /// a worker that died, it would be unknown whether it had started.
    func judgeHoldingAhead(_ id: TaskID, _ worker: Worker) {
        // It is not visible from outside which steps of a chain count as held.
        guard isUndisturbed, !setting.has(.chains), !setting.has(.graphs) else { return }
        if worker.held(before: world.now) >= worker.offer.slots + worker.freed.count {
            complain("it is not idempotent, and is sent to a worker that has no slot for it", id)
        }
    }

    private func judge(_ task: Task, waitingSince: Instant, atMost most: Interval) {
        // It may be faster to wait for another backend.
        let most = hasChoice(task) ? setting.longestChoice : most
        for worker in joinedWorkers where worker.held == 0 && worker.takesTasks && !worker.isGone {
            // Until a function was measured on an engine, its tasks need not go there.
            if worker.offer.engine > 0, hasChoice(task) { continue }
            let wait = world.now - max(waitingSince, worker.idleSince)
            guard wait > most, worker.offer.serves(task.spec.kind, task.spec.request) else { continue }
            complain(
                "a task waits for \(wait.nanoseconds / 1_000_000) ms while worker \(worker.node) is idle",
                task.id)
        }
    }

    /// Whether the task may run on several backends.
    private func hasChoice(_ task: Task) -> Bool {
        !setting.engines.isEmpty && task.spec.kind == .python && task.spec.request.backend == 0
    }

    /// The latest time at which its next attempt could be sent; nil if that is unknown.
    private func readySince(_ task: Task) -> Instant? {
        // A value may have to be converted first.
        if task.spec.kind == .swift, !task.dependencies.isEmpty { return nil }
        // It may wait for another worker.
        if task.loadErrors > 0 { return nil }
        var ready = task.changedAt
        if let holder = task.holder { ready = max(ready, holder.leftAt) }
        if task.exceptions > 0, task.spec.backoff > 0 {
            ready = max(ready, task.lastException + longestBackoff(task).atMost)
        }
        for sequence in task.dependencies {
            let producer = self.task(TaskID(session: task.id.session, sequence: sequence))
            ready = max(ready, producer?.changedAt ?? world.now)
        }
        return ready
    }
}
