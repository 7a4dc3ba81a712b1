// One bound for the payloads that the scheduler keeps outside of its object store, which has its own: the
// arguments of unfinished tasks, functions, and outcomes.
//
// A client waits when its own arguments take half of it. Tasks are refused from three quarters on, so that
// those that were accepted have room for their results. Beyond the bound, a result fails its task. To wait
// instead could take for ever, because only further tasks or their client may be able to free memory.
//
// The bound does not cover services (`--broker-memory`), messages that are being received, initializers,
// lineage, the tables of tasks and sessions, or the temporary copies for commits and snapshots.

import Logging
import ObjectStore
import SchedulerCore
import TaskModel
import Wire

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

/// Keeps the entry of each task from its admission until the core forgets it, and bounds its payloads.
final class TaskLedger: Part {
    let tables: Tables
    private let telemetry: Telemetry
    private let objects: ObjectTables
    private let catalog: Catalog
    let losses: WorkerLosses
    let causes: Causes
    let actors: ActorDirectory
    let lineages: Lineages

    private var arguments: KeptArguments

    init(_ basics: Basics, catalog: Catalog) {
        tables = basics.tables
        telemetry = basics.telemetry
        objects = basics.objects
        self.catalog = catalog
        losses = WorkerLosses(tables)
        causes = Causes(basics, losses: losses)
        actors = ActorDirectory(tables, causes: causes)
        lineages = Lineages(basics, catalog: catalog, causes: causes)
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
        catalog.definitions.releaseFunction(tasks[task].function)
    }

    func removeEntry(_ task: TaskHandle) {
        if core.sharesExecutors, tasks.holds(task) { actors.forgetIfActor(task) }
        releaseArguments(of: task)
        losses.clearBlame(of: task)
        if tasks.holds(task), tasks[task].options != 0 {
            peers.client(tasks[task].client)?.options.release(tasks[task].options)
        }
        tasks.remove(task)
    }

    func blame(_ task: TaskHandle, for handle: WorkerHandle) {
        guard let worker = peers.worker(handle) else { return }
        catalog.definitions.ensureEntry(task)
        losses.blame(tasks[task].id, for: worker)
        telemetry.feed?.lost(
            task, AttemptID(task: tasks[task].id, number: tasks[task].attempt), with: worker, at: now)
    }

    /// Makes the outcome of a task that the core ends itself.
    func conclude(
        _ task: TaskHandle, _ status: OutcomeStatus, _ reason: OutcomeReason, cause: TaskHandle?
    ) {
        // An internal task that was never assigned has no entry. Once the core has forgotten it, nobody
        // needs its outcome.
        guard tasks.holds(task) || core.isCurrent(task) else { return }
        catalog.definitions.ensureEntry(task)
        let watchedName = telemetry.feed?.name(of: task)
        releaseArguments(of: task)
        let entry = tasks[task]
        telemetry.history.keepEndedName(of: task)
        let detail: String
        var first: FirstCause?
        var code: OutcomeCode?
        var payload: StoredRecord?
        if core.sharesExecutors, let told = actors.describe(actorOf: entry, reason, cause: cause) {
            (detail, first, code) = told
            if let cause, first?.status == .exception { payload = tasks[cause].outcome }
        } else if reason == .valueLost, let cause {
            detail = "task \(entry.id) was not run: \(causes.describeLoss(of: cause))"
        } else if let bytes = objects.entry(task)?.lackedBytes {
            detail = "task \(entry.id) was refused: \(SubmitRefusal(lacking: bytes).message)"
        } else if let cause, tasks.holds(cause) {
            let found = causes.firstCause(of: cause)
            detail = causes.describe(of: entry, causedBy: cause, found, status)
            first = found
            // The exception that was raised inside a task in order to stop it is of no use to dependent
            // tasks.
            payload = found.status == .exception ? tasks[cause].outcome : nil
        } else if reason == .deadlineExceeded {
            detail = causes.describe(of: entry, status, reason) + telemetry.history.stackAtStop(of: entry)
        } else {
            detail =
                reason == .unservable
                ? catalog.shortages.unservableText(task, entry) : causes.describe(of: entry, status, reason)
        }
        let outcome = MadeOutcome(
            status: status, reason: reason, attempt: entry.attempt,
            worker: peers.worker(entry.worker)?.about.session ?? SessionID(0), detail: detail,
            firstCause: first, code: code)
        tasks.make(outcome, payload: payload, for: task)
        if let watchedName { telemetry.feed?.concluded(entry.id, named: watchedName, outcome, at: now) }
        if status == .lost, reason != .clientRequest, !ProcessStop.isAnnounced {
            logger.warning("task lost", metadata: ["task": "\(entry.id)", "reason": "\(reason)"])
        }
        telemetry.publish(.taskFailed(entry.id, status, reason, detail: detail))
    }
}

func lackOfMemory(_ bytes: Int, of what: String) -> String {
    "the scheduler has no memory or descriptor for \(bytes) bytes of \(what); start it with more "
        + "(ulimit -v, ulimit -n), or use smaller values"
}
