// The objects of one store. Every change passes the subscript, which keeps the totals and the order of
// eviction up to date.

import TaskModel

struct StoredObject {
    enum Memory: BitwiseCopyable {
        case absent
        /// On its way from another store, or from the disk. It has its room already.
        case requested, reading
        case present
    }

    enum Disk: BitwiseCopyable {
        case absent, writing, written
    }

    let id: ObjectID
    let bytes: Int
    var memory: Memory
    var disk = Disk.absent
    var isKept: Bool
    /// The directory has been told that this copy is gone. It only stays while it is in use.
    var isFreed = false
    /// The granted claims that pin it.
    var claims: [ClaimKey] = []
    /// Its latest entry in an eviction queue.
    fileprivate var stamp: UInt64 = 0

    init(_ object: SizedObject, memory: Memory, isKept: Bool) {
        id = object.id
        bytes = object.bytes
        self.memory = memory
        self.isKept = isKept
    }

    /// Whether the directory may count on all its bytes being here.
    var isComplete: Bool { !isFreed && (memory == .present || disk == .written) }
    var isAtDisk: Bool { memory == .reading || disk == .writing }

    /// Nil if it cannot leave the memory now.
    var eviction: Eviction? {
        guard memory == .present, claims.isEmpty, disk != .writing, !isFreed else { return nil }
        return !isKept ? .drop : disk == .written ? .unload : .write
    }
}

/// What it takes to get an object out of the memory.
enum Eviction: Int, CaseIterable, BitwiseCopyable {
    case drop, unload, write
}

struct ObjectTable: ~Copyable {
    /// Sizes in bytes, and numbers of objects.
    struct Totals: Equatable, BitwiseCopyable {
        var memory = 0
        var pinned = 0
        /// Kept, and only in memory.
        var unwritten = 0
        var writing = 0
        var reading = 0
        var disk = 0
        var kept = 0
        var inMemory = 0
        var atDisk = 0

        mutating func add(_ object: StoredObject, times sign: Int) {
            let bytes = sign * object.bytes
            if object.memory != .absent { memory += bytes }
            if object.memory != .absent { inMemory += sign }
            if !object.claims.isEmpty { pinned += bytes }
            if object.isKept, object.disk == .absent { unwritten += bytes }
            if object.disk == .writing { writing += bytes }
            if object.memory == .reading { reading += bytes }
            if object.disk != .absent { disk += bytes }
            if object.isKept { kept += sign }
            if object.isAtDisk { atDisk += sign }
        }
    }

    /// Least recently used first. An entry is void if the object has changed since.
    private struct Queue {
        var entries: [(id: ObjectID, stamp: UInt64)] = []
        var head = 0
    }

    private var table = DenseTable<ObjectID, StoredObject>()
    private(set) var totals = Totals()
    private var queues = [Queue](repeating: Queue(), count: Eviction.allCases.count)
    private var lastStamp: UInt64 = 0

    var all: [StoredObject] { table.rows }
    var count: Int { table.rows.count }

    subscript(id: ObjectID) -> StoredObject? {
        get { table[id] }
        _modify {
            var object = table.take(id)
            if let object { totals.add(object, times: -1) }
            let before = object?.eviction
            yield &object
            if let object { insert(object, isNewInQueue: object.eviction != before) }
        }
    }

    /// The next object to evict in this way.
    mutating func oldest(_ eviction: Eviction) -> StoredObject? {
        let index = eviction.rawValue
        while queues[index].head < queues[index].entries.count {
            if let object = current(queues[index].entries[queues[index].head], eviction) { return object }
            queues[index].head += 1
        }
        return nil
    }

    private func current(_ entry: (id: ObjectID, stamp: UInt64), _ eviction: Eviction) -> StoredObject? {
        guard let object = self[entry.id], object.stamp == entry.stamp else { return nil }
        return object.eviction == eviction ? object : nil
    }

    private mutating func insert(_ object: StoredObject, isNewInQueue: Bool) {
        totals.add(object, times: 1)
        table.insert(object, at: object.id)
        guard isNewInQueue, let eviction = object.eviction else { return }
        lastStamp += 1
        let (index, stamp) = (eviction.rawValue, lastStamp)
        table[object.id]?.stamp = stamp
        queues[index].entries.append((object.id, stamp))
        guard queues[index].entries.count > 2 * count + 64 else { return }
        let valid = queues[index].entries.filter { current($0, eviction) != nil }
        queues[index] = Queue(entries: valid)
    }
}
