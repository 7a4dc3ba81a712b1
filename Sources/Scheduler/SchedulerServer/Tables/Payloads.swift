// One bound for the payloads that the scheduler keeps outside of its object store, which has its own: the
// arguments of unfinished tasks, functions, and outcomes.
//
// A client waits when its own arguments take half of it. Tasks are refused from three quarters on, so that
// those that were accepted have room for their results. Beyond the bound, a result fails its task. To wait
// instead could take for ever, because only further tasks or their client may be able to free memory.

import ObjectStore
import SchedulerCore
import TaskModel

extension Limits {
    /// The least default of the bound. Half of it is the credit that the largest task needs.
    package static let keptBytesDefaultMin = 2 * countedPayloadBytesMax
    /// Results up to this size are always kept. An error in their place would save little.
    static let resultBytesAlwaysKept = 4 << 10
}

extension SchedulerConfiguration {
    /// What was put may take as much as the object store, and there has to be room beside it.
    var keptBytesMax: Int {
        askedKeptBytesMax
            ?? max(
                Limits.keptBytesDefaultMin,
                2 * min(objects.memoryMax, .max / 8) + min(resultsBytesMax, .max / 8))
    }

    /// Up to here, tasks are accepted.
    var admittedBytesMax: Int { keptBytesMax / 4 * 3 }

    /// The size of the arguments at which a client waits.
    var creditBytes: Int { min(sessionBytes, max(Limits.countedPayloadBytesMax, keptBytesMax / 2)) }
}

/// Adds up the arguments that stay in their submissions.
struct KeptArguments {
    private(set) var bytes = 0
    /// The sizes that may differ from `TaskEntry.submissionBytes`, by the index of their task.
    private var large: [UInt32: Int] = [:]
    private let smallBytesMax: Int

    /// - Parameter objectBytesMin: up to this size, no arguments are objects.
    init(objectBytesMin: Int) { smallBytesMax = min(objectBytesMin, Limits.countedPayloadBytesMax - 1) }

    mutating func add(_ size: Int, of task: TaskHandle) {
        bytes += size
        if size > smallBytesMax { large[task.index] = size }
    }

    func size(of task: TaskHandle, counted: UInt32) -> Int {
        counted <= smallBytesMax ? Int(counted) : large[task.index] ?? 0
    }

    mutating func remove(_ task: TaskHandle, counted: UInt32) {
        bytes -= counted <= smallBytesMax ? Int(counted) : large.removeValue(forKey: task.index) ?? 0
    }
}

final class Payloads: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let telemetry: Telemetry
    private let definitions: Definitions
    private let actors: ActorDirectory

    private var arguments: KeptArguments

    init(
        _ tables: Tables, _ objects: ObjectTables, _ telemetry: Telemetry, _ definitions: Definitions,
        _ actors: ActorDirectory
    ) {
        (self.tables, self.objects, self.telemetry) = (tables, objects, telemetry)
        (self.definitions, self.actors) = (definitions, actors)
        arguments = KeptArguments(objectBytesMin: tables.configuration.objects.objectBytesMin)
    }

    /// The size of all that the bound covers.
    var keptBytes: Int {
        arguments.bytes + functions.definitionBytes + tasks.outcomeBytes - tasks.copiedBytes
            + objects.lastingPutBytes
    }

    func checkMemory(forArguments size: Int, of client: ClientPeer, spare: @autoclosure () -> Int)
        throws(SubmitRefusal)
    {
        // One task of any size fits into a scheduler that keeps little else. It has arrived anyway.
        let needed = objects.isObject(bytes: size, of: client) ? 0 : min(size, configuration.keptBytesMax / 2)
        if hasRoom(for: needed, below: configuration.admittedBytesMax, spare: spare) { return }
        throw SubmitRefusal(reason: .limitExceeded, message: describeShortage(for: "its arguments", size))
    }

    /// Why a value that would stay in its outcome cannot be kept; nil if it can.
    func lackOfRoom(forResult size: Int, of task: TaskHandle, spare: @autoclosure () -> Int) -> String? {
        guard size > Limits.resultBytesAlwaysKept, tasks.holds(task), tasks[task].isCharged else {
            return nil
        }
        let freed = arguments.size(of: task, counted: tasks[task].submissionBytes)
        let bound = configuration.keptBytesMax
        if hasRoom(for: min(size, bound / 4) - freed, below: bound, spare: spare) { return nil }
        return describeShortage(for: "its result", size)
    }

    /// - Parameter spare: the size of the results of which the next turn drops as many as needed.
    private func hasRoom(for size: Int, below limit: Int, spare: () -> Int) -> Bool {
        var kept = keptBytes
        if kept + size <= limit { return true }
        kept -= spare()
        // A release may have arrived just before.
        for case .forget(let task) in actions where tasks.holds(task) {
            if !tasks[task].result.contains(.attached) { kept -= Int(tasks[task].outcomeBytes) }
            if let entry = objects.entry(task), entry.putOutcome != nil {
                kept -= entry.valueBytes
            }
        }
        return kept + size <= limit
    }

    private func describeShortage(for what: String, _ size: Int) -> String {
        let waiting = arguments.bytes + functions.definitionBytes
        return "the scheduler has no room for \(what) (\(sizeText(size))): it keeps \(sizeText(waiting)) of "
            + "arguments and functions and \(sizeText(keptBytes - waiting)) of results, and its "
            + "--scheduler-memory is \(sizeText(configuration.keptBytesMax)). Try again when tasks have "
            + "ended, release results, fetch or forget batches, or raise --scheduler-memory"
    }

    /// Keeps what the server needs of a task that the core has admitted.
    func addEntry(
        _ task: TaskHandle, _ submission: StoredRecord?, bytes: Int, function: FunctionKey, options: UInt32,
        of client: ClientPeer
    ) {
        functions[function].tasks += 1
        client.options.retain(options)
        telemetry.feed?.opened(task, named: displayName(options, function, of: client))
        let counted = min(bytes, Limits.countedPayloadBytesMax)
        client.payloadBytes += counted
        if !objects.isObject(bytes: bytes, of: client) { arguments.add(bytes, of: task) }
        tasks.insert(
            TaskEntry(
                id: core.id(of: task), client: client.handle, submission: submission,
                submissionBytes: UInt32(counted), function: function, options: options),
            at: task)
        if core.sharesExecutors { actors.noteIfActor(task, of: client) }
    }

    /// Releases the arguments of a task that will not be assigned again, its share of the client's credit,
    /// and its reference to the function.
    func releaseArguments(of task: TaskHandle) {
        guard tasks.holds(task), tasks[task].dropArguments() else { return }
        telemetry.feed?.closed(task)
        arguments.remove(task, counted: tasks[task].submissionBytes)
        if let client = peers.client(tasks[task].client) {
            client.payloadBytes -= Int(tasks[task].submissionBytes)
            if !client.jobTasks.isEmpty { peers.removeJobTask(tasks[task].id.sequence, of: client) }
        }
        if objects.isInUse { objects.releaseStoredArguments(of: task) }
        definitions.releaseFunction(tasks[task].function)
    }
}

func lackOfMemory(_ bytes: Int, of what: String) -> String {
    "the scheduler has no memory or descriptor for \(bytes) bytes of \(what); start it with more "
        + "(ulimit -v, ulimit -n), or use smaller values"
}
