// Work stealing between workers: attempts that wait on a busy worker are moved to one with a free slot.
//
// If a slot is free after placing, no ready task fits it. If another worker has attempts that wait behind
// its running ones, half of these are retracted, the newest first. Those that have not started are returned,
// and go to the front of their queue. Tasks are not moved back and forth: stealing requires a free slot that
// could run the task and enough waiting work to be worth it, and each task is stolen at most
// `Limits.stealsPerTaskMax` times.

import TaskModel

extension Scheduler {
    mutating func steal(into actions: inout [Action]) {
        guard placement.freeSlots > 0, placement.excessCount > 0 else { return }
        var budget = Limits.stealsPerTurnMax
        for thief in placement.groupRows where placement.freeSlots(ofGroup: thief) > 0 {
            for owner in placement.groupRows where budget > 0 {
                let victim = placement.victim(ofGroup: owner)
                guard victim != .none, isWorthwhile(victim) else { continue }
                budget -= steal(from: victim, for: thief, atMost: budget, into: &actions)
            }
        }
    }

    /// Stealing is not worth it if the waiting work would be done within a message round trip, unless the
    /// running tasks are long.
    private func isWorthwhile(_ victim: WorkerRow) -> Bool {
        let row = workers[victim]
        if row.started >= row.slots { return true }
        let waiting = UInt64(row.load) * UInt64(row.excess) / UInt64(row.held.count)
        let unit = backends.isInUse ? self.unit(in: row.backend) : Estimates.unit
        return waiting * UInt64(unit) >= UInt64(Limits.stealWorkMin.nanoseconds)
    }

    /// Steals half of the waiting attempts, but no more than the free slots of the thief can hold.
    private mutating func steal(
        from victim: WorkerRow, for thief: GroupRow, atMost budget: Int, into actions: inout [Action]
    ) -> Int {
        let row = workers[victim]
        let wanted = min((row.excess + 1) / 2, UInt32(budget))
        let weightMax = placement.freeSlots(ofGroup: thief) * Estimates.weightOfUnknown
        var (taken, weight): (UInt32, UInt32) = (0, 0)
        // Usually the oldest attempts are running, unless others have overtaken them. If it is known which
        // ones are running, they are skipped. So are attempts that cannot be stolen, up to a limit.
        let waiting = row.started >= row.slots ? row.held.count : row.held.count - row.slots
        var left = min(waiting, 2 * wanted + 64)
        var task = row.held.tail
        var staying = 0
        while left > 0, taken < wanted, weight < weightMax, staying < Limits.stayingProbesMax {
            let row = tasks[task]
            left -= 1
            if isStealable(row), placement.canRun(row.requirement, ofGroup: thief),
                failing.isEmpty || !isOnlyFreeAsFailing(thief, for: row.requirement),
                !backends.isInUse || isWorthMoving(row, from: victim, to: thief)
            {
                if isBetterLeft(row, at: victim) {
                    staying += 1
                    task = row.previous
                    continue
                }
                weight +=
                    backends.isInUse
                    ? self.weight(of: row, in: placement.groups[thief].backend)
                    : row.phase.holding?.weight ?? 0
                taken += 1
                tasks[task].steals += 1
                retract(task, from: victim, into: &actions)
            }
            task = row.previous
        }
        return Int(taken)
    }

    private mutating func isBetterLeft(_ row: TaskRecord, at victim: WorkerRow) -> Bool {
        guard strategy.followsValues, row.producers != .none || row.source != .none else { return false }
        let inputs = takeInputs(of: row)
        defer { scratch.inputs = inputs }
        return staysWithValues(row, inputs, at: victim)
    }

    func isStealable(_ row: TaskRecord) -> Bool {
        guard case .assigned = row.phase, row.steals < Limits.stealsPerTaskMax, sessions[row.session].isOpen
        else { return false }
        return row.flags.isDisjoint(with: [.started, .retracting]) && row.flags.isDisjoint(with: .unwanted)
            && !isFollowed(row)
    }
}
