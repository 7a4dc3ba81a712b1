// Sends outcomes to clients: either that of the worker, with the waiting time filled in, or one that the
// scheduler created.

import Logging
import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// The outcomes that one client may still lack.
struct OwedOutcomes {
    /// Outcomes that wait because the link is blocked.
    fileprivate(set) var deferred: [TaskHandle] = []
    /// The last sequence number that the restarted scheduler knew.
    fileprivate var restoredUpTo: UInt64 = 0
    /// The numbers of accepted tasks that the store did not have when the client returned.
    fileprivate var lostSubmissions: [Range<UInt64>] = []

    mutating func startAgain(knownUpTo sequence: UInt64) { (deferred, restoredUpTo) = ([], sequence) }
}

final class OutcomeWriter: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let outbox: Outbox
    private let ledger: TaskLedger
    private let hosting: ServiceHosting
    private let batches: BatchResults
    private let readers: BatchReaders
    private let chunks: ChunkSender

    /// Clients that may have deferred outcomes, and whose links may accept records again.
    private var unblockedClients: [ClientPeer] = []
    /// Values that clients have put. Their outcomes wait until they are within the bounds of a store, which
    /// slows down a client that puts faster than the disk can write.
    private var unsettledPuts: [TaskHandle] = []

    init(
        _ basics: Basics, ledger: TaskLedger, hosting: ServiceHosting, batches: BatchResults,
        readers: BatchReaders, chunks: ChunkSender
    ) {
        tables = basics.tables
        objects = basics.objects
        outbox = basics.outbox
        self.ledger = ledger
        self.hosting = hosting
        self.batches = batches
        self.readers = readers
        self.chunks = chunks
    }

    func deliver(_ task: TaskHandle) {
        guard tasks.holds(task), let client = peers.client(tasks[task].client) else { return }
        if client.isJob { return hosting.reportEnd(of: task) }
        if client.batch != nil || batches.isInUse { readers.keepResult(of: task, client) }
        guard tasks[task].isAwaited else { return }
        if unsettledPuts.contains(task) { return }
        if client.link.isBlocked {
            // Do not write to a blocked link. The outcome is stored anyway, and the link would need more
            // memory for records that its peer does not read.
            // An acknowledgement later in this turn may make room before the session knows that it was full.
            if client.owed.deferred.isEmpty { noteUnblocked(client) }
            client.owed.deferred.append(task)
        } else {
            send(task, to: client)
        }
    }

    /// Sends the deferred outcomes of clients whose links are no longer blocked.
    ///
    /// Call it after all input of the turn. If an acknowledgement arrived between this and the flush, a link
    /// that is full here would not block its session, and nothing would report that the rest can be sent.
    func deliverDeferred() {
        for client in unblockedClients where !client.isClosed { deliverDeferred(client) }
        unblockedClients.removeAll(keepingCapacity: true)
    }

    private func deliverDeferred(_ client: ClientPeer) {
        var sent = 0
        for task in client.owed.deferred {
            if client.link.isBlocked { break }
            sent += 1
            // The client may have released the task in the meantime. Its handle is then invalid, even if the
            // row is in use again.
            if core.snapshot(of: task) != nil, tasks.holds(task) { send(task, to: client) }
        }
        client.owed.deferred.removeFirst(sent)
    }

    /// Handles a client's request for a value. It is sent with the outcome, or now if the outcome was
    /// already sent without it.
    func want(_ sequence: UInt64, by client: ClientPeer) {
        guard let task = core.task(client.handle, sequence: sequence), tasks.holds(task) else {
            let id = TaskID(session: client.about.session, sequence: sequence)
            let detail =
                "the value of task \(id) is not here: it was released, or the task was never accepted"
            return outbox.sendLoss(id, .sessionClosed, detail, to: client)
        }
        tasks[task].isWanted = true
        guard tasks[task].isAwaited else { return sendExpected(sequence, to: client) }
        if tasks[task].omitsValue { deliver(task) }
    }

    private func send(_ task: TaskHandle, to client: ClientPeer) {
        outbox.noteRecord(for: client)
        outbox.nameBackends(upTo: tasks[task].choice.backend, to: client)
        if tasks[task].isMade, let made = tasks.made(task) {
            client.link.write(made, of: tasks[task])
        } else if let outcome = tasks[task].outcome {
            let options = tasks[task].options
            let quiet = options != 0 && client.options.usable(options).quiet
            let objectBytes = objects.entry(task).flatMap { $0.hasValue ? $0.valueBytes : nil }
            // A released object is discarded, also right after it was computed again for this delivery.
            let isReleased = objectBytes != nil && core.isReleased(task)
            let omitsValue = isReleased || omitsValue(outcome, objectBytes, of: tasks[task], to: client)
            tasks[task].omitsValue = omitsValue
            if !omitsValue, tasks[task].result.contains(.attached) { readers.noteFetch(by: task) }
            if !omitsValue, client.batch != nil { batches.noteRead(task, of: client) }
            if quiet, outcome.head().status == .value {
                client.link.writeHead(of: outcome, tasks[task], omitsValue: omitsValue)
            } else if omitsValue {
                client.link.write(outcome, tasks[task], with: .left)
            } else if objectBytes != nil {
                return fetchValue(of: task, for: client)
            } else {
                client.link.write(outcome, tasks[task])
            }
            // A client makes room for a large value by releasing it, and is waiting for one that it wants.
            if !omitsValue, !tasks[task].isWanted, let due = core.reportDue(of: task, now: now),
                outcome.head().status == .value
            {
                client.link.letLastRecordWait(until: due)
            }
        } else {
            preconditionFailure("an outcome is delivered before it exists")
        }
    }

    /// Whether the value is left out, because it is large and the client has not requested it.
    /// - Parameter objectBytes: the size of the value, if it is an object.
    private func omitsValue(
        _ outcome: StoredRecord, _ objectBytes: Int?, of entry: TaskEntry, to client: ClientPeer
    ) -> Bool {
        if let objectBytes { return !entry.isWanted && UInt64(objectBytes) > client.valueBytesMax }
        guard !entry.isWanted, UInt64(entry.outcomeBytes) > client.valueBytesMax,
            outcome.head().status == .value, let value = outcome.value()
        else { return false }
        return UInt64(outcome.byteCount(of: value)) > client.valueBytesMax
    }

    func noteUnblocked(_ client: ClientPeer) { unblockedClients.append(client) }

    /// A returning client repeats only what was not accepted. If it leaves out numbers that this scheduler
    /// has never seen, the store has broken its promise. These tasks are lost, and the session goes on.
    func noteLoss(before sequence: UInt64, of client: ClientPeer) {
        guard let known = core.snapshot(of: client.handle)?.watermark, sequence > known + 1,
            sequence - known <= Limits.lostSubmissionsMax
        else { return }
        absorb(.sequencesSkipped(client.handle, upTo: sequence - 1))
        if let last = client.owed.lostSubmissions.last, last.upperBound == known + 1 {
            client.owed.lostSubmissions[client.owed.lostSubmissions.count - 1] = last.lowerBound..<sequence
            return
        }
        client.owed.lostSubmissions.append(known + 1..<sequence)
        logger.error("the store has lost accepted tasks of this client", metadata: client.about.metadata)
    }

    /// The client lacks the outcome of a task that it submitted over an earlier link.
    func sendExpected(_ sequence: UInt64, to client: ClientPeer) {
        if let task = core.task(client.handle, sequence: sequence) {
            guard tasks.holds(task), !tasks[task].isAwaited else { return }
            tasks[task].isAwaited = true
            return absorb(.outcomeWanted(task))
        }
        if client.hasReturned { noteLoss(before: sequence &+ 1, of: client) }
        if client.owed.lostSubmissions.contains(where: { $0.contains(sequence) }) {
            let id = TaskID(session: client.about.session, sequence: sequence)
            let detail =
                "task \(id) was accepted, but the store of the state has lost it: Redis has lost writes, or "
                + "a damaged journal was repaired. It may have run; submit it again"
            return outbox.sendLoss(id, .sessionClosed, detail, to: client)
        }
        // The client has not released the task, so it was never admitted. A later submission is answered.
        guard sequence <= client.owed.restoredUpTo else { return }
        guard client.batch == nil, client.presence == .neverLeft else {
            let id = TaskID(session: client.about.session, sequence: sequence)
            let detail =
                "task \(id) may have run, but its result is not kept any more: this client was away for "
                + "longer than --results-retention or --results-expiry, or other results needed the room"
            return outbox.sendLoss(id, .sessionClosed, detail, to: client)
        }
        let refusal = SubmitRefusal(
            reason: .limitExceeded, message: "the scheduler had refused it before it was restarted")
        outbox.sendRefusal(sequence, refusal, named: "", to: client)
    }

    // MARK: Values that are objects

    // Sends outcomes whose value is an object. The scheduler's store fetches it first: on one machine that
    // only passes a descriptor.

    /// Starts to fetch the value of an outcome for its client.
    private func fetchValue(of task: TaskHandle, for client: ClientPeer) {
        if client.takesChunks { return chunks.queueDelivery(of: task, to: client) }
        objects[task].isDeliveryOwed = true
        guard let reference = objects[task].value else { return absorbValueEvent(.wanted(task)) }
        objects.claim([reference.object], for: .delivery(task))
    }

    func deliverFetched(_ task: TaskHandle) {
        guard core.isCurrent(task), objects[task].isDeliveryOwed,
            let client = peers.client(tasks[task].client), let outcome = tasks[task].outcome
        else { return }
        guard !client.link.isBlocked, let id = objects[task].value?.object.id, objects.store.isInMemory(id)
        else {
            return deliver(task)
        }
        objects[task].isDeliveryOwed = false
        tasks[task].isValueSeen = true
        outbox.noteRecord(for: client)
        client.link.write(outcome, tasks[task], with: .whole(objects.store.value(id)))
    }

    func failDelivery(of task: TaskHandle, _ failure: ClaimFailure) {
        guard core.isCurrent(task) else { return }
        guard let detail = ledger.causes.describe(failure, toFetch: task) else { return deliver(task) }
        sendLoss(of: task, .limitExceeded, detail)
    }

    func deliverLoss(of task: TaskHandle) {
        let detail = ledger.causes.describeLoss(of: task)
        readers.loseAttached(to: task, .valueLost, detail)
        sendLoss(of: task, .valueLost, detail)
    }

    private func sendLoss(of task: TaskHandle, _ reason: OutcomeReason, _ detail: String) {
        guard tasks.holds(task), let client = peers.client(tasks[task].client) else { return }
        if objects[task].isDeliveryOwed { objects[task].isDeliveryOwed = false }
        // The client may ask again, and the value may be back by then.
        if reason == .valueLost { tasks[task].omitsValue = true }
        outbox.sendLoss(tasks[task].id, reason, detail, to: client)
    }

    func deliverSettledPuts() {
        if unsettledPuts.isEmpty { return }
        let waiting = unsettledPuts
        unsettledPuts = []
        for task in waiting where core.isCurrent(task) {
            let isProtected = objects[task].value.map { objects.hasPossibleCopies($0.object.id) } ?? true
            // Without a disk, only the release of a value makes room, and that follows its outcome.
            if isProtected, objects.store.freeBytes >= 0 || objects.store.isInTrouble {
                deliver(task)
            } else {
                unsettledPuts.append(task)
            }
        }
    }

    func holdBack(put task: TaskHandle) { unsettledPuts.append(task) }
}
