// Waits that could never end: a task has a resource, such as the only gpu, and waits for one that needs it.
//
// While a task waits, it releases its slot and cpus, but keeps its other resources. If they are missing on
// every worker that could run the awaited task, that task is refused, with the grace period of tasks that no
// worker can run.

import TaskModel

extension Scheduler {
    /// The ready task on which the end of `awaited` depends, if it can never start; otherwise none.
    func neverStarting(for awaited: TaskRow, now: Instant) -> TaskRow {
        var task = awaited
        for _ in 0..<Limits.innerTaskSearchMax where task != .none {
            switch tasks[task].phase {
            case .ready(let since):
                // A guest uses what its host has.
                guard let grace = settings.unservableGrace, now >= since + grace, !tasks[task].isGuest,
                    holder(neededBy: task) != .none
                else { return .none }
                return task
            case .waiting, .following: task = nextMissing(tasks[task])
            case .vacant, .delayed, .recording, .assigned, .inside, .ended, .settled: return .none
            }
        }
        return .none
    }

    /// A task that has what this one needs, and waits for it; nil if the wait can end.
    package func holder(neededBy task: TaskHandle) -> TaskHandle? {
        guard isLive(task) else { return nil }
        let holder = holder(neededBy: task.row)
        return holder == .none ? nil : tasks.handle(holder)
    }

    private func holder(neededBy task: TaskRow) -> TaskRow {
        let requirement = tasks[task].requirement
        guard !demands.isPlain(requirement), placement.isServed(requirement), !isExpected(requirement) else {
            return .none
        }
        let asked = demands.resources(requirement)
        var found = TaskRow.none
        for provider in placement.providers[Int(requirement)] {
            var worker = placement.groupWorkers.first(BucketRow(provider.rawValue))
            while worker != .none {
                found = holder(of: asked, on: worker, neededBy: task)
                if found == .none { return .none }
                worker = placement.groupWorkers.next(worker)
            }
        }
        return found
    }

    /// None if the worker has enough without what is held by tasks that wait for this one.
    private func holder(of asked: Resources, on worker: WorkerRow, neededBy task: TaskRow) -> TaskRow {
        var (held, taken, found) = (workers[worker].held.head, Resources(), TaskRow.none)
        while held != .none {
            if !demands.isPlain(tasks[held].requirement), waits(held, for: task) {
                taken = taken + demands.resources(tasks[held].requirement)
                found = held
            }
            held = tasks[held].next
        }
        taken[Resources.cpu] = 0
        return asked.fits(in: placement.rooms[Int(worker)].total - taken) ? .none : found
    }

    /// Whether a task on a worker waits for another one, directly or through tasks between them.
    private func waits(_ task: TaskRow, for target: TaskRow) -> Bool {
        var next = tasks[task].phase.holding?.awaits ?? .none
        for _ in 0..<Limits.innerTaskSearchMax where next != .none {
            if next == target { return true }
            switch tasks[next].phase {
            case .assigned(let holding): next = holding.awaits
            // What the innermost task waits for is noted for the one that is on the worker.
            case .inside(let outer, _):
                next = isLive(outer) ? tasks[outer.row].phase.holding?.awaits ?? .none : .none
            case .waiting, .following: next = nextMissing(tasks[next])
            case .vacant, .delayed, .ready, .recording, .ended, .settled: return false
            }
        }
        return false
    }
}
