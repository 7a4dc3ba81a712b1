// A client reads the outcome of a task of another session through a task of its own, which is *attached* to
// that original. It needs no worker. It waits as it does for a dependency, so other tasks can depend on it,
// although dependencies never cross sessions. The server knows the original, and copies its outcome.

package import TaskModel

extension Scheduler {
    /// Whether the task is attached, and has not ended.
    package func awaitsOriginal(_ task: TaskHandle) -> Bool {
        isLive(task) && pause(of: task.row) == .forOriginal
    }

    /// Ends an attached task in the way that its original has ended.
    package mutating func finish(
        attached task: TaskHandle, as original: Fact.End, now: Instant, into actions: inout [Action]
    ) {
        precondition(awaitsOriginal(task), "only an attached task gets the outcome of another one")
        end(task.row, TaskEnd(original), now: now, into: &actions)
        announce(now: now, into: &actions)
    }
}
