// An index of workers with a free slot by their remaining amount of one resource. It is used to find a
// worker for tasks that do not simply take one cpu.
//
// Level n contains the workers with 2^n - 1 to 2^(n+1) - 2 left. So the workers at any level above that of
// the requested amount certainly have enough. The index for a kind is created when the first task asks for
// that kind, so a cluster in which no task asks for resources has no overhead.

import TaskModel

struct RoomIndex {
    static let levels: UInt32 = 64

    let kind: Int
    private var workers = WorkerBuckets()
    /// For each group, the levels at which it has workers, as a bit set.
    private var masks: [UInt64] = []

    init(kind: Int) { self.kind = kind }

    /// The number of workers with a free slot.
    var count: Int { workers.count }

    static func level(_ amount: UInt64) -> UInt32 { UInt32(63 - (amount + 1).leadingZeroBitCount) }

    mutating func addGroups(upTo count: Int) {
        while masks.count < count {
            masks.append(0)
            workers.addBuckets(Int(Self.levels))
        }
    }

    /// - Parameter level: `noLevel` if the worker has no free slot.
    mutating func move(_ worker: WorkerRow, of group: GroupRow, to level: UInt32) {
        let (old, new) = (workers.bucket(of: worker), Placement.bucket(group, level, of: Self.levels))
        guard old != new else { return }
        workers.move(worker, to: new)
        if old != .none, workers.first(old) == .none {
            masks[Int(group)] &= ~(1 << UInt64(old.rawValue % Self.levels))
        }
        if new != .none { masks[Int(group)] |= 1 << UInt64(level) }
    }

    /// The levels of a group at which workers may have enough, as a bit set.
    func levels(of group: GroupRow, from amount: UInt64) -> UInt64 {
        masks[Int(group)] & ~((1 << UInt64(Self.level(amount))) - 1)
    }

    func first(_ group: GroupRow, _ level: UInt32) -> WorkerRow {
        workers.first(Placement.bucket(group, level, of: Self.levels))
    }

    func next(_ worker: WorkerRow) -> WorkerRow { workers.next(worker) }
}
