// Which exceptions use up a retry, and how long the next attempt waits.

import SchedulerCore
import TaskModel

extension Auditor {
    /// A task that its engine cannot load runs elsewhere without a retry.
    func noteException(of task: inout Task, _ report: Report) {
        let isLoadError = report.reason == .functionNotLoadable
        guard report.status == .exception, report.reason == .none || isLoadError && !task.isUnfit else {
            return
        }
        task.exceptions += 1
        task.loadErrors = isLoadError ? task.loadErrors + 1 : 0
        task.lastException = world.now
    }

    /// The longest delay before the next attempt. It doubles with each attempt, and up to half of it may be
    /// left out (jitter).
    func longestBackoff(_ task: Task) -> Interval {
        if task.spec.backoff == 0, task.loadErrors > 0 {
            return min(Limits.loadBackoff * (1 << Int64(task.loadErrors - 1)), Limits.backoffMax)
        }
        let limit = Int64(task.spec.backoffMax) * 1_000_000
        let longest =
            limit > 0 ? limit : max(Limits.backoffMax.nanoseconds, Int64(task.spec.backoff) * 1_000_000)
        let doubled = Int64(task.spec.backoff) * 1_000_000 << Int64(task.exceptions - 1)
        if limit > 0, doubled > limit { world.coverage.count(.longestDelay) }
        return Interval(nanoseconds: min(doubled, longest))
    }

    func checkBackoff(_ task: Task, _ id: TaskID) {
        if task.loadErrors > 0 { world.coverage.count(.loadedAgain) }
        guard task.spec.backoff > 0 && task.exceptions > 0 || task.loadErrors > 0 else { return }
        let least = Interval(nanoseconds: longestBackoff(task).nanoseconds / 2).atLeast
        if world.now - task.lastException < least { complain("a retry leaves before its delay is over", id) }
    }
}
