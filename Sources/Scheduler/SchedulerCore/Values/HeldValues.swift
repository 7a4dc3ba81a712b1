// Tracks which workers hold which values, so that a value is sent to a worker only once and tasks can be
// placed near their data.
//
// Only values of at least `Limits.heldValueBytesMin` have a row here. The server stores the bytes. Each copy
// on a worker is a *holder*, which is in two doubly linked lists: that of its value and that of its worker.
// So removing a value or a lost worker takes time in proportion to the copies involved.
//
// A worker never drops a value by itself, so this table always matches what the worker has. The space of a
// worker is divided into two halves. The worker fills one with the values that it produces. The other is for
// values that are sent to it, which this table accounts for.
//
// Stored values are the exception. The object stores manage their space, and their holders are only noted
// here for the placement of tasks. They count as produced there.

import TaskModel

typealias ValueRow = Row<HeldValue>
typealias HolderRow = Row<Holder>

struct HeldValue: BitwiseCopyable {
    /// The row of the task that produced the value; none if this row is unused.
    var task: TaskRow
    var bytes: UInt32
    /// The first holder. For unused rows, the number of the next unused one.
    var first: HolderRow
    var holders: UInt32
}

struct Holder: BitwiseCopyable {
    /// The row of the value; none if this row is unused.
    var value: ValueRow
    var worker: WorkerRow
    /// Whether the value was produced on this worker; otherwise it was sent there.
    var isMaker: Bool
    /// Also links the free list.
    var nextOfValue: HolderRow
    var previousOfValue: HolderRow
    var nextOfWorker: HolderRow
    var previousOfWorker: HolderRow
}

struct HeldValues: ~Copyable {
    struct Share: BitwiseCopyable {
        /// The first holder on this worker.
        var first = HolderRow.none
        var sentBytes: UInt64 = 0
    }

    private(set) var rows: [HeldValue] = []
    private(set) var holders: [Holder] = []
    /// One entry per row of the worker table.
    private(set) var shares: [Share] = []
    private var freeValue = ValueRow.none
    private var freeHolder = HolderRow.none
    /// Finds a holder by value and worker.
    private var holderOf: [UInt64: HolderRow] = [:]

    /// How many bytes of values can be sent to one worker and kept there.
    var sentBytesMax = UInt64(Limits.heldValuesBytesMax / 2)

    subscript(value: ValueRow) -> HeldValue { rows[value] }
    func holder(_ row: HolderRow) -> Holder { holders[row] }

    func isHeld(_ value: ValueRow, by worker: WorkerRow) -> Bool { holderOf[key(value, worker)] != nil }

    private func key(_ value: ValueRow, _ worker: WorkerRow) -> UInt64 {
        UInt64(value.rawValue) << 32 | UInt64(worker.rawValue)
    }

    /// Adds the value of a task. It has no holders yet.
    mutating func add(task: TaskRow, bytes: UInt32) -> ValueRow {
        let value = HeldValue(task: task, bytes: bytes, first: .none, holders: 0)
        guard freeValue != .none else {
            rows.append(value)
            return ValueRow(rows.count - 1)
        }
        let row = freeValue
        freeValue = ValueRow(rows[row].first.rawValue)
        rows[row] = value
        return row
    }

    /// Records that the worker produced the value and keeps it.
    mutating func hold(_ value: ValueRow, byMaker worker: WorkerRow) { insert(value, worker, isMaker: true) }

    /// Records that the value is about to be sent to the worker, which will keep it.
    /// - Returns: false if the worker has no space for it.
    mutating func hold(_ value: ValueRow, bySending worker: WorkerRow) -> Bool {
        let bytes = UInt64(rows[value].bytes)
        guard rows[value].holders < Limits.holdersPerValueMax,
            sentBytes(worker) + bytes <= sentBytesMax
        else { return false }
        insert(value, worker, isMaker: false)
        return true
    }

    func sentBytes(_ worker: WorkerRow) -> UInt64 {
        worker < shares.count ? shares[Int(worker)].sentBytes : 0
    }

    private mutating func insert(_ value: ValueRow, _ worker: WorkerRow, isMaker: Bool) {
        while shares.count <= Int(worker) { shares.append(Share()) }
        let holder = Holder(
            value: value, worker: worker, isMaker: isMaker, nextOfValue: rows[value].first,
            previousOfValue: .none, nextOfWorker: shares[Int(worker)].first, previousOfWorker: .none)
        let row: HolderRow
        if freeHolder != .none {
            row = freeHolder
            freeHolder = holders[row].nextOfValue
            holders[row] = holder
        } else {
            row = HolderRow(holders.count)
            holders.append(holder)
        }
        if holder.nextOfValue != .none { holders[holder.nextOfValue].previousOfValue = row }
        if holder.nextOfWorker != .none { holders[holder.nextOfWorker].previousOfWorker = row }
        rows[value].first = row
        rows[value].holders += 1
        shares[Int(worker)].first = row
        if !isMaker { shares[Int(worker)].sentBytes += UInt64(rows[value].bytes) }
        let former = holderOf.updateValue(row, forKey: key(value, worker))
        precondition(former == nil, "a worker holds a value once")
    }

    /// Removes the first holder of the value. Returns its worker, or none if there was no holder.
    mutating func removeFirst(of value: ValueRow) -> WorkerRow {
        let holder = rows[value].first
        return holder == .none ? .none : unlink(holder).worker
    }

    /// The worker does not hold the value any more, if it did.
    mutating func remove(_ value: ValueRow, from worker: WorkerRow) {
        if let holder = holderOf[key(value, worker)] { _ = unlink(holder) }
    }

    /// Removes a value, which must have no holders.
    mutating func remove(_ value: ValueRow) {
        precondition(rows[value].holders == 0, "a value that is gone is held nowhere")
        rows[value] = HeldValue(task: .none, bytes: 0, first: HolderRow(freeValue.rawValue), holders: 0)
        freeValue = value
    }

    /// Removes all holders on a lost worker.
    mutating func lose(_ worker: WorkerRow) {
        guard worker < shares.count else { return }
        while shares[Int(worker)].first != .none { _ = unlink(shares[Int(worker)].first) }
    }

    private mutating func unlink(_ row: HolderRow) -> Holder {
        let holder = holders[row]
        if holder.previousOfValue == .none {
            rows[holder.value].first = holder.nextOfValue
        } else {
            holders[holder.previousOfValue].nextOfValue = holder.nextOfValue
        }
        if holder.nextOfValue != .none {
            holders[holder.nextOfValue].previousOfValue = holder.previousOfValue
        }
        if holder.previousOfWorker == .none {
            shares[Int(holder.worker)].first = holder.nextOfWorker
        } else {
            holders[holder.previousOfWorker].nextOfWorker = holder.nextOfWorker
        }
        if holder.nextOfWorker != .none {
            holders[holder.nextOfWorker].previousOfWorker = holder.previousOfWorker
        }
        rows[holder.value].holders -= 1
        if !holder.isMaker {
            shares[Int(holder.worker)].sentBytes -= UInt64(rows[holder.value].bytes)
        }
        holderOf[key(holder.value, holder.worker)] = nil
        holders[row].value = .none
        holders[row].nextOfValue = freeHolder
        freeHolder = row
        return holder
    }

    /// For the invariants: whether the index contains exactly the existing holders.
    func isIndexed(_ used: Int) -> Bool { holderOf.count == used }
}
