// Actors keep their resources until they end, so a task that needs those may wait for a very long time.

import TaskModel

extension Scheduler {
    /// The actors because of which a task cannot start on any worker, even if all other tasks ended.
    package func actors(holdingUp task: TaskHandle) -> [TaskHandle] {
        guard shared.isInUse, isLive(task) else { return [] }
        let row = tasks[task.row]
        let isWaiting =
            row.phase.name == .ready || row.phase.name == .assigned && !row.flags.contains(.started)
        guard isWaiting, !row.isGuest, placement.isServed(row.requirement) else { return [] }
        var found: [TaskHandle] = []
        for provider in placement.providers[Int(row.requirement)] {
            var worker = placement.groupWorkers.first(BucketRow(provider.rawValue))
            while worker != .none {
                let holders = actors(on: worker, leavingLessThan: demands.resources(row.requirement))
                if holders.isEmpty { return [] }
                found += holders
                worker = placement.groupWorkers.next(worker)
            }
        }
        return found
    }

    private func actors(on worker: WorkerRow, leavingLessThan asked: Resources) -> [TaskHandle] {
        var (held, taken, found) = (workers[worker].held.head, Resources(), [TaskHandle]())
        var slots = Int(workers[worker].slots) - Int(workers[worker].lent)
        while held != .none {
            let row = tasks[held]
            if shared.isActorHost(held), row.flags.contains(.started), isOpen(held) {
                var kept = demands.resources(row.requirement)
                if hasGivenUpSlot(held) { kept[Resources.cpu] = 0 } else { slots -= 1 }
                if kept != Resources() { found.append(tasks.handle(held)) }
                taken = taken + kept
            }
            held = row.next
        }
        return slots > 0 && (asked + taken).fits(in: placement.rooms[Int(worker)].total) ? [] : found
    }
}
