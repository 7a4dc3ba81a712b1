// Maps the load of a worker to its place in the buckets. O(1) per change of load.

import TaskModel

/// How full a worker may be to get a certain task.
enum LoadLimit: BitwiseCopyable {
    /// The task must not wait for another one, so the worker needs a free slot.
    case freeSlot
    /// The task may be prefetched: the worker may hold it while all its slots are busy.
    case ahead
    /// The task overtakes prefetched ones, so it can also be given to a full worker.
    case full

    /// The first level that is too high.
    var levelsEnd: UInt32 {
        switch self {
        case .freeSlot: Placement.freeLevels
        case .ahead: Placement.fullLevel
        case .full: Placement.levels
        }
    }
}

extension Placement {
    static var freeLevels: UInt32 { 16 }
    static var aheadLevels: UInt32 { 64 }
    /// The worker is full, and only accepts tasks that overtake prefetched ones.
    static var fullLevel: UInt32 { freeLevels + aheadLevels }
    static var levels: UInt32 { fullLevel + 1 }
    static var excessLevels: UInt32 { 20 }
    /// The level of workers that are in no bucket.
    static var noLevel: UInt32 { .max }

    /// The number of workers that accept tasks, and of those from which tasks can be stolen.
    var openCount: Int { openWorkers.count + (indexes.first?.count ?? 0) }
    var excessCount: Int { excessWorkers.count }

    mutating func update(_ worker: WorkerRow, _ load: WorkerLoad) {
        let group = members[Int(worker)].group
        if group != .none {
            groups[group].slots = groups[group].slots + load.slots - members[Int(worker)].load.slots
        }
        members[Int(worker)].load = load
        let member = members[Int(worker)]
        var free = load.held < load.slots ? load.slots - load.held : 0
        var level = Self.level(load)
        if member.isCounted {
            let plainTasks = left(worker)[Resources.cpu] / Resources.plain[Resources.cpu]
            free = min(free, UInt32(clamping: plainTasks))
            if free == 0 { level = Self.noLevel }
        }
        if member.reservedFor != .none || !member.pauses.isEmpty {
            free = 0
            level = Self.noLevel
        }
        if !indexes.isEmpty { updateIndexes(worker) }
        setFreeSlots(worker, free)
        moveOpen(worker, to: level)
        moveExcess(worker, to: Self.excessLevel(load.excess))
    }

    /// The level of a worker; `noLevel` if it accepts no more tasks.
    private static func level(_ load: WorkerLoad) -> UInt32 {
        if load.held < load.slots { return load.held * freeLevels / load.slots }
        let heldMax = load.slots * (1 + UInt32(Limits.prefetchPerSlotMax))
        let weightMax = load.slots * Estimates.unitsPerSlot
        if load.weight < weightMax, load.held < heldMax {
            return freeLevels + load.weight * aheadLevels / weightMax
        }
        // One additional task per slot.
        let isOpen = load.weight < weightMax + load.slots * Estimates.weightOfUnknown
        return isOpen && load.held < heldMax + load.slots ? fullLevel : noLevel
    }

    private static func excessLevel(_ excess: UInt32) -> UInt32 {
        excess == 0 ? noLevel : min(UInt32(31 - excess.leadingZeroBitCount), excessLevels - 1)
    }

    // MARK: Buckets

    /// The bucket for the workers of a group at one level. `levels` is the number of levels.
    static func bucket(_ group: GroupRow, _ level: UInt32, of levels: UInt32) -> BucketRow {
        level == noLevel ? .none : BucketRow(group.rawValue * levels + level)
    }

    mutating func setFreeSlots(_ worker: WorkerRow, _ free: UInt32) {
        let old = members[Int(worker)].freeSlots
        members[Int(worker)].freeSlots = free
        freeSlots += Int(free) - Int(old)
        let group = members[Int(worker)].group
        groups[group].freeSlots = groups[group].freeSlots + free - old
    }

    mutating func moveOpen(_ worker: WorkerRow, to level: UInt32) {
        let group = members[Int(worker)].group
        let (old, new) = (openWorkers.bucket(of: worker), Self.bucket(group, level, of: Self.levels))
        guard old != new else { return }
        openWorkers.move(worker, to: new)
        if old != .none, openWorkers.first(old) == .none {
            setOpen(group, old.rawValue % Self.levels, false)
        }
        if new != .none { setOpen(group, level, true) }
    }

    private mutating func setOpen(_ group: GroupRow, _ level: UInt32, _ isSet: Bool) {
        let bit: UInt64 = 1 << UInt64(level % 64)
        if level < 64 {
            if isSet { groups[group].low |= bit } else { groups[group].low &= ~bit }
        } else {
            if isSet { groups[group].high |= bit } else { groups[group].high &= ~bit }
        }
    }

    /// The lowest level at which the group has a worker; `levels` if it has none.
    func firstLevel(_ provider: GroupRow) -> UInt32 {
        let low = groups[provider].low
        if low != 0 { return UInt32(low.trailingZeroBitCount) }
        let high = groups[provider].high
        return high != 0 ? UInt32(64 + high.trailingZeroBitCount) : Self.levels
    }

    mutating func moveExcess(_ worker: WorkerRow, to level: UInt32) {
        let group = members[Int(worker)].group
        let new = Self.bucket(group, level, of: Self.excessLevels)
        let old = excessWorkers.bucket(of: worker)
        guard old != new else { return }
        excessWorkers.move(worker, to: new)
        if old != .none, excessWorkers.first(old) == .none {
            groups[group].excess &= ~(1 << UInt64(old.rawValue % Self.excessLevels))
        }
        if new != .none { groups[group].excess |= 1 << UInt64(level) }
    }

    /// The worker of a group from which most can be stolen; none if there is nothing to steal.
    func victim(ofGroup owner: GroupRow) -> WorkerRow {
        let excess = groups[owner].excess
        guard excess != 0 else { return .none }
        let level = UInt32(63 - excess.leadingZeroBitCount)
        return excessWorkers.first(Self.bucket(owner, level, of: Self.excessLevels))
    }
}
