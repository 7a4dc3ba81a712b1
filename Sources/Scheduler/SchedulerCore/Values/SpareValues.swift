// Decides how long a value stays that only the lineage of others refers to.
//
// Such a value is discarded, unless a missing value would need it to come back. Otherwise, lost values that
// descend from one chain would run the whole chain again for each of them.
//
//     missed   not present, and either in use or an input of a missed value
//     spare    present, not in use, and an input of a missed value
//
// A value is in use while its client or an unfinished task refers to it. Each ancestor counts its missed
// descendants, so a change only visits the values whose state it changes. Spare values only save work: they
// are all discarded when an attempt finds its store full.

import TaskModel

extension Scheduler {
    /// Call it when these values have come or gone, may have become unused, or have lost a missed descendant.
    mutating func reviewValues(_ changed: [TaskRow], into actions: inout [Action]) {
        var pending = changed
        while let task = pending.popLast() {
            guard let value = stored.rows[task], let inputs = value.inputs, isOpen(task) else { continue }
            let hasMissedDescendant = stored.ancestors[task]?.missedDescendants ?? 0 > 0
            if !hasMissedDescendant { discardIfUnused(task, into: &actions) }
            let isPresent = stored.rows[task]?.state == .present
            if isPresent, hasMissedDescendant, isUnused(task) {
                stored.spares.insert(task)
            } else {
                stored.spares.remove(task)
            }
            let isMissed = !isPresent && (hasMissedDescendant || !isUnused(task))
            guard isMissed != value.isMissed else { continue }
            stored.rows[task]?.isMissed = isMissed
            for input in inputs { stored.ancestors[input]?.missedDescendants += isMissed ? 1 : -1 }
            pending += inputs
        }
    }

    /// Makes room in the stores.
    mutating func discardSpareValues(into actions: inout [Action]) {
        let spares = stored.spares.sorted()
        for task in spares where isOpen(task) { discardIfUnused(task, into: &actions) }
        reviewValues(spares, into: &actions)
    }

    private mutating func discardIfUnused(_ task: TaskRow, into actions: inout [Action]) {
        guard stored.rows[task]?.state == .present, stored.ancestors[task] != nil, isUnused(task),
            !isBeingConverted(task)
        else { return }
        markAbsent(task, into: &actions)
        actions.append(.discardValue(tasks.handle(task)))
    }

    private func isBeingConverted(_ task: TaskRow) -> Bool {
        guard let conversion = tasks[task].phase.ending?.conversion, conversion != .none else { return false }
        return tasks[conversion].phase.ending == nil
    }
}
