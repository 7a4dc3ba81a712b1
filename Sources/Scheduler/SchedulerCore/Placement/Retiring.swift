// Removes the refinements that no task needs any more, so that the server can use their numbers again.
//
// Counting the tasks of each requirement would cost every task something. Instead, the server asks for a pass
// over all tasks when its tables have grown (mark and sweep).

import TaskModel

/// What is left after `Scheduler.retireRefinements`.
package struct RequirementsInUse: Sendable {
    /// The refinements that were removed.
    package var retired: [RequirementID] = []
    /// The kinds of resources and the labels that tasks ask for, or that present or expected workers offer.
    package var kinds: Set<Int> = []
    package var labels: Set<UInt32> = []

    fileprivate mutating func add(_ resources: Resources, _ labels: [UInt32]) {
        for kind in 0..<Limits.resourceKindsMax where resources[kind] > 0 { kinds.insert(kind) }
        self.labels.formUnion(labels)
    }
}

extension Scheduler {
    /// Removes the refinements of no task that may still run. O(tasks + workers × refinements).
    package mutating func retireRefinements() -> RequirementsInUse {
        var inUse = RequirementsInUse()
        let isNeeded = markNeededRequirements()
        for index in isNeeded.indices {
            guard let demand = demands[RequirementID(index)] else { continue }
            if isNeeded[index] {
                inUse.add(demand.resources, demand.labels + demand.avoids)
            } else {
                inUse.retired.append(RequirementID(index))
            }
        }
        for worker in workers.rows.indices where workers.rows[worker].isOpen {
            if let offer = placement.offers[worker] { inUse.add(offer.resources, offer.labels) }
        }
        for worker in unserved.expected { inUse.add(worker.resources, worker.labels) }
        if !inUse.retired.isEmpty { retire(Set(inUse.retired)) }
        return inUse
    }

    /// By number, whether a refinement is needed. Tasks that are over get their base instead.
    private mutating func markNeededRequirements() -> [Bool] {
        var isNeeded = [Bool](repeating: false, count: backends.requirementCount)
        for index in tasks.rows.indices where tasks.rows[index].phase.name != .vacant {
            let (task, requirement) = (TaskRow(index), tasks.rows[index].requirement)
            guard requirement < isNeeded.count else { continue }
            // A value with a lineage may be computed again. A conversion only needs the base.
            if tasks[task].phase.name == .settled, stored.rows[task]?.inputs == nil {
                tasks[task].requirement = demands.base(requirement)
            } else {
                isNeeded[Int(requirement)] = true
            }
        }
        // Tasks may be moved to the substitute of their requirement, or back to its original. Bases stay.
        var reached = isNeeded.indices.map { RequirementID($0) }.filter {
            isNeeded[Int($0)] || demands[$0] == nil
        }
        while let requirement = reached.popLast() {
            let original = demands[requirement]?.store?.original ?? .none
            let withUnfit = demands[requirement]?.unfit?.original ?? .none
            for other in [backends.profile(requirement).substitute, original, withUnfit]
            where other != .none && other < isNeeded.count && !isNeeded[Int(other)] {
                isNeeded[Int(other)] = true
                reached.append(other)
            }
        }
        return isNeeded
    }

    private mutating func retire(_ retired: Set<RequirementID>) {
        placement.stopServing(retired)
        demands.remove(retired)
        for requirement in retired {
            backends.forget(requirement)
            if unserved.contains(requirement) { unserved.unlist(requirement) }
        }
        unserved.entries.removeAll { retired.contains($0.requirement) }
        unserved.restored.subtract(retired)
    }
}
