// Sends values to a client in chunks, one value after the other. The outcome follows the last chunk.
//
// A value is pinned in the scheduler's store while it is sent, and a few more are fetched ahead. A slow or
// stopped client must not keep that room from others: if the store lacks room, its claims are released after
// `deliveryPatience`. The transfer goes on at the same position when the client has answered and the value is
// back.
//
// A client that reaches the chunk port of a holder gets a ticket, and fetches the rest of the value there. A
// worker's value then does not pass the scheduler. The same patience applies: the ticket is withdrawn.

import ChunkTransport
import Logging
import ObjectCore
import ObjectStore
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

final class ChunkedDelivery {
    let task: TaskHandle
    let sequence: UInt64
    var claim: (id: ClaimID, object: SizedObject)?
    /// The value and since when it is pinned; nil until the claim is ready.
    var pinned: (value: StoredValue, since: Instant)?
    /// What the client was offered, and the next chunk of it.
    var offered: (object: ObjectID, layout: ObjectLayout, next: ChunkCursor)?
    var ticket: DeliveryTicket?
    /// After a worker has needed the room or lost the value, the scheduler's store serves the rest.
    var avoidsWorkers = false
    /// The scheduler's store cannot hold the value, so only a worker's port can deliver it.
    var needsWorker = false

    init(_ task: TaskHandle, sequence: UInt64) {
        self.task = task
        self.sequence = sequence
    }
}

/// A transfer from the chunk port of a store to a client.
final class DeliveryTicket {
    enum Stage {
        /// The store has been asked to serve the object.
        case requested
        case given
        /// The store serves it no longer, but the client has not said how far it has got.
        case withdrawn
    }

    let number: UInt64
    let object: ObjectID
    let store: SessionID
    var stage = Stage.requested
    /// When to look whether the store needs the room.
    var patienceEnd: Instant

    init(number: UInt64, object: ObjectID, store: SessionID, now: Instant) {
        (self.number, self.object, self.store) = (number, object, store)
        patienceEnd = now + Limits.deliveryPatience
    }
}

/// The values that one client waits for.
struct ClientDeliveries {
    /// Those that are being fetched or sent. Only the first can have a ticket.
    var active: [ChunkedDelivery] = []
    var waiting: ArraySlice<ChunkedDelivery> = []
    /// The tasks of both.
    var sequences: Set<UInt64> = []
    var window = ChunkWindow()
    /// After it has given way, the client claims nothing in a store that lacks room until then.
    var restsUntil = Instant.origin
}

final class ChunkSender: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let outbox: Outbox
    private let tickets: Tickets

    /// The clients that wait for values, and when something has to be done for them.
    private(set) var receivers: [ClientPeer] = []
    private(set) var due = Instant.distantFuture

    init(_ basics: Basics, tickets: Tickets) {
        tables = basics.tables
        objects = basics.objects
        outbox = basics.outbox
        self.tickets = tickets
    }

    func queueDelivery(of task: TaskHandle, to client: ClientPeer) {
        let sequence = tasks[task].id.sequence
        guard client.deliveries.sequences.insert(sequence).inserted else { return }
        client.deliveries.waiting.append(ChunkedDelivery(task, sequence: sequence))
        if !receivers.contains(where: { $0 === client }) { receivers.append(client) }
        due = .origin
    }

    /// Has `tendDeliveries` run in this turn.
    func reviewDeliveries() { if objects.hasStore { due = .origin } }

    /// - Parameter lacksRoom: whether others wait for room in the store.
    func tendDeliveries(lacksRoom: Bool) {
        due = .distantFuture
        for client in receivers {
            for delivery in client.deliveries.active where client.isClosed || core.isReleased(delivery.task) {
                abandon(delivery, to: client)
            }
            if client.isClosed { continue }
            if lacksRoom { giveWay(client) }
            if let first = client.deliveries.active.first { reviewTicket(of: first, to: client) }
            if lacksRoom, now < client.deliveries.restsUntil {
                due = min(due, client.deliveries.restsUntil)
            } else if client.deliveries.window.hasRoom {
                claimValues(for: client)
            }
            sendChunks(to: client)
        }
        receivers.removeAll { $0.isClosed || $0.deliveries.sequences.isEmpty }
    }

    /// Takes a delivery out of the active ones.
    /// - Parameter isComplete: whether its outcome was written, which ends the transfer for the client.
    func end(_ delivery: ChunkedDelivery, to client: ClientPeer, isComplete: Bool = false) {
        withdrawTicket(of: delivery)
        releaseClaim(of: delivery)
        client.deliveries.active.removeAll { $0 === delivery }
        client.deliveries.sequences.remove(delivery.sequence)
        if delivery.offered != nil, !isComplete, !client.isClosed {
            client.link.write(.ended(delivery.sequence))
        }
        due = .origin
    }

    func noteClosed(_ client: ClientPeer) {
        if !client.deliveries.sequences.isEmpty { reviewDeliveries() }
    }

    /// The link of the client has ended. On its next one, it asks again for what it lacks.
    func dropDeliveries(to client: ClientPeer) {
        for delivery in client.deliveries.active { end(delivery, to: client) }
        client.deliveries = ClientDeliveries()
        for task in core.tasks(of: client.handle) where objects[task].isDeliveryOwed {
            objects[task].isDeliveryOwed = false
        }
    }

    private func abandon(_ delivery: ChunkedDelivery, to client: ClientPeer) {
        end(delivery, to: client)
        outbox.sendAbandoned(TaskID(session: client.about.session, sequence: delivery.sequence), to: client)
    }

    private func releaseClaim(of delivery: ChunkedDelivery) {
        if delivery.ticket?.store == .scheduler { withdrawTicket(of: delivery) }
        delivery.pinned = nil
        guard let claim = delivery.claim.take() else { return }
        objects.release(claim.id)
    }

    private func giveWay(_ client: ClientPeer) {
        guard let since = client.deliveries.active.compactMap({ $0.pinned?.since }).min() else { return }
        guard now >= since + Limits.deliveryPatience else {
            due = min(due, since + Limits.deliveryPatience)
            return
        }
        for delivery in client.deliveries.active { releaseClaim(of: delivery) }
        client.deliveries.restsUntil = now + Limits.deliveryPatience
    }

    private func claimValues(for client: ClientPeer) {
        while client.deliveries.active.count < Limits.deliveriesPerClientMax,
            let next = client.deliveries.waiting.popFirst()
        {
            client.deliveries.active.append(next)
            if core.isReleased(next.task) { abandon(next, to: client) }
        }
        // A slice would keep what was taken from it.
        if client.deliveries.waiting.startIndex > client.deliveries.waiting.count {
            client.deliveries.waiting = Array(client.deliveries.waiting)[...]
        }
        var claimed = client.deliveries.active.reduce(0) { $0 + ($1.claim?.object.bytes ?? 0) }
        for delivery in client.deliveries.active where delivery.claim == nil && delivery.ticket == nil {
            guard let object = objects[delivery.task].value?.object else {
                end(delivery, to: client)
                absorbValueEvent(.wanted(delivery.task))
                continue
            }
            if port(for: delivery, to: client) != nil { continue }
            if delivery.needsWorker, client.ports.isProbing { continue }
            let isAhead = claimed > 0 && delivery.offered == nil
            claimed += object.bytes
            if isAhead, claimed > objects.store.settings.memoryMax / Limits.deliveryAheadShare { return }
            delivery.claim = (objects.claim([object], for: .chunks(delivery, client)), object)
        }
    }

    private func sendChunks(to client: ClientPeer) {
        while client.deliveries.window.hasRoom {
            // A value that has begun is the first. If its holder fails, the others do not wait for it.
            let active = client.deliveries.active
            guard active.first?.ticket == nil,
                let delivery = active.first(where: { $0.pinned != nil || port(for: $0, to: client) != nil })
            else { return }
            client.deliveries.active = [delivery] + active.filter { $0 !== delivery }
            if let (store, object) = port(for: delivery, to: client) {
                return requestTicket(for: delivery, object, at: store, to: client)
            }
            guard let value = delivery.pinned?.value, let object = delivery.claim?.object.id else { return }
            offer(object, value.layout, in: delivery, to: client)
            if let next = delivery.offered?.next, !next.isAtEnd {
                let chunk = ClientTransfer.Chunk(
                    number: client.deliveries.window.add(now: now), sequence: delivery.sequence,
                    part: next.part, range: next.range)
                // A copy, because a shared part would stay in memory until the client acknowledges it.
                client.link.write(.chunk(chunk), value.copy(next.range, ofPart: next.part))
                delivery.offered?.next.advance()
            }
            finishIfComplete(delivery, to: client)
        }
    }

    /// A value that was computed again may have other bytes, so it begins anew.
    private func offer(
        _ object: ObjectID, _ layout: ObjectLayout, in delivery: ChunkedDelivery, to client: ClientPeer
    ) {
        guard delivery.offered?.object != object else { return }
        delivery.offered = (object, layout, ChunkCursor(layout, chunkBytes: configuration.objects.chunkBytes))
        client.link.write(.offer(delivery.sequence, sizes: layout.sizes))
    }

    private func finishIfComplete(_ delivery: ChunkedDelivery, to client: ClientPeer) {
        guard let (_, layout, next) = delivery.offered, next.isAtEnd else { return }
        if core.isReleased(delivery.task) { return abandon(delivery, to: client) }
        if let outcome = tasks[delivery.task].outcome {
            tasks[delivery.task].isValueSeen = true
            outbox.noteRecord(for: client)
            let value = OutgoingLink.OutcomeValue.transferred(layout.codec, buffers: layout.sizes.count - 1)
            client.link.write(outcome, tasks[delivery.task], with: value)
        }
        end(delivery, to: client, isComplete: true)
    }

    // MARK: Tickets

    /// The store at whose chunk port the client should fetch the rest of the value; nil for the session.
    private func port(for delivery: ChunkedDelivery, to client: ClientPeer) -> (SessionID, ObjectID)? {
        guard client.ports.takesTickets, let object = objects[delivery.task].value?.object else { return nil }
        let rest = delivery.offered.flatMap { $0.object == object.id ? $0.next.remainingBytes : nil }
        let bytes = delivery.needsWorker ? .max : rest ?? object.bytes
        let holders = objects.directory.holders(of: object.id)
        var stores = delivery.avoidsWorkers ? [] : holders.filter(hasRoom)
        if delivery.pinned != nil, delivery.claim?.object == object, holders.contains(.scheduler) {
            stores.insert(.scheduler, at: 0)
        }
        let store = stores.first { tickets.usesPort(of: $0, bytes: bytes, for: client) }
        return store.map { ($0, object.id) }
    }

    /// The claim of a delivery has failed. Returns whether the ports of its holders are tried first, so that
    /// the answer does not depend on which ports the client happens to know already.
    func triesWorkers(for delivery: ChunkedDelivery, to client: ClientPeer, after failure: ClaimFailure)
        -> Bool
    {
        guard client.ports.takesTickets, failure != .unavailable, !delivery.needsWorker else { return false }
        (delivery.claim, delivery.needsWorker, due) = (nil, true, .origin)
        return true
    }

    /// Whether this is a worker that serves clients at no cost in memory. To read its disk, it may exceed its
    /// bound, and only the transfers of the directory are few enough for that.
    private func hasRoom(_ store: SessionID) -> Bool {
        guard let report = worker(store)?.store else { return false }
        return report.waiting == 0 && report.spilledBytes == 0 && report.trouble.isEmpty
    }

    private func requestTicket(
        for delivery: ChunkedDelivery, _ object: ObjectID, at store: SessionID, to client: ClientPeer
    ) {
        if store != .scheduler { releaseClaim(of: delivery) }
        let ticket = DeliveryTicket(number: tickets.nextNumber(), object: object, store: store, now: now)
        (delivery.ticket, due) = (ticket, min(due, ticket.patienceEnd))
        let transfer = Transfer(
            number: ticket.number, object: object, receiver: client.about.session, isShared: false)
        objects.send(.command(.serve(transfer)), to: store)
    }

    /// Passes the offer of a store on to its client, unless the ticket was withdrawn meanwhile.
    func take(_ served: TransferOffer, from store: SessionID) {
        for client in receivers where !client.isClosed {
            guard let delivery = client.deliveries.active.first, let ticket = delivery.ticket,
                ticket.number == served.transfer, ticket.store == store, ticket.stage == .requested,
                let key = served.sealed?.key
            else { continue }
            offer(ticket.object, served.layout, in: delivery, to: client)
            tickets.give(.fetch, ticket.number, key: key, sequence: delivery.sequence, at: store, to: client)
            ticket.stage = .given
        }
    }

    /// Takes a client's answer. It is ignored if the ticket was no fetch, or its delivery has ended.
    func endTicket(_ number: UInt64, bytes: Int, failure: String, of client: ClientPeer) throws(WireError) {
        reviewDeliveries()
        guard let delivery = client.deliveries.active.first, let ticket = delivery.ticket,
            ticket.number == number, ticket.stage != .requested
        else { return }
        try delivery.offered?.next.advance(bytes: bytes)
        tickets.count(bytes: bytes)
        if ticket.stage == .given, delivery.offered?.next.isAtEnd == false {
            tickets.close(ticket.store, for: client, because: failure)
        }
        withdrawTicket(of: delivery)
        delivery.ticket = nil
        finishIfComplete(delivery, to: client)
    }

    /// Withdraws the ticket of a store that has lost the value, does not offer it, or needs the room.
    private func reviewTicket(of delivery: ChunkedDelivery, to client: ClientPeer) {
        guard let ticket = delivery.ticket, ticket.stage != .withdrawn else { return }
        var isUsable = objects.directory.holders(of: ticket.object).contains(ticket.store)
        if now >= ticket.patienceEnd {
            ticket.patienceEnd = now + Limits.deliveryPatience
            if isUsable, ticket.stage == .requested {
                tickets.close(ticket.store, for: client, because: "its store does not answer", level: .info)
            }
            isUsable =
                isUsable && ticket.stage == .given && (ticket.store == .scheduler || hasRoom(ticket.store))
        }
        if isUsable { return due = min(due, ticket.patienceEnd) }
        delivery.avoidsWorkers = true
        withdrawTicket(of: delivery)
    }

    private func withdrawTicket(of delivery: ChunkedDelivery) {
        guard let ticket = delivery.ticket, ticket.stage != .withdrawn else { return }
        objects.send(.command(.close(transfer: ticket.number)), to: ticket.store)
        if ticket.stage == .requested { delivery.ticket = nil }
        ticket.stage = .withdrawn
    }
}
