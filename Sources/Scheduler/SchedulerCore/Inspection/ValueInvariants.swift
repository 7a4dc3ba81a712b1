// Invariants of the values that workers hold, recomputed from the tables.

import TaskModel

extension Scheduler {
    /// See `checkInvariants`.
    func violationOfHeldValues() -> InvariantViolation? {
        var (rows, used) = (0, 0)
        for index in tasks.rows.indices {
            guard let value = tasks.rows[index].phase.ending?.value, value != .none else { continue }
            rows += 1
            if heldValues[value].task != TaskRow(index) {
                return InvariantViolation(rule: "a held value is that of its task", row: index)
            }
        }
        for index in heldValues.rows.indices where heldValues.rows[index].task != .none {
            rows -= 1
            let value = heldValues.rows[index]
            var (holder, count) = (value.first, UInt32(0))
            while holder != .none {
                let worker = heldValues.holder(holder).worker
                if heldValues.holder(holder).value != ValueRow(index) || !workers[worker].isOpen
                    || !heldValues.isHeld(ValueRow(index), by: worker)
                {
                    return InvariantViolation(rule: "a value is held by workers", row: index)
                }
                count += 1
                holder = heldValues.holder(holder).nextOfValue
            }
            if count != value.holders || count > Limits.holdersPerValueMax {
                return InvariantViolation(rule: "holders are counted", row: index)
            }
            used += Int(count)
        }
        if rows != 0 { return InvariantViolation(rule: "a value is forgotten with its task", row: 0) }
        if !heldValues.isIndexed(used) {
            return InvariantViolation(rule: "each holder is found by value and worker", row: 0)
        }
        return violationOfShares(holders: used)
    }

    /// See `checkInvariants`.
    func violationOfLineage() -> InvariantViolation? {
        guard stored.isInUse else { return nil }
        var (rows, missing, bytes) = (0, 0, 0)
        var descendants = [Int](repeating: 0, count: tasks.rows.count)
        var missed = descendants
        for index in tasks.rows.indices where tasks.rows[index].phase.name != .vacant {
            let task = TaskRow(index)
            bytes += stored.ancestors[task]?.bytes ?? 0
            guard let value = stored.rows[task] else { continue }
            rows += 1
            bytes += value.lineageBytes
            if value.state != .present { missing += 1 }
            guard isOpen(task) else { continue }
            for input in value.inputs ?? [] {
                descendants[Int(input)] += 1
                if value.isMissed { missed[Int(input)] += 1 }
            }
            if value.state == .present, value.isMissed {
                return InvariantViolation(rule: "a present value is not missed", row: index)
            }
            if stored.spares.contains(task), stored.ancestors[task]?.missedDescendants ?? 0 == 0 {
                return InvariantViolation(rule: "a spare value has a missed descendant", row: index)
            }
        }
        for index in tasks.rows.indices {
            let ancestor = stored.ancestors[TaskRow(index)] ?? Ancestor(descendants: 0, bytes: 0)
            if (descendants[index], missed[index]) == (ancestor.descendants, ancestor.missedDescendants) {
                continue
            }
            if tasks.rows[index].phase.name == .vacant || isOpen(TaskRow(index)) {
                return InvariantViolation(rule: "an ancestor counts its descendants", row: index)
            }
        }
        return (rows, missing, bytes) == (stored.rows.count, stored.missing, stored.lineageBytes)
            ? nil : InvariantViolation(rule: "stored values and their lineage are counted", row: 0)
    }

    private func violationOfShares(holders expected: Int) -> InvariantViolation? {
        var used = 0
        for worker in heldValues.shares.indices {
            var bytes: UInt64 = 0
            var index = heldValues.shares[worker].first
            while index != .none {
                let holder = heldValues.holder(index)
                if holder.worker != WorkerRow(worker) {
                    return InvariantViolation(rule: "a worker lists what it holds", row: worker)
                }
                if !holder.isMaker { bytes += UInt64(heldValues[holder.value].bytes) }
                used += 1
                index = holder.nextOfWorker
            }
            let share = heldValues.shares[worker]
            if bytes != share.sentBytes || bytes > heldValues.sentBytesMax {
                return InvariantViolation(rule: "what is sent to a worker has room", row: worker)
            }
        }
        return used == expected
            ? nil : InvariantViolation(rule: "each holder is listed by its worker", row: 0)
    }
}
