// The sessions of enqueued jobs, whose service decides about each attempt.
//
// Their tasks end where others would start again: after an exception, a crash, or the loss of a worker or of
// the scheduler. A task still moves if its worker gives it back, or lacks what it needs.

import TaskModel

extension Scheduler {
    func isNeverRepeated(_ task: TaskRow) -> Bool {
        sessions[tasks[task].session].forbidsRepeats && !tasks[task].isInternal && !shared.isHost(task)
    }

    /// No worker has this task of an earlier leader, and it may start.
    mutating func resume(restored task: TaskRow, now: Instant, into actions: inout [Action]) {
        guard isNeverRepeated(task) else { return becomeReady(task, now: now) }
        conclude(task, .refused, .sessionClosed, now: now, into: &actions)
    }

    mutating func noteAttemptsUsed(
        of task: TaskHandle, upTo last: UInt32, crashes: UInt8, deaths: UInt8, absences: UInt8
    ) {
        guard isLive(task), tasks[task.row].phase.ending == nil, tasks[task.row].attempt == 0 else { return }
        tasks[task.row].attempt = last
        tasks[task.row].crashes = crashes
        for _ in 0..<deaths { _ = tasks[task.row].losses.count(.blamed) }
        for _ in 0..<absences { _ = tasks[task.row].losses.count(.unblamed) }
    }
}
