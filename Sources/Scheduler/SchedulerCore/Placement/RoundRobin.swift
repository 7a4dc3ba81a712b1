// Chooses workers in turn, whatever their load. This strategy needs the least information, and serves as a
// baseline for the others.

import TaskModel

extension Placement {
    /// The next worker that may get another plain task; none if there is none among the first ones examined.
    /// Call `endTurn` if it is used.
    func nextInTurn(_ requirement: RequirementID, _ limit: LoadLimit) -> WorkerRow {
        guard requirement < providers.count else { return .none }
        var probes = Limits.placementProbesMax
        for provider in providers[Int(requirement)] where usable.contains(groups[provider].backend) {
            var worker = groupWorkers.first(BucketRow(provider.rawValue))
            while worker != .none, probes > 0 {
                probes -= 1
                if mayHold(worker, limit) { return worker }
                worker = groupWorkers.next(worker)
            }
        }
        return .none
    }

    /// The worker was chosen, so the others of its group come first from now on.
    mutating func endTurn(of worker: WorkerRow) {
        groupWorkers.move(worker, to: groupWorkers.bucket(of: worker))
    }

    /// Whether a worker may get another plain task.
    func mayHold(_ worker: WorkerRow, _ limit: LoadLimit) -> Bool {
        let bucket = openWorkers.bucket(of: worker)
        return bucket != .none && bucket.rawValue % Self.levels < limit.levelsEnd
    }
}
