// The sessions of clients, as rows of a dense array.
//
// All sequence numbers up to `watermark` have been submitted. So a single number is enough to recognise all
// duplicates. `accepted` follows when the store has confirmed the submissions.

import TaskModel

typealias SessionRow = Row<SessionRecord>

struct SessionRecord {
    var generation: UInt32 = 0
    var isOpen = false
    var id = SessionID(0)
    /// Distinguishes sessions with the same id.
    var incarnation: UInt64 = 0
    var tasksMax: UInt32 = 0
    var unfinished: UInt32 = 0
    /// How many attempts of its tasks are on workers.
    var held: UInt32 = 0
    var watermark: UInt64 = 0
    /// The last sequence number that the client was told, or is about to be told, is accepted.
    var accepted: UInt64 = 0
    /// The last task that came from the store, while it is open which of these have run; otherwise 0.
    var restoredUpTo: UInt64 = 0
    /// See `Suspensions.swift`.
    var suspendedUpTo: UInt64 = 0
    /// The number of submissions that the store has not confirmed.
    var unrecorded: UInt32 = 0
    /// Whether its client is a task. Such a task keeps its process while it waits for the tasks of this
    /// session.
    var isNested = false
    /// See `SingleAttempts.swift`.
    var forbidsRepeats = false
    /// See `Event.doubtsIgnored`.
    var ignoresDoubts = false
    /// Whether the session is in the list of those that are due to get an `accept`.
    fileprivate var isDirty = false
    var firstTask = TaskRow.none
    var firstLane = LaneRow.none
    /// While the session is being closed: the first task that may still have edges.
    var closingCursor = TaskRow.none
    var directory = SequenceDirectory()
    /// The rows of all workers that were ever assigned a task of this session, as a bit set.
    var workers: [UInt64] = []

    mutating func remember(worker: WorkerRow) {
        let word = Int(worker.rawValue / 64)
        while workers.count <= word { workers.append(0) }
        workers[word] |= 1 << UInt64(worker.rawValue % 64)
    }

    mutating func forget(worker: WorkerRow) {
        let word = Int(worker.rawValue / 64)
        if word < workers.count { workers[word] &= ~(1 << UInt64(worker.rawValue % 64)) }
    }
}

struct SessionTable: ~Copyable {
    private(set) var rows: [SessionRecord] = []
    private var free: [SessionRow] = []
    /// Rows that may not be used yet.
    private var vacated: [SessionRow] = []
    private var rowOf: [SessionID: SessionRow] = [:]
    /// Closed sessions that still have tasks, in the order in which they were closed.
    private(set) var closing: [SessionRow] = []
    /// Sessions that are due to get an `accept`.
    private var dirty: [SessionRow] = []

    subscript(row: SessionRow) -> SessionRecord {
        @inline(__always) _read { yield rows[row] }
        @inline(__always) _modify { yield &rows[row] }
    }

    var openCount: Int { rows.count - free.count - vacated.count - closing.count }

    func handle(_ row: SessionRow) -> SessionHandle {
        SessionHandle(row, generation: rows[row].generation)
    }

    func isCurrent(_ handle: SessionHandle) -> Bool {
        handle.row < rows.count && rows[handle.row].generation == handle.generation
            && rows[handle.row].isOpen
    }

    func find(_ id: SessionID) -> SessionRow? { rowOf[id] }

    mutating func open(_ id: SessionID, tasksMax: UInt32) -> SessionRow {
        precondition(rowOf[id] == nil, "a session is opened once")
        let row: SessionRow
        if let last = free.popLast() {
            row = last
        } else {
            row = SessionRow(rows.count)
            rows.append(SessionRecord())
        }
        rows[row].isOpen = true
        rows[row].id = id
        rows[row].tasksMax = tasksMax
        rowOf[id] = row
        return row
    }

    /// If the store has confirmed all submissions, everything up to the watermark is accepted.
    mutating func markAccepted(_ row: SessionRow) {
        if rows[row].unrecorded == 0 { rows[row].accepted = rows[row].watermark }
        if !rows[row].isDirty {
            rows[row].isDirty = true
            dirty.append(row)
        }
    }

    mutating func flushAccepts(into actions: inout [Action]) {
        for row in dirty {
            rows[row].isDirty = false
            guard rows[row].isOpen, rows[row].accepted > 0 else { continue }
            actions.append(.accept(handle(row), upTo: rows[row].accepted))
        }
        dirty.removeAll(keepingCapacity: true)
    }

    /// Makes the session's handle and id invalid. The row is kept until its tasks are gone.
    mutating func startClosing(_ row: SessionRow) {
        rowOf[rows[row].id] = nil
        rows[row].isOpen = false
        rows[row].closingCursor = rows[row].firstTask
        closing.append(row)
    }

    /// The first of `closing` has no tasks left.
    mutating func finishClosing() {
        let row = closing.removeFirst()
        let generation = rows[row].generation
        let isDirty = rows[row].isDirty
        rows[row] = SessionRecord()
        rows[row].generation = generation &+ 1
        // The session stays in the list of dirty sessions until the next flush.
        rows[row].isDirty = isDirty
        vacated.append(row)
    }

    /// The rows that were vacated before can be used again.
    mutating func reuseVacated() {
        if vacated.isEmpty { return }
        free += vacated
        vacated.removeAll(keepingCapacity: true)
    }

    /// Called before the row of a worker is reused.
    mutating func forget(worker: WorkerRow) {
        for index in rows.indices { rows[index].forget(worker: worker) }
    }
}
