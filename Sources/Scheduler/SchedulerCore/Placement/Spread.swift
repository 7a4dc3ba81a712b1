// Spreads tasks if their client asks for it: each task goes to the worker with the fewest tasks of the same
// function and session.
//
// Only a limited number of workers is examined, and a limited number of attempts on each. In larger clusters
// the choice is therefore good, but not always the best. Workers with a free slot are preferred, and among
// equal workers the one with fewer attempts.

import TaskModel

extension PlacementView where Self: ~Copyable {
    /// The worker for the next task; none if all workers are too full.
    func leastAlike(_ task: TaskRecord, _ limit: LoadLimit) -> WorkerRow {
        let requirement = task.requirement
        guard placement.isServed(requirement) else { return .none }
        let resources = demands.resources(requirement)
        let isPlain = demands.isPlain(requirement)
        var probes = Limits.placementProbesMax
        var best = WorkerRow.none
        var least: (ahead: UInt32, alike: Int, held: UInt32) = (.max, .max, .max)
        for provider in placement.providers[Int(requirement)]
        where placement.usable.contains(placement.groups[provider].backend) {
            var worker = placement.groupWorkers.first(BucketRow(provider.rawValue))
            while worker != .none, probes > 0 {
                probes -= 1
                let hasRoom =
                    isPlain
                    ? placement.mayHold(worker, limit)
                    : placement.isOpen(worker, for: requirement, resources)
                if hasRoom {
                    let (held, slots) = (workers[worker].held.count, workers[worker].slots)
                    let rank = (held < slots ? 0 : held - slots + 1, alike(task, on: worker), held)
                    if rank < least { (best, least) = (worker, rank) }
                }
                worker = placement.groupWorkers.next(worker)
            }
        }
        return best
    }

    /// How many of the latest attempts of a worker have the same function and session.
    private func alike(_ task: TaskRecord, on worker: WorkerRow) -> Int {
        var (count, left) = (0, Limits.placementProbesMax)
        var held = workers[worker].held.tail
        while held != .none, left > 0 {
            left -= 1
            let row = tasks[held]
            if row.function == task.function, row.session == task.session { count += 1 }
            held = row.previous
        }
        return count
    }
}
