// All tasks, as rows of one dense array. Vacant rows form a free list.
//
// Rows are linked by index into three kinds of lists: the free list, the tasks of a session, and one *place*
// list. The place of a task is either its ready lane or the worker that holds it, never both, so one pair of
// links suffices. Once the array has reached its largest size, no memory is allocated per task.

import TaskModel

typealias TaskRow = Row<TaskRecord>

/// Properties and requests of a task that do not depend on its phase.
struct TaskFlags: OptionSet, BitwiseCopyable {
    let rawValue: UInt16

    static let idempotent = TaskFlags(rawValue: 1 << 0)
    static let needsNeutral = TaskFlags(rawValue: 1 << 1)
    /// An internal task that converts a pickled value to neutral form.
    static let conversion = TaskFlags(rawValue: 1 << 2)
    /// The client will not use the outcome again.
    static let released = TaskFlags(rawValue: 1 << 3)
    /// The task will end as cancelled, whatever its attempt reports.
    static let cancelled = TaskFlags(rawValue: 1 << 4)
    /// The task will end as cancelled unless its current attempt has started.
    static let cancelledUnlessStarted = TaskFlags(rawValue: 1 << 5)
    /// The worker reported that the current attempt is running.
    static let started = TaskFlags(rawValue: 1 << 6)
    /// The worker was asked to return the current attempt.
    static let retracting = TaskFlags(rawValue: 1 << 7)
    /// There is a timer for the task's deadline.
    static let hasDeadline = TaskFlags(rawValue: 1 << 8)
    /// The deadline passed while a worker had the task. It will end as timed out, whatever its attempt
    /// reports.
    static let expired = TaskFlags(rawValue: 1 << 9)

    /// When the current attempt was placed, it had to wait for others or for the store, and its session had
    /// no other task on any worker.
    static let alone = TaskFlags(rawValue: 1 << 10)
    /// Some of its dependencies have large values.
    static let needsLargeValues = TaskFlags(rawValue: 1 << 11)
    /// It was put before the other tasks of its lane.
    static let triedAgain = TaskFlags(rawValue: 1 << 12)
    /// It is in the tree of its lane, not in the list.
    static let inTree = TaskFlags(rawValue: 1 << 13)

    /// It waits for tasks that it submitted, and has released its slot; see `BlockedTasks.swift`.
    static let blocked = TaskFlags(rawValue: 1 << 14)
    /// It was blocked and continues, in addition to the attempt that has its slot now.
    static let resumed = TaskFlags(rawValue: 1 << 15)

    /// The flags that apply to a single attempt.
    static let ofAttempt: TaskFlags = [.started, .retracting, .alone, .blocked, .resumed]
    /// The flags that apply while the task is in a lane.
    static let ofQueue: TaskFlags = [.triedAgain, .inTree]
    static let anyCancel: TaskFlags = [.cancelled, .cancelledUnlessStarted]
    /// The task will have no further attempts.
    static let unwanted: TaskFlags = [.cancelled, .cancelledUnlessStarted, .expired]
}

/// A row of the table. The fields are ordered by size, to avoid padding.
struct TaskRecord: BitwiseCopyable {
    var phase: Phase
    /// Whether an attempt that is over may have called the function. It fits into the padding of `phase`.
    var mayHaveRun = false
    var sequence: UInt64
    var submitted: Instant
    var generation: UInt32
    var session: SessionRow
    var function: FunctionKey
    var requirement: RequirementID
    /// The number of the current or latest attempt.
    var attempt: UInt32
    /// The lane where the task queues when it is ready.
    var lane: LaneRow
    /// The links of the lane's list, the lane's tree, or the worker's list.
    var next: TaskRow
    var previous: TaskRow
    var nextOfSession: TaskRow
    var previousOfSession: TaskRow
    /// The first edge to a task that depends on this one; none if no unended task does.
    var consumers: EdgeRow
    /// The first edge to a task that this one depends on; none once this task has ended.
    var producers: EdgeRow
    /// For a conversion, the task whose value it converts.
    var source: TaskRow
    /// The row in `RetryPolicies`; none if the task is retried without delay.
    var policy: PolicyRow
    var flags: TaskFlags
    var retriesLeft: UInt16
    var losses: Losses
    var crashes: UInt8
    var steals: UInt8
    var priority: Int8
}

/// The ends of a place list.
struct TaskList: BitwiseCopyable {
    var head = TaskRow.none
    var tail = TaskRow.none
    var count: UInt32 = 0
}

struct TaskTable: ~Copyable {
    private(set) var rows: [TaskRecord] = []
    private var free = TaskRow.none
    /// The first and the last row of those that are vacant and may not be used yet.
    private var vacated = TaskRow.none
    private var lastVacated = TaskRow.none
    /// The number of rows in each phase.
    private(set) var counts = [Int](repeating: 0, count: TaskPhase.allCases.count)

    subscript(row: TaskRow) -> TaskRecord {
        @inline(__always) get { rows[row] }
        @inline(__always) _modify { yield &rows[row] }
    }

    var known: Int { rows.count - counts[Int(TaskPhase.vacant.rawValue)] }

    func handle(_ row: TaskRow) -> TaskHandle {
        TaskHandle(row, generation: rows[row].generation)
    }

    func isCurrent(_ handle: TaskHandle) -> Bool {
        guard handle.row < rows.count, rows[handle.row].generation == handle.generation else {
            return false
        }
        if case .vacant = rows[handle.row].phase { return false }
        return true
    }

    /// Returns a row for a new task, in the phase `waiting`. The caller must set all fields except phase and
    /// generation.
    mutating func allocate() -> TaskRow {
        let row: TaskRow
        if free != .none {
            row = free
            guard case .vacant(let next) = rows[row].phase else {
                preconditionFailure("free row in use")
            }
            free = next
        } else {
            row = TaskRow(rows.count)
            rows.append(TaskRecord.fresh)
            counts[Int(TaskPhase.vacant.rawValue)] += 1
        }
        enter(.waiting(missing: 0), row)
        return row
    }

    /// Frees the row, which may then be used for another task.
    mutating func vacate(_ row: TaskRow) {
        enter(.vacant(next: vacated), row)
        if vacated == .none { lastVacated = row }
        vacated = row
        // The top bit stays 0, because internal sequence numbers consist of generation and row.
        rows[row].generation = (rows[row].generation + 1) & 0x7FFF_FFFF
    }

    /// The rows that were vacated before can be used again.
    mutating func reuseVacated() {
        guard vacated != .none else { return }
        update(.vacant(next: free), lastVacated)
        free = vacated
        vacated = .none
    }

    /// Changes the phase. There is no other way to do that.
    mutating func enter(_ phase: Phase, _ row: TaskRow) {
        let (old, new) = (rows[row].phase.name, phase.name)
        precondition(Lifecycle.cause(from: old, to: new) != nil, "no such transition of a task")
        counts[Int(old.rawValue)] -= 1
        counts[Int(new.rawValue)] += 1
        rows[row].phase = phase
    }

    /// Changes the data of the current phase.
    mutating func update(_ phase: Phase, _ row: TaskRow) {
        precondition(rows[row].phase.name == phase.name, "an update stays in its phase")
        rows[row].phase = phase
    }
}

extension TaskTable {
    mutating func append(_ row: TaskRow, to list: inout TaskList) {
        self[row].previous = list.tail
        self[row].next = .none
        if list.tail == .none { list.head = row } else { self[list.tail].next = row }
        list.tail = row
        list.count += 1
    }

    mutating func prepend(_ row: TaskRow, to list: inout TaskList) {
        self[row].previous = .none
        self[row].next = list.head
        if list.head == .none { list.tail = row } else { self[list.head].previous = row }
        list.head = row
        list.count += 1
    }

    mutating func unlink(_ row: TaskRow, from list: inout TaskList) {
        let (next, previous) = (self[row].next, self[row].previous)
        if previous == .none { list.head = next } else { self[previous].next = next }
        if next == .none { list.tail = previous } else { self[next].previous = previous }
        list.count -= 1
    }

    mutating func link(_ row: TaskRow, toSession first: inout TaskRow) {
        self[row].nextOfSession = first
        self[row].previousOfSession = .none
        if first != .none { self[first].previousOfSession = row }
        first = row
    }

    mutating func unlink(_ row: TaskRow, fromSession first: inout TaskRow) {
        let (next, previous) = (self[row].nextOfSession, self[row].previousOfSession)
        if previous == .none { first = next } else { self[previous].nextOfSession = next }
        if next != .none { self[next].previousOfSession = previous }
    }
}

extension TaskRecord {
    /// A conversion or a recomputation. It is not recorded, and no client knows it.
    var isInternal: Bool { sequence & Scheduler.internalBit != 0 }

    static var fresh: TaskRecord {
        TaskRecord(
            phase: .vacant(next: .none), sequence: 0, submitted: .origin, generation: 0, session: .none,
            function: FunctionKey(0), requirement: RequirementID(0), attempt: 0, lane: .none, next: .none,
            previous: .none,
            nextOfSession: .none, previousOfSession: .none, consumers: .none, producers: .none, source: .none,
            policy: .none, flags: [], retriesLeft: 0, losses: Losses(), crashes: 0, steals: 0, priority: 0)
    }
}

extension Scheduler {
    /// The memory of a task without dependencies, except for a few bytes in the index of its session.
    package static var bytesPerTask: Int { MemoryLayout<TaskRecord>.stride }

    /// The number of stored timers, including void ones.
    package var timersKept: Int { timers.heap.count }

    /// The number of pages in use for sequence numbers. Each takes a kilobyte.
    package var indexPages: Int { sequences.pagesInUse }
}
