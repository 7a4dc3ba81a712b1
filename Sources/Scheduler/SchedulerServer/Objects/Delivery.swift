// Sends outcomes whose value is an object. The scheduler's store fetches it first: on one machine that only
// passes a descriptor.

import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    /// Starts to fetch the value of an outcome for its client.
    mutating func fetchValue(of task: TaskHandle, for client: ClientPeer, _ objects: ObjectTables) {
        if client.takesChunks { return queueDelivery(of: task, to: client, objects) }
        objects[task].isDeliveryOwed = true
        guard let reference = objects[task].value else { return absorbValueEvent(.wanted(task)) }
        objects.uses[objects.store.claim([reference.object], mayWait: true, now: now)] = .delivery(task)
    }

    mutating func deliverFetched(_ task: TaskHandle, _ objects: ObjectTables) {
        guard core.isCurrent(task), objects[task].isDeliveryOwed,
            let client = peers.client(tasks[task].client), let outcome = tasks[task].outcome
        else { return }
        guard !client.link.isBlocked, let id = objects[task].value?.object.id, objects.store.isInMemory(id)
        else {
            return deliver(task)
        }
        objects[task].isDeliveryOwed = false
        client.hasPendingRecords = true
        markDirty(client)
        Self.write(outcome, tasks[task], with: .whole(objects.store.value(id)), over: client.link)
    }

    mutating func failDelivery(of task: TaskHandle, _ failure: ClaimFailure) {
        guard core.isCurrent(task) else { return }
        guard let detail = describe(failure, toFetch: task) else { return deliver(task) }
        sendLoss(of: task, .limitExceeded, detail)
    }

    /// Why the scheduler cannot get the value of a task; nil if it is worth another try.
    func describe(_ failure: ClaimFailure, toFetch task: TaskHandle) -> String? {
        let value = "the value of task \(tasks[task].id) cannot be fetched"
        switch failure {
        case .unavailable, .noRoom: return nil
        case .tooLarge(let bytes):
            return "\(value): it has \(sizeText(bytes)), more than the object store of the scheduler, which "
                + "passes it on; raise its --object-memory"
        case .noMemory(let bytes): return "\(value): \(Self.lackOfMemory(bytes, of: "its result"))"
        }
    }

    mutating func deliverLoss(of task: TaskHandle) {
        let detail = describeLoss(of: task)
        loseAttached(to: task, .valueLost, detail)
        sendLoss(of: task, .valueLost, detail)
    }

    mutating func sendLoss(of task: TaskHandle, _ reason: OutcomeReason, _ detail: String) {
        guard tasks.holds(task), let client = peers.client(tasks[task].client) else { return }
        if let objects, objects[task].isDeliveryOwed { objects[task].isDeliveryOwed = false }
        // The client may ask again, and the value may be back by then.
        if reason == .valueLost { tasks[task].omitsValue = true }
        sendLoss(tasks[task].id, reason, detail, to: client)
    }

    /// A client that has cancelled the task counts it against its credit until it gets an outcome.
    mutating func sendAbandoned(_ id: TaskID, to client: ClientPeer) {
        if client.isClosed { return }
        sendLoss(id, .sessionClosed, "task \(id) was released while its value was on its way", to: client)
    }

    mutating func deliverSettledPuts(_ objects: ObjectTables) {
        let waiting = objects.unsettledPuts
        objects.unsettledPuts = []
        for task in waiting where core.isCurrent(task) {
            let isProtected = objects[task].value.map { hasPossibleCopies($0.object.id, objects) } ?? true
            // Without a disk, only the release of a value makes room, and that follows its outcome.
            if isProtected, objects.store.freeBytes >= 0 || objects.store.isInTrouble {
                deliver(task)
            } else {
                objects.unsettledPuts.append(task)
            }
        }
    }

    static func lackOfMemory(_ bytes: Int, of what: String) -> String {
        "the scheduler has no memory or descriptor for \(bytes) bytes of \(what); start it with more "
            + "(ulimit -v, ulimit -n), or use smaller values"
    }
}
