// Large values and arguments are *objects*: they stay in the stores of workers, and records refer to them.
//
// The directory knows where they are. The scheduler has a store of its own for what clients send, for what
// clients and engines fetch, and for second copies that no worker can take. The files of this folder connect
// both with the tasks:
//
//     StoreTraffic.swift     messages of the stores, and the turn of directory and store
//     StoredResults.swift    values that become objects, and what is kept to compute them again
//     LastingValues.swift    the same for sessions that outlive their client or their scheduler
//     Staging.swift          attempts that need objects
//     Delivery.swift         outcomes whose value is an object
//     ChunkedDelivery.swift  the same for clients over TCP
//     ClientUploads.swift    what these clients send

import ObjectCore
package import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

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
    /// The size of the value, also while it is missing.
    var valueBytes = 0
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

final class ObjectTables {
    let store: LocalStore
    var directory = Directory()
    var actions: [DirectoryAction] = []
    /// By the index of a task's handle. Only tasks with objects have an entry.
    var tasks: [UInt32: TaskObjects] = [:]
    var owners: [ObjectID: TaskHandle] = [:]
    var uses: [ClaimID: ObjectUse] = [:]
    /// The claims of attempts that have not been sent yet.
    var staged: [AttemptID: ClaimID] = [:]
    /// Attempts that have ended, and whose value lacks a copy before it can be committed. Those that followed
    /// them in a chain wait behind them, with or without an object.
    var uncommitted: [(attempt: EndedAttempt, object: ObjectID?)] = []
    /// Values that clients have put. Their outcomes wait until they are within the bounds of a store, which
    /// slows down a client that puts faster than the disk can write.
    var unsettledPuts: [TaskHandle] = []
    /// The size of all values with a `putOutcome`. They stay in memory even if their objects are spilled.
    var lastingPutBytes = 0
    /// The clients that wait for values in chunks, and when something has to be done for them.
    var receivers: [ClientPeer] = []
    var deliveriesDue = Instant.distantFuture
    /// Whether the core was told something after it had decided.
    var hasNews = false
    var lastFunctionNumber = Limits.reservedFunctionsStart

    init(_ store: LocalStore, now: Instant) {
        self.store = store
        store.isOfScheduler = true
        let joined = DirectoryEvent.joined(.scheduler, .scheduler, memoryMax: store.settings.memoryMax)
        directory.absorb(joined, now: now, into: &actions)
    }

    /// When `tendObjects` has something to do.
    var due: Instant { actions.isEmpty ? min(directory.wakeUp, store.wakeUp, deliveriesDue) : .origin }
    var wakeUp: Instant { hasNews ? .origin : due }

    func absorb(_ event: DirectoryEvent, _ now: Instant) { directory.absorb(event, now: now, into: &actions) }

    subscript(task: TaskHandle) -> TaskObjects {
        get { tasks[task.index] ?? TaskObjects() }
        _modify { yield &tasks[task.index, default: TaskObjects()] }
    }

    func add(
        _ object: StoredReference, of task: TaskHandle, by store: SessionID, _ protection: Protection,
        _ now: Instant
    ) {
        owners[object.object.id] = task
        absorb(.added(object.object, by: store, protection), now)
    }

    func remove(_ id: ObjectID?, _ now: Instant) {
        guard let id, owners.removeValue(forKey: id) != nil else { return }
        absorb(.removed(id), now)
    }
}

extension SchedulerLoop {
    /// The tables, if there is a task with objects.
    @inline(__always) var objectsInUse: ObjectTables? {
        guard hasObjects else { return nil }
        return objects
    }

    /// Gives the scheduler a store, without which all values pass through its memory. Call it before the
    /// first turn.
    package mutating func use(_ store: LocalStore) {
        objects = ObjectTables(store, now: now)
    }

    /// The number of objects in the cluster, that of the tasks that refer to any, and `lastingPutBytes`.
    package var objectCounts: (objects: Int, tasks: Int, lastingPutBytes: Int) {
        (objects?.directory.objectCount ?? 0, objects?.tasks.count ?? 0, objects?.lastingPutBytes ?? 0)
    }
}
