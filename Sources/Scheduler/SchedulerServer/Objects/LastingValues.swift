// The large values of sessions that outlive their client or their scheduler. Objects are lost with their
// stores, so such a value must either be in its outcome, or follow from outcomes and submissions:
//
//     a result with a lineage   is an object. Its outcome refers to it, and its submission is kept
//     any other result          is in its outcome. So are all results of a batch, which outlive the workers
//     a value that was put      is in its outcome. It is an object too, which stores fetch from each other
//     arguments                 stay in their submission
//
// A new leader knows the objects but not their holders. Workers announce their copies when they return. What
// nobody has is computed again when it is needed, like any lost value. The object of a recomputation is not
// recorded, so only this leader knows it.

import Logging
import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    /// Whether the outcome of an attempt in a lasting session has to contain its value. It is decided when
    /// the attempt is sent, so attempts that run at the same time can exceed the limits of the lineage.
    func needsWholeValue(_ task: TaskHandle, of client: ClientPeer) -> Bool {
        if objectsInUse?.tasks[task.index]?.original != nil { return false }
        return client.batch != nil
            || !core.canRecompute(task, submissionBytes: lineageBytes(of: task), savedBytes: objectBytesMin)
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
            """, metadata: metadata(client.about))
    }

    /// A worker in this process drains, usually because the process is about to end. If no other worker can
    /// take the values of durable sessions, they are dropped. Moving them to the scheduler's store, perhaps
    /// from disk to disk, would only delay the end.
    func dropBeforeStop(at worker: WorkerPeer, _ objects: ObjectTables) {
        guard worker.storeSite == .embedded,
            peers.allWorkers().allSatisfy({ $0 === worker || $0.store == nil })
        else { return }
        for client in peers.allClients() where client.isDurable {
            for task in core.tasks(of: client.handle) where objects[task].protection.isRecomputable {
                guard let id = objects[task].value?.object.id else { continue }
                send(.command(.free(id)), to: worker.about.session)
                objects.absorb(.noticed(.dropped(id), by: worker.about.session), now)
            }
        }
    }

    // MARK: Values that are put

    /// Without this limit, a client could fill the memory of the scheduler, and then that of each successor.
    func checkRoom(forLastingPut bytes: Int) throws(SubmitRefusal) {
        guard bytes > objectBytesMin, let objects else { return }
        var used = objects.lastingPutBytes
        // A release may have arrived just before.
        for case .forget(let task) in actions where objects[task].putOutcome != nil {
            used -= objects[task].valueBytes
        }
        let limit = configuration.objects.memoryMax
        guard used + bytes > limit else { return }
        throw SubmitRefusal(
            reason: .limitExceeded,
            message:
                "it has \(sizeText(bytes)), and \(sizeText(used)) are in use. What durable sessions and "
                + "batches put stays in the scheduler's memory, at most \(sizeText(limit)); release values, "
                + "forget batches with `isthmus results`, or raise the scheduler's --object-memory")
    }

    func isServedFromStore(put bytes: Int) -> Bool {
        bytes > objectBytesMin && objects != nil && bytes <= configuration.objects.memoryMax
    }

    /// Keeps an outcome with the bytes of a value, and returns one that refers to its object.
    mutating func setAside(_ whole: StoredRecord, ofPut task: TaskHandle, _ objects: ObjectTables)
        -> StoredRecord
    {
        hasObjects = true
        objects[task].putOutcome = whole
        let reference = Self.value(of: whole).reference(as: ObjectID(task: tasks[task].id, number: 0))
        expectValue(reference, of: task, objects)
        objects.lastingPutBytes += reference.object.bytes
        // One copy is enough, because the outcome can replace it.
        objects[task].protection.isRecomputable = true
        return outcome(ofPut: task, whole.frame.header) { $0.writer.stored(reference) }
    }

    /// Makes an object of the outcome that was set aside. Both share the memory.
    mutating func storePut(_ task: TaskHandle, number: UInt32, _ objects: ObjectTables) {
        guard let whole = objects[task].putOutcome else { return }
        let id = ObjectID(task: tasks[task].id, number: number)
        bringBack(
            objects.store.add(Self.value(of: whole), as: id, now: now), of: task, at: .scheduler, objects)
    }

    private static func value(of outcome: StoredRecord) -> StoredValue {
        guard let (payload, first) = outcome.value() else { preconditionFailure("a put has a value") }
        return StoredValue(payload, of: outcome.frame, firstAttachment: first)
    }

    // MARK: A new leader

    /// Notes the object of a recorded outcome, if it has one. Call it while the task has its submission.
    mutating func restoreValue(_ outcome: inout StoredRecord, _ end: Fact.End, of task: TaskHandle)
        -> ValueStorage
    {
        guard let objects, end.status == .value, end.valueBytes >= Limits.heldValueBytesMin else {
            return .outcome
        }
        if let reference = outcome.storedValue() {
            hasObjects = true
            expectValue(reference, of: task, objects)
            guard tasks[task].submission != nil, core.isIdempotent(task) else { return .stored }
            objects[task].protection.isRecomputable = true
            return keepLineage(of: task, objects)
        }
        let isPut = end.attempt == 0 && !tasks[task].result.contains(.attached)
        guard isPut, isServedFromStore(put: Self.value(of: outcome).byteCount) else { return .outcome }
        outcome = setAside(outcome, ofPut: task, objects)
        return .stored
    }

    /// The task has an object as its value, which no store is known to have.
    private func expectValue(_ reference: StoredReference, of task: TaskHandle, _ objects: ObjectTables) {
        objects[task].hasValue = true
        objects[task].valueBytes = reference.object.bytes
        objects[task].protection.replicas = replicas(of: task)
    }

    /// Only a leader tends its store, so a standby puts nothing into it.
    mutating func storeRestoredPuts(of client: ClientPeer, _ objects: ObjectTables) {
        for task in core.tasks(of: client.handle) { storePut(task, number: 0, objects) }
    }

    /// Takes a copy that a returning worker has. The directory frees it if no outcome refers to it.
    mutating func takeAnnounced(_ id: ObjectID, isKept: Bool, of worker: WorkerPeer) {
        guard let objects else { return }
        hasObjects = true
        worker.unannounced.remove(id)
        let store = worker.about.session
        guard let task = core.task(id.task), core.lacksValue(task), !objects.directory.contains(id),
            objects[task].value == nil, let reference = tasks[task].outcome?.storedValue(),
            reference.object.id == id
        else { return objects.absorb(.noticed(.stored(id, isKept: isKept), by: store), now) }
        if !isKept { send(.command(.keep(reference.object)), to: store) }
        bringBack(reference, of: task, at: store, objects)
    }

    /// The previous leader may have freed the object of an outcome that its worker has repeated.
    func dropUnannounced(of worker: WorkerPeer) {
        for id in worker.unannounced.sorted(by: { $0.number < $1.number }) {
            objects?.absorb(.noticed(.dropped(id), by: worker.about.session), now)
        }
        worker.unannounced = []
    }

    private mutating func bringBack(
        _ reference: StoredReference, of task: TaskHandle, at store: SessionID, _ objects: ObjectTables
    ) {
        objects.add(reference, of: task, by: store, objects[task].protection, now)
        absorbValueEvent(.found(task))
        setValue(reference, of: task, objects)
    }
}
