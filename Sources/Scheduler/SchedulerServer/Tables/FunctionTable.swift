import SchedulerCore
import TaskModel

/// A function that a client has defined, or one that exists without a definition.
struct FunctionEntry {
    /// The client, and its number for the function.
    let client: SessionHandle
    let number: UInt32
    let kind: ExecutorKind
    /// The define record; nil for function 0 (the arguments carry the callable) and for the conversion.
    let definition: StoredRecord?
    /// What the function requires of a worker if its arguments are pickled, and if they are neutral. Nil if
    /// it cannot be called with such arguments.
    let whenPickled: RequirementID?
    let whenNeutral: RequirementID?
    /// Workers that were sent the definition.
    var knownBy = WorkerSet()
    /// The number of tasks that may still be assigned. A forgotten function is removed with the last of
    /// them.
    var tasks = 0
    var isForgotten = false
}

/// The functions of all sessions, by the dense numbers that the core uses.
final class FunctionTable {
    /// A number is reused only after this many others have been freed. The history of ended tasks contains
    /// only numbers, and should show the right names for as long as it keeps a task.
    private let freedMin: Int

    // See `Tables.swift`.
    #if !DEBUG
        @safe @exclusivity(unchecked)
    #endif
    private var rows: [FunctionEntry?] = []
    /// The names for listings, which are kept after the row is removed. Empty if a function was pickled by
    /// value.
    private var names: [String] = []
    private var kinds: [ExecutorKind] = []
    private var freed: [UInt32] = []
    private var freedHead = 0
    private(set) var count = 0
    private(set) var definitionBytes = 0

    init(freedMin: Int) { self.freedMin = freedMin }

    func insert(_ entry: FunctionEntry, name: String) -> FunctionKey {
        count += 1
        definitionBytes += entry.definition?.byteCount ?? 0
        if freed.count - freedHead > freedMin {
            let number = freed[freedHead]
            freedHead += 1
            if freedHead > freedMin {
                freed.removeFirst(freedHead)
                freedHead = 0
            }
            rows[Int(number)] = entry
            names[Int(number)] = name
            kinds[Int(number)] = entry.kind
            return FunctionKey(number)
        }
        rows.append(entry)
        names.append(name)
        kinds.append(entry.kind)
        return FunctionKey(UInt32(rows.count - 1))
    }

    func remove(_ key: FunctionKey) {
        definitionBytes -= rows[Int(key.rawValue)]?.definition?.byteCount ?? 0
        rows[Int(key.rawValue)] = nil
        freed.append(key.rawValue)
        count -= 1
    }

    subscript(key: FunctionKey) -> FunctionEntry {
        _read { yield rows[Int(key.rawValue)]! }
        _modify { yield &rows[Int(key.rawValue)]! }
    }

    func name(_ key: FunctionKey) -> String {
        Int(key.rawValue) < names.count ? names[Int(key.rawValue)] : ""
    }

    func kind(_ key: FunctionKey) -> ExecutorKind {
        Int(key.rawValue) < kinds.count ? kinds[Int(key.rawValue)] : .python
    }

    /// Removes a worker that has left, because its row may be reused for a worker that has no definitions.
    func forgetWorker(_ worker: WorkerHandle) {
        for row in rows.indices { rows[row]?.knownBy.remove(worker) }
    }
}
