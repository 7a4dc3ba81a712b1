import TaskModel

/// Values that a worker keeps, so that they need not be sent again. The scheduler relies on them, so they are
/// dropped only on its request. Larger values are objects, and are in the worker's store instead.
struct HeldValues<Value> {
    private typealias Entry = (value: Value, bytes: Int, isMade: Bool)

    /// Half of it is for values that were made here. The scheduler manages the other half, for what it sends.
    private let bytesMax: Int
    private var sessions: [SessionID: [UInt64: Entry]] = [:]
    private var madeBytes = 0
    private(set) var sentBytes = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    var count: Int { sessions.values.reduce(0) { $0 + $1.count } }

    subscript(task: TaskID) -> Value? { sessions[task.session]?[task.sequence]?.value }

    mutating func update(_ task: TaskID, to value: Value) {
        sessions[task.session]?[task.sequence]?.value = value
    }

    /// Returns false if the value is too small to be worth it, or if there is no space for it.
    mutating func keep(made value: @autoclosure () -> Value, of task: TaskID, bytes: Int) -> Bool {
        guard bytes >= Limits.heldValueBytesMin, madeBytes + bytes <= bytesMax / 2 else { return false }
        keep((value(), bytes, isMade: true), of: task)
        return true
    }

    mutating func keep(sent value: Value, of task: TaskID, bytes: Int) {
        keep((value, bytes, isMade: false), of: task)
    }

    private mutating func keep(_ entry: Entry, of task: TaskID) {
        forget(task)
        sessions[task.session, default: [:]][task.sequence] = entry
        count(entry, 1)
    }

    mutating func forget(_ task: TaskID) {
        guard let entry = sessions[task.session]?.removeValue(forKey: task.sequence) else { return }
        count(entry, -1)
        if sessions[task.session]?.isEmpty == true { sessions[task.session] = nil }
    }

    mutating func forget(_ session: SessionID) {
        for (_, entry) in sessions.removeValue(forKey: session) ?? [:] { count(entry, -1) }
    }

    mutating func removeAll() { (sessions, madeBytes, sentBytes) = ([:], 0, 0) }

    private mutating func count(_ entry: Entry, _ sign: Int) {
        if entry.isMade { madeBytes += sign * entry.bytes } else { sentBytes += sign * entry.bytes }
    }
}
