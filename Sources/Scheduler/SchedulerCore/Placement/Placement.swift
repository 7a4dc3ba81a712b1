// What placement knows about the workers: which tasks each one can run, how loaded it is, and which
// resources it has left.
//
// Placing a task must not take longer with ten thousand workers than with one, so nothing here iterates over
// all workers. Workers that serve the same requirements form a *group*; a cluster has only a few groups.
// Each group keeps its workers in buckets by load level. Workers below `freeLevels` have a free slot, and
// are ordered by the share of busy slots. Above that, all slots are busy, and workers are ordered by the
// amount of prefetched work. Workers at the last level are full, and only accept tasks that overtake
// prefetched ones. Workers that accept nothing are in no bucket. Finding the best bucket is a search in two
// machine words, and the workers in a bucket take turns. Workers that hold more tasks than they run are also
// in a second set of buckets, by the binary logarithm of the excess.
//
// Resources: a worker runs at most `slots` attempts at once, and together they never take more than it has.
// While a worker has only plain tasks and a cpu for each slot, the limit on slots ensures this, and tasks
// can be prefetched. Otherwise the worker is *counted*: it only holds tasks that it can run at once.
//
// Related files: Levels (load levels), PlacementStrategy (choice of the worker), RoomSearch (workers with
// room for tasks that are not plain), Devices (GPUs), WorkStealing.

import TaskModel

/// The load of a worker.
struct WorkerLoad: BitwiseCopyable {
    var slots: UInt32
    var held: UInt32
    var weight: UInt32
    /// The number of attempts that could be stolen.
    var excess: UInt32
}

typealias GroupRow = Row<Placement.WorkerGroup>

struct Placement: ~Copyable {
    private let inPlace = InPlace()

    struct Member: BitwiseCopyable {
        var group = GroupRow.none
        var load = WorkerLoad(slots: 0, held: 0, weight: 0, excess: 0)
        /// The number that is included in the group's total.
        var freeSlots: UInt32 = 0
        /// The number of attempts that are not plain.
        var special: UInt32 = 0
        /// Whether it has fewer cpus than slots.
        var isTight = false
        var pauses: PauseReasons = []
        /// The requirement for which the worker is reserved, or none.
        var reservedFor = RequirementID.none
        /// The last requirement for which it was reserved, until it gets a task with another one; or none.
        var lastKeptFor = RequirementID.none

        var isCounted: Bool { isTight || special > 0 }
    }

    struct Room: BitwiseCopyable {
        var total = Resources()
        /// The resources of attempts that are not plain. For GPUs, see `countDevices`.
        var taken = Resources()
        /// The resources that blocked attempts do not use for now.
        var lent = Resources()
    }

    struct WorkerGroup {
        var requirements: [RequirementID]
        var backend = Backends.native
        var workers: UInt32 = 0
        var paused: UInt32 = 0
        var slots: UInt32 = 0
        var freeSlots: UInt32 = 0
        /// Bit sets of the load levels (`low`, `high`) and of the levels of excess at which the group has
        /// workers.
        var low: UInt64 = 0
        var high: UInt64 = 0
        var excess: UInt64 = 0
    }

    private struct GroupKey: Hashable {
        var requirements: [RequirementID]
        var backend: UInt8
    }

    struct Reservation: BitwiseCopyable {
        var requirement: RequirementID
        var worker: WorkerRow
    }

    var groups: [WorkerGroup] = []
    /// The backends whose workers the present choice may use.
    var usable = BackendSet.all
    private var freeGroups: [GroupRow] = []
    private var groupOf: [GroupKey: GroupRow] = [:]
    /// The groups that serve each requirement.
    private(set) var providers: [[GroupRow]] = []
    var members: [Member] = []
    var rooms: [Room] = []
    var devices = DeviceTable()
    private(set) var offers: [Offer?] = []
    var openWorkers = WorkerBuckets()
    var excessWorkers = WorkerBuckets()
    /// The workers of each group.
    var groupWorkers = WorkerBuckets()
    /// One index per kind of resource that any task has asked for.
    var indexes: [RoomIndex] = []
    var indexOfKind = [Int?](repeating: nil, count: Limits.resourceKindsMax)
    var reservations: [Reservation] = []
    var lastResorts: [LastResort] = []
    var hasFreed = false
    /// The worker that was just chosen because it was reserved, until it holds the attempt; or none.
    var servedByReservation = WorkerRow.none
    var freeSlots = 0
    /// The number of workers that have not been removed.
    private(set) var workerCount = 0

    // MARK: Members

    mutating func add(
        _ worker: WorkerRow, _ offer: Offer, _ demands: borrowing Demands, load: WorkerLoad, backend: UInt8
    ) {
        while members.count <= Int(worker) {
            members.append(Member())
            rooms.append(Room())
            offers.append(nil)
        }
        let cpu = Resources.plain[Resources.cpu]
        members[Int(worker)] = Member(load: load)
        members[Int(worker)].isTight = offer.resources[Resources.cpu] < UInt64(load.slots) * cpu
        rooms[Int(worker)] = Room(total: offer.resources)
        offers[Int(worker)] = offer
        devices.open(worker, gpus: offer.resources[Resources.gpu])
        workerCount += 1
        enter(worker, group(serving: offer.served(demands), backend))
    }

    mutating func remove(_ worker: WorkerRow) {
        guard members[Int(worker)].group != .none else { return }
        cancelReservation(of: worker)
        leaveGroup(worker)
        workerCount -= 1
        lastResorts.removeAll { $0.worker == worker }
    }

    /// Regroups the workers that can serve a new requirement. O(workers).
    mutating func serve(_ requirement: RequirementID, _ demands: borrowing Demands) {
        var movedTo = [GroupRow](repeating: .none, count: groups.count)
        for index in members.indices where members[index].group != .none {
            let (worker, old) = (WorkerRow(index), members[index].group)
            guard let offer = offers[index], offer.serves(requirement, demands) else { continue }
            if movedTo[Int(old)] == .none {
                let requirements = (groups[old].requirements + [requirement]).sorted()
                movedTo[Int(old)] = group(serving: requirements, groups[old].backend)
            }
            leaveGroup(worker)
            enter(worker, movedTo[Int(old)])
        }
    }

    /// Regroups the workers without requirements that no longer exist. O(workers + groups × requirements).
    mutating func stopServing(_ retired: Set<RequirementID>) {
        let remaining = groups.map { $0.requirements.filter { !retired.contains($0) } }
        var movedTo = [GroupRow](repeating: .none, count: groups.count)
        for index in members.indices where members[index].group != .none {
            let (worker, old) = (WorkerRow(index), members[index].group)
            if retired.contains(members[index].reservedFor) { cancelReservation(of: worker) }
            if retired.contains(members[index].lastKeptFor) { members[index].lastKeptFor = .none }
            if remaining[Int(old)].count == groups[old].requirements.count { continue }
            if movedTo[Int(old)] == .none {
                movedTo[Int(old)] = group(serving: remaining[Int(old)], groups[old].backend)
            }
            leaveGroup(worker)
            enter(worker, movedTo[Int(old)])
        }
    }

    private mutating func enter(_ worker: WorkerRow, _ group: GroupRow) {
        members[Int(worker)].group = group
        groups[group].workers += 1
        if !members[Int(worker)].pauses.isEmpty { groups[group].paused += 1 }
        groups[group].slots += members[Int(worker)].load.slots
        groupWorkers.move(worker, to: BucketRow(group.rawValue))
        update(worker, members[Int(worker)].load)
    }

    private mutating func leaveGroup(_ worker: WorkerRow) {
        let group = members[Int(worker)].group
        moveOpen(worker, to: Self.noLevel)
        moveExcess(worker, to: Self.noLevel)
        setFreeSlots(worker, 0)
        for position in indexes.indices { indexes[position].move(worker, of: group, to: Self.noLevel) }
        groupWorkers.move(worker, to: .none)
        groups[group].workers -= 1
        if !members[Int(worker)].pauses.isEmpty { groups[group].paused -= 1 }
        groups[group].slots -= members[Int(worker)].load.slots
        members[Int(worker)].group = .none
        if groups[group].workers == 0 { freeGroup(group) }
    }

    // MARK: Groups

    private mutating func group(serving requirements: [RequirementID], _ backend: UInt8) -> GroupRow {
        let key = GroupKey(requirements: requirements, backend: backend)
        if let known = groupOf[key] { return known }
        let made: GroupRow
        if let free = freeGroups.popLast() {
            made = free
            groups[made] = WorkerGroup(requirements: requirements, backend: backend)
        } else {
            made = GroupRow(groups.count)
            groups.append(WorkerGroup(requirements: requirements, backend: backend))
            openWorkers.addBuckets(Int(Self.levels))
            excessWorkers.addBuckets(Int(Self.excessLevels))
            groupWorkers.addBuckets(1)
            for position in indexes.indices { indexes[position].addGroups(upTo: groups.count) }
        }
        groupOf[key] = made
        for requirement in requirements {
            while providers.count <= Int(requirement) { providers.append([]) }
            providers[Int(requirement)].append(made)
        }
        return made
    }

    /// Frees a group whose last worker has left.
    private mutating func freeGroup(_ group: GroupRow) {
        let requirements = groups[group].requirements
        groupOf[GroupKey(requirements: requirements, backend: groups[group].backend)] = nil
        for requirement in requirements { providers[Int(requirement)].removeAll { $0 == group } }
        groups[group] = WorkerGroup(requirements: [])
        freeGroups.append(group)
    }

    // MARK: Queries

    /// The requirements that a worker serves, in order.
    func requirements(of worker: WorkerRow) -> [RequirementID] {
        let group = members[Int(worker)].group
        return group == .none ? [] : groups[group].requirements
    }

    /// Whether any worker serves the requirement, even if it is full.
    func isServed(_ requirement: RequirementID) -> Bool {
        requirement < providers.count && !providers[Int(requirement)].isEmpty
    }

    /// The number of workers that serve the requirement.
    func providerCount(_ requirement: RequirementID) -> UInt32 {
        guard requirement < providers.count else { return 0 }
        var count: UInt32 = 0
        for provider in providers[Int(requirement)] { count += groups[provider].workers }
        return count
    }

    /// The total number of slots of these workers.
    func slots(_ requirement: RequirementID) -> UInt32 {
        guard requirement < providers.count else { return 0 }
        var count: UInt32 = 0
        for provider in providers[Int(requirement)] { count += groups[provider].slots }
        return count
    }

    var groupRows: LazyMapSequence<Range<Int>, GroupRow> { groups.indices.lazy.map { GroupRow($0) } }
    func freeSlots(ofGroup thief: GroupRow) -> UInt32 { groups[thief].freeSlots }

    /// Whether the workers of this group can run tasks with this requirement.
    func canRun(_ requirement: RequirementID, ofGroup thief: GroupRow) -> Bool {
        guard requirement < providers.count else { return false }
        for provider in providers[Int(requirement)] where provider == thief { return true }
        return false
    }
}
