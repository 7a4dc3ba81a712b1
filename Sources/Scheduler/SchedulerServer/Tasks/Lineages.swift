// Keeps what is needed to compute a value again, and frees it with its task.

import Logging
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension Limits {
    /// A lost worker may take thousands of values of one function with it.
    fileprivate static let changedValueWarningInterval = Interval.seconds(60)
}

final class Lineages: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let outbox: Outbox
    private let catalog: Catalog
    private let causes: Causes

    private var lastFunctionNumber = Limits.reservedFunctionsStart
    /// When the log may say again that a recomputed value has changed.
    private var warnsOfChangeAt = Instant.origin

    init(_ basics: Basics, catalog: Catalog, causes: Causes) {
        tables = basics.tables
        objects = basics.objects
        outbox = basics.outbox
        self.catalog = catalog
        self.causes = causes
    }

    /// In a durable session, the limits of the lineage were checked when the attempt was sent.
    func getsLineage(_ task: TaskHandle) -> Bool {
        peers.client(tasks[task].client)?.isDurable == true
            ? core.isIdempotent(task) : core.canRecompute(task, submissionBytes: lineageBytes(of: task))
    }

    /// Keeps the submission and the function of a task that is about to end.
    func keepLineage(of task: TaskHandle) -> ValueStorage {
        let function = tasks[task].function
        objects[task].lineage = Lineage(
            submission: tasks[task].submission?.detached(), function: functions[function],
            functionName: functions.name(function))
        return .recomputable(submissionBytes: lineageBytes(of: task))
    }

    private func lineageBytes(of task: TaskHandle) -> Int {
        let definition = functions[tasks[task].function].definition?.byteCount ?? 0
        return definition + (objects[task].arguments?.object.bytes ?? Int(tasks[task].submissionBytes))
    }

    /// Creates the entry of a recomputation. Its function gets a number that no client uses.
    func recompute(_ task: TaskHandle, of original: TaskHandle) {
        guard let lineage = objects[original].lineage, core.isCurrent(task),
            let client = peers.client(tasks[original].client)
        else { return }
        var function = client.defined.callable ?? FunctionKey(0)
        if lineage.submission == nil {
            function = catalog.definitions.conversion(of: client)
        } else if lineage.function.number != 0 {
            let last = lastFunctionNumber
            lastFunctionNumber =
                last + 1 == ConversionFunction.number ? Limits.reservedFunctionsStart : last + 1
            function = functions.insert(lineage.function.renumbered(last), name: lineage.functionName)
        }
        functions[function].tasks += 1
        client.options.retain(tasks[original].options)
        tasks.insert(
            TaskEntry(
                id: core.id(of: task), client: client.handle, submission: lineage.submission,
                submissionBytes: 0,
                function: function, options: tasks[original].options),
            at: task)
        objects[task].original = original
    }

    func forgetObjects(of task: TaskHandle) {
        if objects.entry(task)?.isUploading == true { objects.endUpload(of: task) }
        guard let entry = objects.removeEntry(task) else { return }
        if entry.isDeliveryOwed, let client = peers.client(tasks[task].client) {
            outbox.sendAbandoned(tasks[task].id, to: client)
        }
        objects.remove(entry.arguments?.object.id)
        objects.remove(entry.value?.object.id)
        guard let original = entry.original, core.isCurrent(original), objects[original].value == nil,
            tasks[task].isMade || tasks[task].outcome.map({ $0.head().status != .value }) == true
        else { return }
        objects[original].recomputationFailure = String(
            causes.firstCause(of: task).message.prefix(Self.failureCharactersMax))
    }

    /// The failure of a recomputation may quote that of another one, and so on.
    private static var failureCharactersMax: Int { 1_000 }

    /// Whether the outcome of an attempt in a lasting session has to contain its value. It is decided when
    /// the attempt is sent, so attempts that run at the same time can exceed the limits of the lineage.
    func needsWholeValue(_ task: TaskHandle, of client: ClientPeer) -> Bool {
        if objects.entry(task)?.original != nil { return false }
        return client.batch != nil
            || !core.canRecompute(
                task, submissionBytes: lineageBytes(of: task),
                savedBytes: configuration.objects.objectBytesMin)
    }

    /// Call it before a recomputed value replaces the lost one, of which only the size is left to compare.
    /// Comparing the contents would take a checksum of every large result.
    func compare(recomputed reference: StoredReference, of task: TaskHandle) {
        let before = objects[task].valueBytes
        guard before > 0, before != reference.object.bytes else { return }
        let function = objects[task].lineage?.functionName ?? ""
        let warning =
            "a lost value was computed again and has another size, so its readers may have seen different "
            + "values; if the function is not deterministic, declare that its tasks are not idempotent"
        if let client = peers.client(tasks[task].client), !client.isClosed, client.transport != nil,
            !client.isWarnedOfChangedValue
        {
            client.isWarnedOfChangedValue = true
            let text = "task \(tasks[task].id) of \(function): \(warning)"
            client.link.write(ServiceMessage(service: "warnings", Array(text.utf8)))
        }
        guard now >= warnsOfChangeAt else { return }
        warnsOfChangeAt = now + Limits.changedValueWarningInterval
        logger.warning(
            "\(warning)",
            metadata: [
                "task": "\(tasks[task].id)", "function": "\(function)",
                "bytes_before": "\(before)", "bytes": "\(reference.object.bytes)",
            ])
    }

    /// Tells the operator once for each session that a large result is recorded for lack of a lineage.
    func noteRecordedValue(of report: AttemptReport) {
        guard let client = peers.client(tasks[report.task].client), client.isDurable, client.batch == nil,
            !client.isLoggedWithoutLineage, core.isIdempotent(report.task),
            core.original(of: report.task) == nil, peers.worker(report.worker)?.store != nil
        else { return }
        client.isLoggedWithoutLineage = true
        logger.warning(
            """
            large results of this client are recorded and stay in the scheduler's memory, because their \
            lineage is too long or too large; let tasks read large inputs themselves, or raise the \
            scheduler's --object-memory
            """, metadata: client.about.metadata)
    }
}

extension FunctionEntry {
    /// The same function under another number, for a single task.
    fileprivate func renumbered(_ number: UInt32) -> FunctionEntry {
        var entry = FunctionEntry(
            client: client, number: number, kind: kind,
            definition: definition?.detached(withFunction: number),
            whenPickled: whenPickled, whenNeutral: whenNeutral)
        entry.isForgotten = true
        return entry
    }
}
