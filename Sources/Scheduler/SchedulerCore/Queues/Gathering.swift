// Waking a client costs more than anything else that is done for a task of some milliseconds. So while a
// backlog is deep, the starts and values of its tasks may wait a little, to share a frame.

package import TaskModel

extension Limits {
    /// No report waits here for more than this part of the time since its task was submitted.
    static let gatheringShare: Int64 = 8
    /// With fewer ready tasks, their client may have to submit more soon, or waits for the last ones.
    static let gatheringBacklogMin: UInt32 = 4
    /// The outcomes of shorter tasks share frames anyway.
    static let gatheringRunTimeMin = Interval.microseconds(200)
}

extension Scheduler {
    /// Until when the client need not hear that this task has started, or has a value; nil if it has to now.
    package func reportDue(of task: TaskHandle, now: Instant) -> Instant? {
        guard tasks.isCurrent(task) else { return nil }
        let (function, lane) = (tasks[task.row].function, tasks[task.row].lane)
        let run = estimates.expected(function)
        guard run >= Limits.gatheringRunTimeMin, run < Limits.gatheringMax, estimates.isKnown(function),
            lane != .none, queues.lanes[lane].count >= Limits.gatheringBacklogMin
        else { return nil }
        let row = tasks[task.row]
        // A client takes a task for cancelled unless it has heard of its start. That matters most for one
        // with effects. A nested client keeps a process while it waits.
        guard row.flags.contains(.idempotent), row.flags.isDisjoint(with: .unwanted),
            queues.lanes[lane].session == row.session, !sessions[row.session].isNested
        else { return nil }
        let share = Interval(nanoseconds: (now - row.submitted).nanoseconds / Limits.gatheringShare)
        return now + min(share, Limits.gatheringMax)
    }

    /// Decides whether the worker too may gather the reports of this attempt. It cannot tell the age of a
    /// task, nor whether others depend on it.
    package mutating func letWorkerGather(_ task: TaskHandle, now: Instant) -> Bool {
        guard mayGather(task, now: now), let holding = tasks[task.row].phase.holding else { return false }
        workers[holding.worker].gathers = true
        return true
    }

    private func mayGather(_ task: TaskHandle, now: Instant) -> Bool {
        guard let due = reportDue(of: task, now: now) else { return false }
        // A suspect whose outcome waits would be blamed again if that worker died too.
        return (due - now) * 2 >= Limits.gatheringMax && tasks[task.row].consumers == .none
            && !tasks[task.row].losses.isSuspect
    }

    /// A worker can only gather as many outcomes as it has attempts in reserve. So it gets twice as many,
    /// unless other tasks are ready, which would wait behind them.
    func isSentFurtherAhead(_ task: TaskRow, to worker: WorkerRow, now: Instant) -> Bool {
        workers[worker].backend == Backends.native && mayGather(tasks.handle(task), now: now)
            && queues.lanes[tasks[task].lane].count == queues.tasksReady && !shared.isHost(task)
    }
}
