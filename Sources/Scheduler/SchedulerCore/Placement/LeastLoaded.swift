// Chooses the worker with the least load: if there are free slots, the worker with the fewest occupied ones;
// otherwise, the worker with the least prefetched work. Workers with equal load take turns.

import TaskModel

extension Placement {
    /// The worker for the next plain task with this requirement; none if all workers are too full.
    func leastLoaded(_ requirement: RequirementID, _ limit: LoadLimit) -> WorkerRow {
        leastLoaded(requirement, limit, in: usable)
    }

    @inline(__always) func leastLoaded(
        _ requirement: RequirementID, _ limit: LoadLimit, in backends: BackendSet
    ) -> WorkerRow {
        guard requirement < providers.count else { return .none }
        var best = WorkerRow.none
        var bestLevel = limit.levelsEnd
        let isAny = backends == .all
        for provider in providers[Int(requirement)]
        where isAny || backends.contains(groups[provider].backend) {
            let level = firstLevel(provider)
            if level < bestLevel {
                bestLevel = level
                best = openWorkers.first(Self.bucket(provider, level, of: Self.levels))
            }
        }
        return best
    }
}
