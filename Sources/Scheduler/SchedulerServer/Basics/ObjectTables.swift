// Large values and arguments are *objects*: they stay in the stores of workers, and records refer to them.
//
// The directory knows where they are. The scheduler has a store of its own for what clients send, for what
// clients and engines fetch, and for second copies that no worker can take. `StoreTraffic` connects both
// with the tasks. `Staging` has the attempts that need objects, and `Results` the transfers of clients.

import Logging
import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire
import ZeroMQ

/// The objects of one task.
struct TaskObjects {
    /// Its arguments, if they are large.
    var arguments: StoredReference?
    var areArgumentsLost = false
    /// Whether its client is sending them, or its value.
    var isUploading = false
    /// The size of an upload for which there was no memory.
    var lackedBytes: Int?
    /// Whether its value is an object, even if that is missing now.
    var hasValue = false
    var value: StoredReference?
    /// The size and the digest of the value, also while it is missing.
    var valueBytes = 0
    var digest: UInt64?
    var protection = Protection(replicas: 1, isRecomputable: false)
    var lineage: Lineage?
    /// For a value that was put in a lasting session, its outcome with the bytes.
    var putOutcome: StoredRecord?
    /// Why the last recomputation of its value failed.
    var recomputationFailure: String?
    /// Whether the outcome waits for its value, to be sent in one piece.
    var isDeliveryOwed = false
    /// For a recomputation, the task whose value it computes.
    var original: TaskHandle?
}

/// What is needed to run a task again. The client may have forgotten its function by then.
struct Lineage {
    /// Nil for a conversion.
    let submission: StoredRecord?
    let function: FunctionEntry
    let functionName: String
}

/// Why the scheduler needs objects in its own memory.
enum ObjectUse {
    case dispatch(Dispatch)
    case delivery(TaskHandle)
    case chunks(ChunkedDelivery, ClientPeer)
    /// Attached tasks wait for a copy of this task's value.
    case copies(TaskHandle)
}

func describeStranded(_ bytes: Int) -> String {
    "it drains, and no other store has room for its objects (\(sizeText(bytes))); start another worker "
        + "or release values, or they are dropped when the drain times out"
}

final class ObjectTables: Part {
    let tables: Tables

    /// Without a store, all values pass through the scheduler's memory.
    private(set) var ownStore: LocalStore?
    /// True from the first object on.
    private(set) var isInUse = false
    private(set) var directory = Directory()
    private var pending: [DirectoryAction] = []
    /// By the index of a task's handle. Only tasks with objects have an entry.
    private(set) var entries: [UInt32: TaskObjects] = [:]
    private var owners: [ObjectID: TaskHandle] = [:]
    private(set) var uses: [ClaimID: ObjectUse] = [:]
    /// The size of all values with a `putOutcome`. They stay in memory even if their objects are spilled.
    private(set) var lastingPutBytes = 0

    init(_ tables: Tables) { self.tables = tables }

    var hasStore: Bool { ownStore != nil }

    var store: LocalStore {
        guard let ownStore else { preconditionFailure("there are no objects without a store") }
        return ownStore
    }

    var due: Instant { pending.isEmpty ? min(directory.wakeUp, store.wakeUp) : .origin }

    func use(_ store: LocalStore) {
        (ownStore, store.isOfScheduler) = (store, true)
        tell(.joined(.scheduler, .scheduler, memoryMax: store.settings.memoryMax))
    }

    func beginUse() { isInUse = true }

    func tell(_ event: DirectoryEvent) { directory.absorb(event, now: now, into: &pending) }

    func decide() -> [DirectoryAction] {
        if now >= directory.wakeUp {
            directory.decide(now: now, into: &pending)
            logStrandedStores()
        }
        defer { pending.removeAll(keepingCapacity: true) }
        return pending
    }

    subscript(task: TaskHandle) -> TaskObjects {
        get { entries[task.index] ?? TaskObjects() }
        _modify { yield &entries[task.index, default: TaskObjects()] }
    }

    @inline(__always) func entry(_ task: TaskHandle) -> TaskObjects? { isInUse ? entries[task.index] : nil }

    func removeEntry(_ task: TaskHandle) -> TaskObjects? {
        let entry = entries.removeValue(forKey: task.index)
        if let entry, entry.putOutcome != nil { lastingPutBytes -= entry.valueBytes }
        return entry
    }

    func keep(putOutcome: StoredRecord, of task: TaskHandle) {
        (self[task].putOutcome, isInUse) = (putOutcome, true)
        lastingPutBytes += self[task].valueBytes
    }

    func add(_ object: StoredReference, of task: TaskHandle, by store: SessionID, _ protection: Protection) {
        owners[object.object.id] = task
        tell(.added(object.object, by: store, protection))
    }

    func takeOwner(_ id: ObjectID) -> TaskHandle? { owners.removeValue(forKey: id) }

    func remove(_ id: ObjectID?) { if let id, takeOwner(id) != nil { tell(.removed(id)) } }

    /// Has the objects brought into the memory of the scheduler's store.
    @discardableResult func claim(_ needed: [SizedObject], for use: ObjectUse) -> ClaimID {
        let claim = store.claim(needed, mayWait: true, now: now)
        uses[claim] = use
        return claim
    }

    func takeUse(_ claim: ClaimID) -> ObjectUse? { uses.removeValue(forKey: claim) }

    func release(_ claim: ClaimID) {
        uses[claim] = nil
        store.release(claim, now: now)
    }

    /// Registers the store of a worker that has joined.
    func addStore(of worker: WorkerPeer, _ hello: Hello, memoryMax: Int) {
        let transport = hello.fields["transport"]?.string
        let site: StoreSite = transport == "inproc" ? .embedded : transport == "ipc" ? .local : .remote
        var report = StoreReport()
        report.memoryMax = memoryMax
        (worker.store, worker.storeSite) = (report, site)
        worker.chunkAddress = hello.fields["chunks"]?.string.flatMap { try? Address($0) }
        tell(.joined(worker.about.session, site, memoryMax: memoryMax))
    }

    func send(_ message: StoreMessage, _ attachments: [MessagePart] = [], to store: SessionID) {
        if store == .scheduler {
            self.store.take(message, attachments, now: now)
        } else if let worker = worker(store), worker.store != nil {
            worker.link.write(message, attachments)
        }
    }

    /// The task whose committed value this object is.
    func task(withValue id: ObjectID) -> TaskHandle? {
        guard let task = owners[id], self[task].value?.object.id == id else { return nil }
        return task
    }

    /// The stores of the workers, and then the scheduler's own.
    func storeReports() -> [(name: String, session: SessionID, report: StoreReport)] {
        guard hasStore else { return [] }
        var ofWorkers = peers.allWorkers().compactMap { worker in
            worker.store.map { (name: worker.about.name, session: worker.about.session, report: $0) }
        }
        for (store, bytes) in directory.stranded {
            guard let index = ofWorkers.firstIndex(where: { $0.session == store }) else { continue }
            ofWorkers[index].report.trouble = describeStranded(bytes)
        }
        return ofWorkers + [("scheduler", .scheduler, store.report)]
    }

    private func logStrandedStores() {
        for (store, bytes) in directory.stranded {
            guard let worker = worker(store), !worker.isLoggedAsStranded
            else { continue }
            worker.isLoggedAsStranded = true
            logger.warning(
                "a worker waits: \(describeStranded(bytes))", metadata: worker.about.metadata)
        }
    }

    /// Adds a large payload of a submission to the scheduler's store.
    func storeSubmitted(_ value: StoredValue, for task: TaskHandle, replicas: Int) -> StoredReference {
        beginUse()
        let reference = store.add(value, as: ObjectID(task: tasks[task].id, number: 0), now: now)
        add(
            reference, of: task, by: .scheduler, Protection(replicas: replicas, isRecomputable: false))
        return reference
    }

    func isObject(bytes: Int, of client: ClientPeer) -> Bool {
        bytes > configuration.objects.objectBytesMin && hasStore && !client.isLasting
    }

    /// Whether an outcome need not wait for further copies of its value. It does not wait for stores whose
    /// disks take nothing, because only its own end may free room there. The copies are made later.
    func hasPossibleCopies(_ id: ObjectID) -> Bool {
        directory.isProtected(id)
            || directory.isDeclinedByAll(id, now: now) { store in
                guard store != .scheduler else { return self.store.isInTrouble }
                return worker(store)?.store?.trouble.isEmpty == false
            }
    }

    func setValue(_ reference: StoredReference, of task: TaskHandle) {
        self[task].hasValue = true
        self[task].value = reference
        self[task].valueBytes = reference.object.bytes
        self[task].digest = reference.digest
        self[task].recomputationFailure = nil
        for store in directory.holders(of: reference.object.id) {
            if let worker = core.worker(store) { absorbValueEvent(.copied(task, to: worker)) }
        }
    }

    func discardValue(of task: TaskHandle) {
        remove(self[task].value.take()?.object.id)
    }

    /// Frees the arguments of a task that has ended, unless they are needed to run it again.
    func releaseStoredArguments(of task: TaskHandle) {
        guard let entry = entry(task), entry.lineage == nil else { return }
        if entry.isUploading { endUpload(of: task) }
        remove(self[task].arguments.take()?.object.id)
    }

    /// Drops what is left of the upload of a task, which is complete or not needed any more.
    func endUpload(of task: TaskHandle) {
        self[task].isUploading = false
        guard let client = peers.client(tasks[task].client), !client.isClosed,
            let position = client.uploads.queue.firstIndex(where: { $0.task == task })
        else { return }
        client.link.write(.ended(client.uploads.queue.remove(at: position).sequence))
    }

    func storedArguments(of task: TaskHandle) -> StoredReference? {
        guard let entry = entry(task) else { return nil }
        return entry.original.map { self[$0].arguments } ?? entry.arguments
    }

    /// The object that is the value of a task; nil if there is none now.
    func storedValue(of task: TaskHandle) -> StoredReference? { entry(task)?.value }

    func isServedFromStore(put bytes: Int) -> Bool {
        bytes > configuration.objects.objectBytesMin && hasStore && bytes <= configuration.objects.memoryMax
    }

    /// The task has an object as its value, which no store is known to have.
    func expectValue(_ reference: StoredReference, of task: TaskHandle) {
        self[task].hasValue = true
        self[task].valueBytes = reference.object.bytes
        self[task].digest = reference.digest
        self[task].protection.replicas = replicas(of: task)
    }

    func bringBack(_ reference: StoredReference, of task: TaskHandle, at store: SessionID) {
        add(reference, of: task, by: store, self[task].protection)
        absorbValueEvent(.found(task))
        setValue(reference, of: task)
    }

    /// The outcome of an ended task as one record, also if the scheduler has made it.
    func wholeOutcome(of task: TaskHandle) -> StoredRecord? {
        if let ofPut = entry(task)?.putOutcome { return ofPut }
        guard tasks[task].isMade, let made = tasks.made(task) else { return tasks[task].outcome }
        let link = OutgoingLink()
        link.write(made, of: tasks[task])
        return StoredRecord(link.lastRecord, .ofNoPeer)
    }

    /// The previous leader may have freed the object of an outcome that its worker has repeated.
    func dropUnannounced(of worker: WorkerPeer) {
        for id in worker.unannounced.sorted(by: { $0.number < $1.number }) {
            tell(.noticed(.dropped(id), by: worker.about.session))
        }
        worker.unannounced = []
    }

    /// Answers `client.memory()`.
    func reportMemory(_ request: UInt64, to client: ClientPeer) {
        let stores = storeReports().map { name, session, report in
            let texts = [("name", name), ("session", "\(session)"), ("trouble", report.trouble)]
            return NeutralValue.map(
                texts.map { NeutralPair(.string($0), .string($1)) }
                    + StoreReport.figures.map { NeutralPair(.string($0), .int(Int64(report[keyPath: $1]))) })
        }
        client.link.write(.memoryReport, request, .array(stores))
    }
}
