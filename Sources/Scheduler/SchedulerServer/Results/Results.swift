import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// Brings outcomes and values to clients, takes the large values that clients send, and keeps the results of
/// batches.
final class Results: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let outbox: Outbox
    private let ledger: TaskLedger
    let hosting: ServiceHosting
    let batches: BatchResults
    private let readers: BatchReaders
    private let chunks: ChunkSender
    let outcomes: OutcomeWriter
    let values: ClientValues

    init(_ basics: Basics, catalog: Catalog, ledger: TaskLedger, hosting: ServiceHosting) {
        tables = basics.tables
        objects = basics.objects
        outbox = basics.outbox
        self.ledger = ledger
        self.hosting = hosting
        batches = BatchResults(basics, ledger: ledger)
        readers = BatchReaders(basics, catalog: catalog, ledger: ledger, batches: batches)
        let tickets = Tickets(basics)
        chunks = ChunkSender(basics, tickets: tickets)
        outcomes = OutcomeWriter(
            basics, ledger: ledger, hosting: hosting, batches: batches, readers: readers, chunks: chunks)
        values = ClientValues(basics, ledger: ledger, tickets: tickets, chunks: chunks, outcomes: outcomes)
    }

    func notifyStart(of task: TaskHandle) {
        for told in batches.isInUse ? batches.attachedTasks(of: task) : [] where core.awaitsOriginal(told) {
            if let reader = peers.client(tasks[told].client) { outbox.notifyStart(of: told, to: reader) }
        }
        guard let client = peers.client(tasks[task].client) else { return }
        if client.isJob { hosting.reportStart(of: task) }
        outbox.notifyStart(of: task, to: client)
    }

    func release(_ body: inout ByteReader, of client: ClientPeer) throws(WireError) {
        let ranges = Int(try body.uint32("number of ranges"))
        try body.skip(4, "zero")
        guard body.remaining == ranges * 16 else {
            throw WireError("\(ranges) ranges in \(body.remaining) bytes")
        }
        for _ in 0..<ranges {
            let (first, count) = (try body.uint64("first"), try body.uint64("count"))
            if client.batch == nil {
                absorb(.released(client.handle, first: first, count: count))
            } else {
                batches.release(first: first, count: count, inBatchOf: client)
            }
        }
        if objects.isInUse, !client.deliveries.active.isEmpty { chunks.reviewDeliveries() }
    }

    func forget(_ task: TaskHandle) {
        if objects.isInUse { ledger.lineages.forgetObjects(of: task) }
        if batches.isInUse, tasks.holds(task) { readers.forgetResult(of: task) }
        ledger.removeEntry(task)
    }

    func submitAttached(_ task: Submission, _ record: StoredRecord, from client: ClientPeer) throws(WireError)
    {
        try readers.submitAttached(task, record, from: client)
    }

    /// A task that is attached to a task of a batch cancels that one.
    func cancel(_ task: TaskHandle, _ scope: CancelScope) {
        absorb(.cancelRequested(readers.original(of: task) ?? task, scope))
    }

    /// The link of the client has ended. On its next link, the client asks again for what it lacks.
    func stopDelivering(to client: ClientPeer) {
        for task in core.tasks(of: client.handle) { tasks[task].isAwaited = false }
        if objects.isInUse { chunks.dropDeliveries(to: client) }
    }

    func noteClosed(_ client: ClientPeer) { chunks.noteClosed(client) }

    /// Goes on with the values and attached tasks that a new leader has read from the store.
    func resume(restored client: ClientPeer) {
        if objects.isInUse { values.storeRestoredPuts(of: client) }
        readers.attachRestored(of: client)
    }

    func areDelivered(to clients: [ClientPeer]) -> Bool {
        clients.allSatisfy { $0.link.isDrained && $0.owed.deferred.isEmpty }
            && objects.uses.isEmpty && chunks.receivers.isEmpty && !clients.contains(where: awaitsStore)
    }

    /// Even an outcome that is not stored itself is sent only when all earlier commits are. O(tasks).
    private func awaitsStore(_ client: ClientPeer) -> Bool {
        core.tasks(of: client.handle).contains { core.snapshot(of: $0)?.phase == .ended }
    }

    // MARK: Values in the scheduler's store

    var transfersDue: Instant { min(chunks.due, values.due) }

    func tendDeliveries(lacksRoom: Bool) { chunks.tendDeliveries(lacksRoom: lacksRoom) }

    func take(_ offer: TransferOffer, from store: SessionID) { chunks.take(offer, from: store) }

    /// The store has fetched an object for a client.
    func serve(_ use: ObjectUse?, _ claim: ClaimID) {
        switch use {
        case .delivery(let task): outcomes.deliverFetched(task)
        case .copies(let task): readers.copyFetched(task)
        case .chunks(let delivery, _):
            // The claim stays until the value has been sent.
            if let id = delivery.claim?.object.id { delivery.pinned = (objects.store.value(id), now) }
            return
        case .dispatch, nil: break
        }
        objects.store.release(claim, now: now)
    }

    func fail(_ use: ObjectUse?, _ failure: ClaimFailure) {
        switch use {
        case .delivery(let task): outcomes.failDelivery(of: task, failure)
        case .copies(let task): readers.failCopies(of: task, failure)
        case .chunks(let delivery, let client):
            if chunks.triesWorkers(for: delivery, to: client, after: failure) { return }
            chunks.end(delivery, to: client)
            if !client.isClosed { outcomes.failDelivery(of: delivery.task, failure) }
        case .dispatch, nil: break
        }
    }
}
