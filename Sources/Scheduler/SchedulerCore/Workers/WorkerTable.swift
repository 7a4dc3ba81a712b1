// The sessions of workers, as rows of a dense array. Each row has the list of the attempts that the worker
// holds, oldest first, which is the order in which it starts them.

import TaskModel

typealias WorkerRow = Row<WorkerRecord>

struct WorkerRecord: BitwiseCopyable {
    var generation: UInt32 = 0
    var isOpen = false
    var isDraining = false
    /// Whether it fetches stored values itself.
    var hasStore = false
    /// The number of its backend; see `Backends.swift`.
    var backend = Backends.native
    var id = SessionID(0)
    /// Includes those that blocked attempts have released.
    var slots: UInt32 = 0
    /// How many attempts have released their slots; see `BlockedTasks.swift`.
    var lent: UInt32 = 0
    var held = TaskList()
    /// They are not among `held`, because they take no slot; see `GuestGroups.swift`.
    var guests = TaskList()
    /// The total weight of the attempts that it holds; see `Estimates`.
    var load: UInt32 = 0
    /// The total expected run time of these attempts, in microseconds.
    var expected: UInt64 = 0
    /// How many of these attempts are known to be running.
    var started: UInt32 = 0
    /// Whether it may hold reports back, so that other attempts than these may be running.
    var gathers = false
    /// The lane of which it was given more than the usual work; see `Gathering.swift`.
    var backlog: LaneRow?
    /// How many of these attempts are being retracted.
    var retracting: UInt32 = 0
    var finished: UInt64 = 0
    /// Attempts that were assigned from this time on have not reached it.
    var cutOffAt = Instant.distantFuture
    /// Attempts that follow others on this worker, and their total expected run time in microseconds; see
    /// `Chains.swift`.
    var following = TaskList()
    var followingWork: UInt64 = 0

    /// How many attempts are waiting behind running ones, as far as the scheduler knows.
    var excess: UInt32 {
        let busy = max(slots, started) + retracting
        return held.count > busy ? held.count - busy : 0
    }
}

struct WorkerTable: ~Copyable {
    private(set) var rows: [WorkerRecord] = []
    private var free: [WorkerRow] = []
    /// Rows that may not be used yet.
    private var vacated: [WorkerRow] = []
    private var rowOf: [SessionID: WorkerRow] = [:]
    /// The number of attempts that workers hold, by priority level.
    var heldOfLevel = [UInt32](repeating: 0, count: ReadyQueues.levels)
    /// The number of workers where tasks run inside others; see `InnerTasks.swift`.
    var crowded = 0
    /// The last task for which a worker had to give its backlog back.
    var emptiedFor: TaskHandle?

    subscript(row: WorkerRow) -> WorkerRecord {
        @inline(__always) get { rows[row] }
        @inline(__always) _modify { yield &rows[row] }
    }

    var openCount: Int { rows.count - free.count - vacated.count }

    func handle(_ row: WorkerRow) -> WorkerHandle {
        WorkerHandle(row, generation: rows[row].generation)
    }

    func isCurrent(_ handle: WorkerHandle) -> Bool {
        handle.row < rows.count && rows[handle.row].generation == handle.generation
            && rows[handle.row].isOpen
    }

    func find(_ id: SessionID) -> WorkerRow? { rowOf[id] }

    mutating func open(_ id: SessionID, slots: UInt32) -> WorkerRow {
        precondition(rowOf[id] == nil, "a worker is opened once")
        precondition(slots > 0 && slots <= Limits.slotsPerWorkerMax, "slots within Limits.slotsPerWorkerMax")
        let row: WorkerRow
        if let last = free.popLast() {
            row = last
        } else {
            row = WorkerRow(rows.count)
            rows.append(WorkerRecord())
        }
        rows[row].isOpen = true
        rows[row].id = id
        rows[row].slots = slots
        rowOf[id] = row
        return row
    }

    mutating func close(_ row: WorkerRow) {
        precondition(
            rows[row].held.count == 0 && rows[row].following.count == 0 && rows[row].guests.count == 0,
            "a closed worker holds nothing")
        let generation = rows[row].generation
        rowOf[rows[row].id] = nil
        rows[row] = WorkerRecord()
        rows[row].generation = generation &+ 1
        vacated.append(row)
    }

    /// The rows that were vacated before can be used again.
    mutating func reuseVacated() {
        if vacated.isEmpty { return }
        free += vacated
        vacated.removeAll(keepingCapacity: true)
    }
}
