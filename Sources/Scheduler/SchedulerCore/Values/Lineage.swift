// What is kept to compute a stored value again (lineage; Zaharia et al., NSDI 2012).
//
// A stored value exists only in the object stores of workers. If its task may run twice, the rows of the
// task's dependencies are kept for as long as its own. Their values are not, if they can be computed again in
// the same way. All that is kept for this is counted. Beyond the limit, a value gets no lineage, and the
// server has it copied to a second store instead.

import TaskModel

/// How the value in an `AttemptReport` or a `put` is kept.
package enum ValueStorage: Sendable, BitwiseCopyable {
    /// By the server, with the outcome.
    case outcome
    /// In object stores.
    case stored
    /// In object stores, with its lineage. The server keeps so many bytes of the submission.
    case recomputable(submissionBytes: Int)
}

struct StoredValue {
    enum State: BitwiseCopyable {
        case present
        /// It was lost, or discarded because only the lineage of other values referred to it.
        case absent
        case recomputing
    }

    var state = State.present
    /// The dependencies of its task, in order; nil if it cannot be computed again. A conversion has none,
    /// because it only exists together with its source.
    var inputs: [TaskRow]?
    /// What its lineage counts for, without the values of the inputs.
    var lineageBytes = 0
    /// The longest chain of tasks that could have to run for it.
    var depth = 0
    /// The tasks that wait until it is back, and whether its client does.
    var waiters: [TaskHandle] = []
    var isWanted = false
    /// Whether its inputs count it among their missed descendants; see `SpareValues.swift`.
    var isMissed = false
}

/// A task that is in the lineage of stored values.
struct Ancestor: BitwiseCopyable {
    var descendants: Int
    var missedDescendants = 0
    /// What its value counts for, because it has to stay.
    let bytes: Int
}

/// Most clusters have no stored values, and pay only for the test of `isInUse`. All dictionaries are by task.
struct StoredValues {
    var isInUse = false
    var rows: [TaskRow: StoredValue] = [:]
    var ancestors: [TaskRow: Ancestor] = [:]
    var lineageBytes = 0
    /// The number of values that are not present.
    var missing = 0
    /// Values that only stay because missing ones would need them. Some may be in use again.
    var spares: Set<TaskRow> = []
    /// For a recomputation, the task whose value it computes.
    var originals: [TaskRow: TaskRow] = [:]
    /// For a task that was ready, the value that it waits for.
    var awaited: [TaskRow: TaskRow] = [:]
    /// Tasks that wait for an upload, or that have ended while they did; see `Uploads.swift`.
    var uploading: Set<TaskRow> = []
    /// Missing values that somebody needs; see `Recomputation.swift`.
    var needed: [TaskHandle] = []
    /// For a task that was returned because a store was full, the last such worker.
    var postponed: [TaskID: WorkerHandle] = [:]
    /// Ancestors that have lost a descendant, and whether a call is going through them.
    var orphans: [TaskRow] = []
    var isReleasing = false
}

extension Scheduler {
    /// Whether the value of an unfinished task can have a lineage. O(number of dependencies).
    /// - Parameters:
    ///   - submissionBytes: what the server would have to keep to run the task again.
    ///   - savedBytes: what it would have to keep at least without a lineage. A smaller lineage is granted
    ///     beyond the limit, so that a few large ones do not make all other values expensive.
    package func canRecompute(_ task: TaskHandle, submissionBytes: Int, savedBytes: Int = 0) -> Bool {
        guard isIdempotent(task) else { return false }
        let inputs = inputs(of: task.row)
        var (bytes, counted) = (Limits.lineageBytesPerTask + submissionBytes, Set<TaskRow>())
        for input in inputs where stored.ancestors[input] == nil && counted.insert(input).inserted {
            bytes += retainedBytes(of: input)
        }
        let limit = settings.lineageBytesMax + (bytes < savedBytes ? settings.smallLineagesBytesMax : 0)
        return depth(above: inputs) <= settings.lineageDepthMax && stored.lineageBytes + bytes <= limit
    }

    /// Whether a task may run more than once.
    package func isIdempotent(_ task: TaskHandle) -> Bool {
        // A call may be repeated after a loss, but not later, when its actor's state is another one.
        isLive(task) && tasks[task.row].flags.contains(.idempotent) && !shared.isCall(task.row)
    }

    /// The number of stored values, including missing ones, and what their lineage counts for.
    package var storedValueCounts: (count: Int, lineageBytes: Int) {
        (stored.rows.count, stored.lineageBytes)
    }

    /// Notes a stored value when its task ends. The task must still have its edges.
    mutating func addStoredValue(of task: TaskRow, _ storage: ValueStorage) {
        if case .outcome = storage { return }
        stored.isInUse = true
        // A recomputation only hands its value over.
        guard stored.originals[task] == nil else { return }
        var value = StoredValue()
        if case .recomputable(let submissionBytes) = storage {
            let inputs = inputs(of: task)
            (value.inputs, value.depth) = (inputs, depth(above: inputs))
            value.lineageBytes = Limits.lineageBytesPerTask + submissionBytes
            stored.lineageBytes += value.lineageBytes
            for input in inputs { addDescendant(to: input) }
        }
        stored.rows[task] = value
    }

    private mutating func addDescendant(to task: TaskRow) {
        if stored.ancestors[task] == nil {
            let bytes = retainedBytes(of: task)
            stored.ancestors[task] = Ancestor(descendants: 0, bytes: bytes)
            stored.lineageBytes += bytes
        }
        stored.ancestors[task]?.descendants += 1
    }

    private func inputs(of task: TaskRow) -> [TaskRow] {
        var (inputs, edge) = ([TaskRow](), tasks[task].producers)
        while edge != .none {
            inputs.append(edges[edge].producer)
            edge = edges[edge].nextOfConsumer
        }
        return inputs
    }

    private func depth(above inputs: [TaskRow]) -> Int {
        1 + inputs.reduce(0) { max($0, stored.rows[$1]?.depth ?? 0) }
    }

    private func retainedBytes(of ancestor: TaskRow) -> Int {
        func bytes(_ task: TaskRow) -> Int {
            guard task != .none, let value = tasks[task].phase.ending?.value, value != .none else { return 0 }
            return Int(heldValues[value].bytes)
        }
        let converted = bytes(tasks[ancestor].phase.ending?.conversion ?? .none)
        if stored.rows[ancestor]?.inputs != nil { return converted }
        return Limits.lineageBytesPerTask + bytes(ancestor) + converted
    }

    // MARK: Forgetting

    /// Whether a task must stay although its client and its consumers are done with it.
    func isKeptForLineage(_ task: TaskRow) -> Bool {
        let conversion = tasks[task].phase.ending?.conversion ?? .none
        return stored.ancestors[task] != nil || stored.rows[task]?.state == .recomputing
            || stored.rows[conversion]?.state == .recomputing
    }

    /// Removes what is noted about a task that was dropped, and forgets the ancestors that only it needed.
    /// - Parameter isOpen: false if its whole session is being dropped.
    mutating func dropLineage(of task: TaskRow, isOpen: Bool, into actions: inout [Action]) {
        (stored.originals[task], stored.awaited[task], stored.postponed[taskID(task)]) = (nil, nil, nil)
        stored.uploading.remove(task)
        stored.spares.remove(task)
        if let ancestor = stored.ancestors.removeValue(forKey: task) { stored.lineageBytes -= ancestor.bytes }
        guard let value = stored.rows.removeValue(forKey: task) else { return }
        if value.state != .present { stored.missing -= 1 }
        stored.lineageBytes -= value.lineageBytes
        guard isOpen, let inputs = value.inputs else { return }
        if value.isMissed {
            for input in inputs { stored.ancestors[input]?.missedDescendants -= 1 }
            reviewValues(inputs, into: &actions)
        }
        stored.orphans += inputs
        // A list instead of recursion, because a lineage may be deep.
        if stored.isReleasing { return }
        stored.isReleasing = true
        while let input = stored.orphans.popLast() {
            stored.ancestors[input]?.descendants -= 1
            guard let ancestor = stored.ancestors[input], ancestor.descendants == 0 else { continue }
            stored.ancestors[input] = nil
            stored.lineageBytes -= ancestor.bytes
            forgetIfUnneeded(input, into: &actions)
        }
        stored.isReleasing = false
    }
}
