import Posix
import TaskModel
import Wire

/// Large values that stay in the cluster until a caller awaits them.
///
/// A task whose value was left out has ended, and its outcome is known. Awaiting the value requests it from
/// the scheduler. For the first large value of a session, the request follows the outcome. After that, the
/// request is sent as soon as a value is awaited, and the value arrives with the outcome.
struct UnfetchedValues: ~Copyable {
    struct Left {
        let entry: TaskEntry
        var isAsked: Bool
        /// Whether the value is an argument of another task.
        var isArgument: Bool
    }

    /// Whether a value of this session has ever been left out.
    private(set) var isSeen = false
    /// The values of tasks that still have a handle, keyed by the task's sequence number.
    private var values: [UInt64: Left] = [:]
    /// How many of the values have been requested.
    private(set) var asked = 0

    /// - Parameter isAsked: whether the scheduler was told that the value is wanted.
    mutating func leave(_ entry: TaskEntry, isAsked: Bool, isArgument: Bool) {
        isSeen = true
        values[entry.id.sequence] = Left(entry: entry, isAsked: isAsked, isArgument: isArgument)
        if isAsked { asked += 1 }
    }

    subscript(_ sequence: UInt64) -> TaskEntry? { values[sequence]?.entry }

    func isAsked(_ sequence: UInt64) -> Bool { values[sequence]?.isAsked == true }

    mutating func isArgument(_ sequence: UInt64) { values[sequence]?.isArgument = true }

    /// The tasks whose values no other task used: the results of the program.
    var results: [UInt64] { values.filter { !$0.value.isArgument }.map(\.key).sorted() }

    /// All tasks whose values were left out, in order.
    var all: [(sequence: UInt64, isAsked: Bool)] {
        values.map { ($0.key, $0.value.isAsked) }.sorted { $0.0 < $1.0 }
    }

    /// Marks the value as requested. Returns whether a request must be sent.
    mutating func ask(_ sequence: UInt64) -> Bool {
        guard values[sequence]?.isAsked == false else { return false }
        values[sequence]?.isAsked = true
        asked += 1
        return true
    }

    /// Removes an entry: its value has arrived, will never arrive, or cannot be awaited any more.
    mutating func remove(_ sequence: UInt64) -> TaskEntry? {
        guard let left = values.removeValue(forKey: sequence) else { return nil }
        if left.isAsked { asked -= 1 }
        return left.entry
    }

    /// Removes all entries, at the end of the session.
    mutating func takeAll() -> [TaskEntry] {
        defer { (values, asked, isSeen) = ([:], 0, false) }
        return values.values.map(\.entry)
    }
}

extension ClientSession {
    /// Requests the value of a task, to be sent now or as soon as it exists.
    func want(_ task: TaskID) {
        let mustWake = state.withLock { state in
            task.session == state.id && state.want(task.sequence) && state.mustWake()
        }
        if mustWake { wake.signal() }
    }

    /// Treats a lost value as one that was left in the cluster, since computing it again may succeed now.
    func expectAgain(_ entry: TaskEntry) {
        state.withLock { state in
            guard entry.id.session == state.id, case .open = state.phase, !state.isClosing,
                entry.forgetLoss()
            else { return }
            state.left.leave(entry, isAsked: false, isArgument: false)
        }
    }
}

extension ClientSession.State {
    /// Returns whether a request was appended.
    fileprivate mutating func want(_ sequence: UInt64) -> Bool {
        guard left.isSeen, case .open = phase else { return false }
        if entries[sequence]?.isWanted == false {
            entries[sequence]?.isWanted = true
        } else if !left.ask(sequence) {
            return false
        }
        outbox.append(.want(sequence))
        return true
    }

    mutating func isArgument(_ sequence: UInt64) {
        entries[sequence]?.isArgument = true
        changePlace(of: sequence) { $0.dependents += 1 }
        left.isArgument(sequence)
    }

    /// Requests the values that may still be awaited after an orderly shutdown. Returns whether any request
    /// was appended.
    mutating func wantResults() -> Bool {
        var isAsked = false
        for sequence in left.results where want(sequence) { isAsked = true }
        return isAsked
    }

    /// Records a task whose outcome came without its value.
    mutating func leave(_ unfinished: ClientSession.Unfinished) {
        let isNeeded = unfinished.entry.isValueAwaited || isClosing && !unfinished.isArgument
        let isNew = isNeeded && !unfinished.isWanted
        if isNew { outbox.append(.want(unfinished.entry.id.sequence)) }
        left.leave(
            unfinished.entry, isAsked: unfinished.isWanted || isNew, isArgument: unfinished.isArgument)
    }

    /// Removes the values that were left in the cluster when the session ends, each with its error.
    mutating func takeLeft(_ why: String) -> [(TaskEntry, IsthmusError)] {
        left.takeAll().map { entry in
            let error = IsthmusError.sessionLost(
                "task \(entry.id) (\(entry.function)) has ended with a value of more than "
                    + "\(Limits.valueBytesUnaskedMax) bytes, which stays in the cluster until somebody "
                    + "awaits it, and cannot be had any more: \(why)", mayHaveRun: true)
            return (entry, error)
        }
    }
}
