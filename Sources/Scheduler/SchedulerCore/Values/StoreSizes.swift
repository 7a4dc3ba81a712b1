// Tasks that are too large for the object stores of some workers.
//
// Placement does not look at sizes, so ordinary tasks pay nothing for them. If a task turns out to be too
// large for its worker, its requirement is refined to one that only workers with larger stores meet. It then
// waits in a queue of its own, and does not hold up the tasks that fit everywhere.

import TaskModel

/// The part of a `Demand` that concerns the object store.
package struct StoreDemand: Hashable, Sendable {
    /// The store must have more bytes than this.
    package let exceeds: Int
    /// The requirement without this part. The task returns to it when no such worker is left.
    let original: RequirementID
}

extension Scheduler {
    /// What a task has to demand in order to avoid the stores that cannot hold so many bytes; nil if no
    /// worker that can run it has a store of that size. O(workers).
    ///
    /// It names the largest store that is too small and not the size, so that few requirements are needed.
    /// - Parameter tooSmall: the size of the store that it was placed at.
    package func demand(of task: TaskHandle, needing bytes: Int, tooSmall: Int) -> Demand? {
        // A guest stays with its host.
        guard isLive(task), !tasks[task.row].isGuest else { return nil }
        let requirement = tasks[task.row].requirement
        var (exceeds, fits) = (tooSmall, false)
        for index in placement.members.indices
        where placement.canRun(requirement, ofGroup: placement.members[index].group) {
            let size = placement.offers[index]?.storeBytes ?? 0
            if size >= bytes { fits = true } else { exceeds = max(exceeds, size) }
        }
        guard fits else { return nil }
        var demand = demands[requirement] ?? Demand(base: requirement)
        demand.store = StoreDemand(exceeds: exceeds, original: demand.store?.original ?? requirement)
        return demand
    }

    /// Whether an attempt that has run may be dropped for another one.
    package func mayRunAgain(_ task: TaskHandle, after attempt: UInt32, on worker: WorkerHandle) -> Bool {
        holds(worker, task, attempt) && tasks[task.row].flags.contains(.idempotent)
            && tasks[task.row].flags.isDisjoint(with: .unwanted)
    }

    /// Drops an attempt, and places its task again with a requirement that asks for a larger store.
    mutating func outgrow(
        _ task: TaskHandle, _ attempt: UInt32, _ worker: WorkerHandle, _ requirement: RequirementID,
        now: Instant, into actions: inout [Action]
    ) {
        guard holds(worker, task, attempt) || following(worker, task, attempt) != nil else { return }
        stored.isInUse = true
        moveFollowerAside(task.row)
        // Both requirements take the same resources, so the worker gets back what it gave.
        require(requirement, for: task.row)
        returned(task, attempt, worker, now: now, into: &actions)
    }

    /// The requirement without its demand for a store, if no worker meets that any more. The task then fails
    /// with an error that names the sizes, like one for which there never was a store. Likewise for
    /// `UnfitWorkers`.
    func relaxedIfUnserved(_ requirement: RequirementID) -> RequirementID {
        guard !placement.isServed(requirement), let demand = demands[requirement],
            let original = demand.unfit?.original ?? demand.store?.original
        else { return requirement }
        return relaxedIfUnserved(original)
    }

    /// Applies `relaxedIfUnserved` to the ready tasks. Returns whether any of them has changed its queue.
    mutating func relaxUnserved(now: Instant) -> Bool {
        var hasMoved = false
        for entry in unserved.entries {
            let relaxed = relaxedIfUnserved(entry.requirement)
            for queue in ReadyQueues.queues(of: entry.requirement) where relaxed != entry.requirement {
                while queues.count(queue) > 0 {
                    let task = tasks.front(queues.lanes[queues.frontLane(queue)])
                    queues.remove(task, &tasks)
                    require(relaxed, for: task)
                    queues.add(task, now: now, &tasks)
                    noteIfUnserved(relaxed)
                    hasMoved = true
                }
            }
        }
        return hasMoved
    }
}
