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
    /// A task that has waited this long to be placed may also wait in its executor.
    static let gatheringAgeMin = Interval.milliseconds(100)
    /// The work of a backlog that a worker holds for each slot: a batch, and a reserve for the next one.
    static let backlogPrefetchTarget = Interval(nanoseconds: batchWorkMax.nanoseconds * 3 / 2)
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
        // The outcome of a task that must not start twice is too precious to wait. A client that cancels
        // waits for its answer, and a nested one keeps a process meanwhile.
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
        guard reportDue(of: task, now: now) != nil else { return false }
        let row = tasks[task.row]
        // The deadline could pass while the value waits.
        guard !row.flags.contains(.hasDeadline) else { return false }
        // A suspect whose outcome waits would be blamed again if that worker died too.
        return now - row.submitted >= Limits.gatheringAgeMin && row.consumers == .none
            && !row.losses.isSuspect
    }

    /// A worker needs more of a backlog than of other tasks, to form batches. It does not get them while
    /// other tasks are ready, which would wait behind them.
    func weightInBacklog(_ task: TaskRow, on worker: WorkerRow, now: Instant) -> UInt32? {
        guard workers[worker].backend == Backends.native, mayGather(tasks.handle(task), now: now),
            queues.lanes[tasks[task].lane].count == queues.tasksReady, !shared.isHost(task)
        else { return nil }
        let units = estimates.expected(tasks[task].function).nanoseconds * Int64(Estimates.unitsPerSlot)
        return UInt32(units / Limits.backlogPrefetchTarget.nanoseconds) + 1
    }

    /// A task of another lane finds no room, and would wait for all the backlog that workers hold. So one of
    /// them gives that back. It gets no more than the usual work while this task is ready.
    mutating func takeBacklogBack(for task: TaskRow, into actions: inout [Action]) {
        let row = tasks[task]
        guard workers.emptiedFor != tasks.handle(task), placement.isServed(row.requirement) else { return }
        for group in placement.providers[Int(row.requirement)] {
            let worker = placement.victim(ofGroup: group)
            guard worker != .none, let lane = workers[worker].backlog, lane != row.lane else { continue }
            var held = workers[worker].held.tail
            for _ in 0..<workers[worker].excess {
                if tasks[held].lane == lane, tasks[held].priority <= row.priority, isStealable(tasks[held]) {
                    retract(held, from: worker, into: &actions)
                }
                held = tasks[held].previous
            }
            (workers[worker].backlog, workers.emptiedFor) = (nil, tasks.handle(task))
            return
        }
    }
}
