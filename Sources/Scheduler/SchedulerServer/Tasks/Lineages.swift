// Keeps what is needed to compute a value again, and frees it with its task.

import Logging
import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

final class Lineages: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let outbox: Outbox
    private let catalog: Catalog
    private let causes: Causes

    private var lastFunctionNumber = Limits.reservedFunctionsStart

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

    /// Whether the worker has to report the digest of a large value. The only worker of an embedded cluster
    /// is spared the time, because its values end with the scheduler and the program.
    func needsDigest(_ task: TaskHandle, of client: ClientPeer, at worker: WorkerPeer) -> Bool {
        let isAlone = configuration.isEmbedded && worker.storeSite == .embedded && peers.workerCount == 1
        if isAlone, !client.isDurable, objects.entry(task)?.original == nil { return false }
        return configuration.comparesValues && worker.store != nil && core.isIdempotent(task)
    }

    /// Why the result of an attempt must not replace a lost value; nil if it may, or replaces none.
    func difference(of task: TaskHandle, digest: () -> UInt64?) -> String? {
        guard configuration.comparesValues, let original = objects.entry(task)?.original,
            core.isCurrent(original), tasks[original].isValueSeen
        else { return nil }
        let before = objects[original].digest
        if before != nil, before == digest() { return nil }
        return "its result \(before == nil ? "may differ" : "differs") from the value that was already read "
            + "or used. Submit the task again; to keep a copy of such a value, declare that its task is not "
            + "idempotent, or use the option replicas"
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
