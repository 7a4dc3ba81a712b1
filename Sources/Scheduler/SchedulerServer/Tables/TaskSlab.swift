import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// A record inside a received frame. It keeps the whole frame in memory, so that nothing needs to be copied.
struct StoredRecord {
    let frame: ReceivedFrame
    /// Where the body begins in part 0 of the frame.
    let bodyStart: UInt32
    let bodyCount: UInt32
    /// Index of the record's first attachment among those of the frame.
    let firstAttachment: UInt32
    let attachments: UInt16
    let flags: UInt8

    /// The record with its header.
    var whole: Range<Int> { Int(bodyStart) - Record.headerBytes..<Int(bodyStart) + Int(bodyCount) }

    init(_ record: Record, of frame: ReceivedFrame) {
        self.frame = frame
        bodyStart = UInt32(record.bodyStart)
        bodyCount = UInt32(record.bodyCount)
        firstAttachment = UInt32(record.firstAttachment)
        attachments = UInt16(record.attachments)
        flags = record.flags
    }

    var body: Range<Int> { Int(bodyStart)..<Int(bodyStart) + Int(bodyCount) }

    /// The size of the body and the attachments.
    var byteCount: Int {
        (0..<Int(attachments)).reduce(Int(bodyCount)) {
            $0 + frame.byteCount(of: 1 + Int(firstAttachment) + $1)
        }
    }
}

/// An outcome that the scheduler creates, because no worker's outcome describes the end of the task.
struct MadeOutcome {
    var status: OutcomeStatus
    var reason: OutcomeReason
    var attempt: UInt32
    var worker: SessionID
    var detail: String
    /// If a dependency failed, the first failure in the chain.
    var firstCause: FirstCause?
    var code: OutcomeCode?
}

/// What the server stores for each task, in addition to the core. There may be a million tasks, so every
/// byte counts.
struct TaskEntry {
    /// Sequence 0, which no task has, marks a free row.
    let id: TaskID
    let client: SessionHandle
    /// The submit record, until the arguments can be dropped. Arguments, dependencies and parent are read
    /// from it when they are needed. After that, the worker's `finished` record, or that of the dependency
    /// that failed.
    private var record: StoredRecord?
    private var isOutcome = false
    /// Whether the task counts towards the tasks of its function and the credit of its client.
    fileprivate(set) var isCharged = true
    /// Whether a `MadeOutcome` describes how the task ended.
    fileprivate(set) var isMade = false
    /// False if its client has been away, until the client says that it lacks the outcome.
    var isAwaited = true
    /// Whether the client has requested the value, even if it is large.
    var isWanted = false
    /// Whether the outcome was sent to the client without its value.
    var omitsValue = false
    /// Whether the client or an attempt may have got its large value, which then must not change.
    var isValueSeen = false
    var result: ResultFlags = []
    let function: FunctionKey
    /// Index in the session's `OptionTable`.
    let options: UInt32
    /// Payload bytes of the submission.
    let submissionBytes: UInt32
    /// The size of the outcome, if it is the one that a worker sent for this task.
    fileprivate(set) var outcomeBytes: UInt32 = 0
    /// The time from the submission of the task to the start of the attempt that ended it.
    fileprivate(set) var waitedMicroseconds: UInt32 = 0
    /// Where the last attempt ran and why, and how long the scheduler expected it to take; 0 if unknown.
    var choice = BackendChoice.native
    var estimatedMicroseconds: UInt32 = 0
    /// The last attempt that was assigned, and its worker, for the text of a `MadeOutcome`. 0 if there was
    /// none.
    var attempt: UInt32 = 0
    var worker = WorkerHandle(index: .max, generation: .max)

    /// - Parameter submission: nil for a conversion, which has none.
    init(
        id: TaskID, client: SessionHandle, submission: StoredRecord?, submissionBytes: UInt32,
        function: FunctionKey,
        options: UInt32
    ) {
        self.id = id
        self.client = client
        record = submission
        self.submissionBytes = submissionBytes
        self.function = function
        self.options = options
    }

    var submission: StoredRecord? { isOutcome ? nil : record }
    var outcome: StoredRecord? { isOutcome ? record : nil }

    /// Drops the arguments. Returns false if they had already been dropped.
    mutating func dropArguments() -> Bool {
        guard isCharged else { return false }
        isCharged = false
        if !isOutcome { record = nil }
        return true
    }

    mutating func take(outcome: StoredRecord?) {
        record = outcome
        isOutcome = true
    }

    /// Keeps the outcome without the other records of its frame.
    mutating func separateOutcome() {
        guard let outcome,
            outcome.frame.byteCount(of: 0) > 2 * outcome.whole.count
                || outcome.frame.attachmentCount > outcome.attachments
        else { return }
        record = outcome.detached()
    }

    fileprivate static var vacant: TaskEntry {
        TaskEntry(
            id: TaskID(session: SessionID(0), sequence: 0),
            client: SessionHandle(index: .max, generation: .max),
            submission: nil, submissionBytes: 0, function: FunctionKey(.max), options: 0)
    }
}

/// A table with the same indices as the core's task table: `TaskHandle.index` is the index here.
final class TaskSlab {
    // See `Tables.swift`.
    #if !DEBUG
        @safe @exclusivity(unchecked)
    #endif
    private var rows: [TaskEntry] = []
    /// The number of rows that hold a task.
    private(set) var count = 0
    /// The outcomes that the scheduler created. There are few of them, so they are stored apart from the
    /// rows.
    private var made: [UInt32: MadeOutcome] = [:]
    /// The total size of the outcomes that workers sent, including attachments.
    private(set) var outcomeBytes = 0
    /// The part of it that attached tasks share with their originals.
    private(set) var copiedBytes = 0

    func insert(_ entry: TaskEntry, at handle: TaskHandle) {
        let index = Int(handle.index)
        while rows.count < index { rows.append(.vacant) }
        precondition(!holds(handle), "a task handle was used again before `forget`")
        if index == rows.count { rows.append(entry) } else { rows[index] = entry }
        count += 1
    }

    func holds(_ handle: TaskHandle) -> Bool {
        Int(handle.index) < rows.count && rows[Int(handle.index)].id.sequence != 0
    }

    /// The row must hold a task.
    subscript(handle: TaskHandle) -> TaskEntry {
        _read { yield rows[Int(handle.index)] }
        _modify { yield &rows[Int(handle.index)] }
    }

    /// Stores a worker's outcome until the task is removed.
    func keep(_ outcome: StoredRecord, for handle: TaskHandle, waitedMicroseconds: UInt32) {
        let counted = UInt32(clamping: outcome.byteCount)
        outcomeBytes += Int(counted)
        if self[handle].result.contains(.attached) { copiedBytes += Int(counted) }
        self[handle].take(outcome: outcome)
        self[handle].outcomeBytes = counted
        self[handle].waitedMicroseconds = waitedMicroseconds
    }

    func made(_ handle: TaskHandle) -> MadeOutcome? { made[handle.index] }

    /// - Parameter payload: the outcome of the dependency that failed, whose exception is sent with this
    ///   outcome.
    func make(_ outcome: MadeOutcome, payload: StoredRecord?, for handle: TaskHandle) {
        made[handle.index] = outcome
        self[handle].take(outcome: payload)
        self[handle].isMade = true
    }

    func remove(_ handle: TaskHandle) {
        guard holds(handle) else { return }
        let index = Int(handle.index)
        outcomeBytes -= Int(rows[index].outcomeBytes)
        if rows[index].result.contains(.attached) { copiedBytes -= Int(rows[index].outcomeBytes) }
        if rows[index].isMade { made[handle.index] = nil }
        rows[index] = .vacant
        count -= 1
    }
}
