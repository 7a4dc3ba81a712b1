// Invariants of the workers' resources, recomputed from the attempts that each worker holds.

import TaskModel

extension Scheduler {
    /// The attempts that can run at the same time do not take more than the worker has.
    func violationOfResources(_ worker: WorkerRow) -> InvariantViolation? {
        let (record, member) = (workers[worker], placement.members[Int(worker)])
        // An attempt that was blocked and has resumed uses its slot and cpu again, even if others have them
        // now. An adopted attempt may be such a one.
        var (total, slots, lent) = (placement.rooms[Int(worker)].total, record.slots, Resources())
        var (special, taken) = (UInt32(0), Resources())
        var task = record.held.head
        while task != .none {
            let requirement = tasks[task].requirement
            if !demands.isPlain(requirement) {
                special += 1
                taken = taken + demands.resources(requirement)
            }
            if tasks[task].flags.contains(.blocked) { lent = lent + cpu(of: task) }
            let isAdopted = takeover.attemptsBeforeAdoption[tasks.handle(task)] != nil
            if tasks[task].flags.contains(.resumed) || isAdopted {
                total = total + cpu(of: task)
                slots += 1
            }
            task = tasks[task].next
        }
        if placement.rooms[Int(worker)].lent != lent {
            return InvariantViolation(rule: "what blocked attempts lend is counted", row: worker)
        }
        total = total + lent
        if !taken.fits(in: total) {
            return InvariantViolation(rule: "resources are never oversubscribed", row: worker)
        }
        if let violation = violationOfDevices(worker) { return violation }
        taken[Resources.gpu] = placement.rooms[Int(worker)].taken[Resources.gpu]
        if member.special != special || placement.rooms[Int(worker)].taken != taken {
            return InvariantViolation(rule: "what a worker's attempts take is counted", row: worker)
        }
        let cpu = Resources.plain[Resources.cpu]
        let running = member.isCounted ? record.held.count : min(record.held.count, slots)
        let plainTasks = Resources(cpu: UInt64(running - special) * cpu)
        if running > slots || !(taken + plainTasks).fits(in: total) {
            return InvariantViolation(rule: "resources are never oversubscribed", row: worker)
        }
        return nil
    }

    /// The free slots of a worker that plain tasks could use.
    func freeSlots(_ worker: WorkerRow) -> Int {
        let (record, member) = (workers[worker], placement.members[Int(worker)])
        if member.reservedFor != .none || !member.pauses.isEmpty || record.held.count >= record.slots {
            return 0
        }
        let free = Int(record.slots - record.held.count)
        if !member.isCounted { return free }
        return min(free, Int(placement.left(worker)[Resources.cpu] / Resources.plain[Resources.cpu]))
    }

    func violationOfReservations() -> InvariantViolation? {
        var count = 0
        for index in placement.members.indices {
            let requirement = placement.members[index].reservedFor
            if requirement == .none { continue }
            count += 1
            if placement.reservation(of: requirement) != WorkerRow(index) || !workers.rows[index].isOpen {
                return InvariantViolation(
                    rule: "a worker is kept free for one requirement", row: index)
            }
        }
        return count == placement.reservations.count
            ? nil : InvariantViolation(rule: "reservations are of workers", row: 0)
    }
}
