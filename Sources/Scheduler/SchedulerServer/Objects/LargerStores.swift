// Moves tasks that are too large for the object store of their worker to workers with larger stores.

import SchedulerCore
import TaskModel
import Wire

extension SchedulerLoop {
    /// Has a task placed again at a store that can hold so many bytes. Returns false if there is none.
    mutating func moveToLargerStore(
        _ task: TaskHandle, attempt: UInt32, from worker: WorkerPeer, bytes: Int
    ) -> Bool {
        guard let size = worker.store?.memoryMax, bytes > size else { return false }
        makeRoomForRequirements()
        // `intern` fails if the table of requirements is full. The task is then not moved.
        guard let demand = core.demand(of: task, needing: bytes, tooSmall: size),
            let requirement = try? intern(demand)
        else { return false }
        hasObjects = true
        absorbValueEvent(.outgrew(task, attempt: attempt, at: worker.handle, requirement))
        return true
    }

    /// Has a task run again if its worker has dropped its result, and another store can hold that. Returns
    /// whether it does.
    mutating func repeatAtLargerStore(_ ended: EndedAttempt) -> Bool {
        let report = ended.report
        guard let worker = peers.worker(report.worker),
            core.mayRunAgain(report.task, after: report.attempt, on: report.worker),
            case .int(let bytes)? = ended.outcome.exceptionSummary()?[OutcomeHead.resultBytesKey]
        else { return false }
        return moveToLargerStore(report.task, attempt: report.attempt, from: worker, bytes: Int(bytes))
    }
}
