// Calls of a cached task that wait for an equal call, at the lock that lets only one of them run.
//
// They lend their slots like all tasks that wait. But the program has not asked for this wait, so it must not
// lead to the limit of `--waiting-max`, at which a worker stops tasks. Once half of that room is taken, they
// keep their slots instead. One slot of the cluster is never kept so, because the call that runs may need it
// for tasks of its own.

import SchedulerCore
import TaskModel

final class EqualCalls: Part {
    /// Both clients begin the names of these locks so.
    private static let lockPrefix = "isthmus.tasks/"

    let tables: Tables
    private var keepingSlots: [TaskHandle: UInt32] = [:]

    init(_ tables: Tables) { self.tables = tables }

    /// Whether the attempt, which begins to wait at this place, keeps its slot.
    func keepsSlot(_ task: TaskHandle, attempt: UInt32, at place: WaitingLines.Place?) -> Bool {
        keepingSlots[task] = nil
        guard let place, place.service == "locks", place.name.hasPrefix(Self.lockPrefix),
            let handle = core.snapshot(of: task)?.worker, let worker = peers.worker(handle),
            let lent = core.snapshot(of: handle)?.lent, 2 * UInt64(lent) >= worker.about.waitingMax
        else { return false }
        keepingSlots = keepingSlots.filter { task, attempt in
            core.snapshot(of: task).map { $0.phase == .assigned && $0.attempt == attempt } == true
        }
        guard keepingSlots.count + 1 < core.ownSlots else { return false }
        keepingSlots[task] = attempt
        return true
    }

    func taskGoesOn(_ task: TaskHandle) { keepingSlots[task] = nil }
}
