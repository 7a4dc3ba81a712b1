// The next scheduler takes a task for lost if the store has its dispatch and no worker names it. So a leader
// that stops in order begins no further attempts, and sees those that it has recorded to their workers.

import TaskModel

extension Scheduler {
    /// Places nothing from now on. O(attempts that workers hold).
    /// - Returns: the workers to which an attempt that must not start twice may still be on its way; nil
    ///   while a dispatch waits for the store.
    package mutating func handOver() -> [WorkerHandle]? {
        takeover.handOver()
        var receivers: [WorkerHandle] = []
        for number in workers.rows.indices where workers.rows[number].isOpen {
            var isAwaited = false
            for var task in [workers.rows[number].held.head, workers.rows[number].guests.head] {
                while task != .none {
                    if tasks[task].phase.name == .recording { return nil }
                    if tasks[task].flags.isDisjoint(with: [.idempotent, .started]) { isAwaited = true }
                    task = tasks[task].next
                }
            }
            if isAwaited { receivers.append(workers.handle(WorkerRow(number))) }
        }
        return receivers
    }
}
