// Finds a worker for tasks that do not simply take one cpu.
//
// The scarcest of the requested resources determines where to search (see `RoomIndex`). The first worker
// found there that has room for the whole request is chosen. For cpus, the search starts at workers with the
// most left, which spreads the load. For other resources, it starts at workers with the least sufficient
// amount, so that large amounts remain available for large tasks (best fit).
//
// Plain tasks could fill every gap before a large task fits. Therefore a requirement that finds no room
// reserves a worker: nothing else is placed there until enough of its attempts have ended and the large task
// fits. There is at most one *reservation* per requirement, and it ends when no task with that requirement
// is ready. Reservations only help where plain tasks are in the way, so they are only made if nothing but
// cpus or a slot is missing. A worker is not reserved again for the same requirement until it has got a task
// with another one, so that a stream of large tasks does not block all others.

import TaskModel

extension Placement {
    /// The resources that a worker has left for further attempts.
    func left(_ worker: WorkerRow) -> Resources {
        let (room, member) = (rooms[Int(worker)], members[Int(worker)])
        let plainTasks = UInt64(member.load.held - member.special)
        let cpus = Resources(cpu: plainTasks * Resources.plain[Resources.cpu])
        return room.total + room.lent - room.taken - cpus
    }

    /// Lends the resources of a blocked attempt, which it does not use for now. The caller must call
    /// `update` afterwards.
    mutating func lend(_ resources: Resources, on worker: WorkerRow) {
        rooms[Int(worker)].lent = rooms[Int(worker)].lent + resources
        cancelReservation(of: worker)
    }

    mutating func takeBack(_ resources: Resources, on worker: WorkerRow) {
        rooms[Int(worker)].lent = rooms[Int(worker)].lent - resources
    }

    /// The worker got an attempt that is not plain. The caller must call `update` afterwards.
    mutating func take(_ resources: Resources, from worker: WorkerRow) {
        members[Int(worker)].special += 1
        rooms[Int(worker)].taken = rooms[Int(worker)].taken + resources
    }

    /// An attempt that is not plain has left the worker. The caller must call `update` afterwards.
    mutating func release(_ resources: Resources, on worker: WorkerRow) {
        members[Int(worker)].special -= 1
        rooms[Int(worker)].taken = rooms[Int(worker)].taken - resources
    }

    /// Creates an index for this kind of resource. It is complete when `update` has been called for each
    /// worker.
    mutating func index(_ kind: Int) {
        guard indexOfKind[kind] == nil else { return }
        indexOfKind[kind] = indexes.count
        indexes.append(RoomIndex(kind: kind))
        indexes[indexes.count - 1].addGroups(upTo: groups.count)
    }

    mutating func updateIndexes(_ worker: WorkerRow) {
        let member = members[Int(worker)]
        let hasSlot = member.load.held < member.load.slots && member.pauses.isEmpty
        let left = left(worker)
        for position in indexes.indices {
            let level = hasSlot ? RoomIndex.level(left[indexes[position].kind]) : Self.noLevel
            indexes[position].move(worker, of: member.group, to: level)
        }
    }

    /// A worker with room for the next task of a requirement that is not plain. If there is none, returns
    /// none and reserves a worker.
    mutating func room(for requirement: RequirementID, _ resources: Resources) -> WorkerRow {
        let kind = resources.scarcest
        guard requirement < providers.count, let position = indexOfKind[kind] else { return .none }
        let reserved = reservation(of: requirement)
        if reserved != .none, hasRoom(reserved, resources) {
            cancelReservation(of: reserved)
            servedByReservation = reserved
            return reserved
        }
        let worker = search(indexes[position].kind, position, requirement, resources)
        if worker == .none {
            if reserved == .none { reserve(requirement, resources) }
        } else if reserved != .none {
            cancelReservation(of: reserved)
        }
        return worker
    }

    /// Searches all groups at once, starting at the best level. The number of examined workers is limited.
    private func search(
        _ kind: Int, _ position: Int, _ requirement: RequirementID, _ resources: Resources
    ) -> WorkerRow {
        var levels: UInt64 = 0
        for provider in providers[Int(requirement)] {
            levels |= indexes[position].levels(of: provider, from: resources[kind])
        }
        var probes = Limits.placementProbesMax
        while levels != 0, probes > 0 {
            let isSpread = kind == Resources.cpu
            let level = UInt32(isSpread ? 63 - levels.leadingZeroBitCount : levels.trailingZeroBitCount)
            levels &= ~(1 << UInt64(level))
            for provider in providers[Int(requirement)] {
                var worker = indexes[position].first(provider, level)
                while worker != .none, probes > 0 {
                    probes -= 1
                    if isOpen(worker, for: requirement, resources) { return worker }
                    worker = indexes[position].next(worker)
                }
            }
        }
        return .none
    }

    /// Whether the worker has room that is not reserved for another requirement.
    func isOpen(_ worker: WorkerRow, for requirement: RequirementID, _ resources: Resources) -> Bool {
        guard members[Int(worker)].pauses.isEmpty else { return false }
        let reservedFor = members[Int(worker)].reservedFor
        return (reservedFor == .none || reservedFor == requirement) && hasRoom(worker, resources)
    }

    func hasRoom(_ worker: WorkerRow, _ resources: Resources) -> Bool {
        let load = members[Int(worker)].load
        return load.held < load.slots && resources.fits(in: left(worker))
    }

    // MARK: Reservations

    /// The worker that is reserved for a requirement, or none.
    func reservation(of requirement: RequirementID) -> WorkerRow {
        for reservation in reservations where reservation.requirement == requirement {
            return reservation.worker
        }
        return .none
    }

    /// The next task of the requirement found a worker without a search, so the reservation is no longer
    /// needed.
    mutating func endReservation(of requirement: RequirementID, servedBy worker: WorkerRow) {
        if reservations.isEmpty { return }
        let reserved = reservation(of: requirement)
        if reserved == .none { return }
        cancelReservation(of: reserved)
        if reserved == worker { servedByReservation = reserved }
    }

    /// Reserves a worker: of the first ones that could serve the requirement, the one with the fewest
    /// attempts.
    private mutating func reserve(_ requirement: RequirementID, _ resources: Resources) {
        guard reservations.count < Limits.reservationsMax else { return }
        var probes = Limits.placementProbesMax
        var best = WorkerRow.none
        for provider in providers[Int(requirement)] {
            var worker = groupWorkers.first(BucketRow(provider.rawValue))
            while worker != .none, probes > 0 {
                probes -= 1
                let member = members[Int(worker)]
                let isBetter = best == .none || member.load.held < members[Int(best)].load.held
                let isFree =
                    member.reservedFor == .none && member.lastKeptFor == .none && member.pauses.isEmpty
                // The tasks that a blocked attempt waits for may need this worker.
                let isLent = rooms[Int(worker)].lent != Resources()
                if isFree, isBetter, !isLent, lacksOnlyCpu(worker, resources) { best = worker }
                worker = groupWorkers.next(worker)
            }
        }
        guard best != .none else { return }
        reservations.append(Reservation(requirement: requirement, worker: best))
        members[Int(best)].reservedFor = requirement
        update(best, members[Int(best)].load)
    }

    /// Whether all missing resources are occupied by plain tasks.
    private func lacksOnlyCpu(_ worker: WorkerRow, _ resources: Resources) -> Bool {
        var others = resources
        others[Resources.cpu] = 0
        return others.fits(in: left(worker))
    }

    /// The worker has got another attempt, with this requirement.
    @inline(__always) mutating func noteHeld(by worker: WorkerRow, _ requirement: RequirementID) {
        if servedByReservation == worker {
            members[Int(worker)].lastKeptFor = requirement
        } else if members[Int(worker)].lastKeptFor != requirement {
            members[Int(worker)].lastKeptFor = .none
        }
        servedByReservation = .none
    }

    mutating func cancelReservation(of worker: WorkerRow) {
        guard members[Int(worker)].reservedFor != .none else { return }
        members[Int(worker)].reservedFor = .none
        reservations.removeAll { $0.worker == worker }
        hasFreed = true
        update(worker, members[Int(worker)].load)
    }

    /// Whether a reservation has ended since the last call.
    mutating func takeFreed() -> Bool {
        defer { hasFreed = false }
        return hasFreed
    }
}

extension Scheduler {
    mutating func takeRoom(of task: TaskRow, on worker: WorkerRow) {
        let requirement = tasks[task].requirement
        if demands.isPlain(requirement) { return }
        let resources = demands.resources(requirement)
        placement.take(resources, from: worker)
        let gpus = resources[Resources.gpu]
        if gpus > 0 { placement.takeDevices(gpus, for: task, of: worker) }
    }

    mutating func releaseRoom(of task: TaskRow, on worker: WorkerRow) {
        let requirement = tasks[task].requirement
        if demands.isPlain(requirement) { return }
        let resources = demands.resources(requirement)
        placement.release(resources, on: worker)
        let gpus = resources[Resources.gpu]
        if gpus > 0 { placement.releaseDevices(gpus, of: task, on: worker) }
    }

    /// Ends the reservations of requirements that have no ready tasks.
    mutating func dropReservations() {
        var position = placement.reservations.count - 1
        while position >= 0 {
            let reservation = placement.reservations[position]
            if queues.readyCount(reservation.requirement) == 0 {
                placement.cancelReservation(of: reservation.worker)
            }
            position -= 1
        }
    }
}
