// Sends values to a client in chunks, one value after the other. The outcome follows the last chunk.
//
// A value is pinned in the scheduler's store while it is sent, and a few more are fetched ahead. A slow or
// stopped client must not keep that room from others: if the store lacks room, its claims are released after
// `deliveryPatience`. The transfer goes on at the same position when the client has answered and the value is
// back.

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
    var offered: (object: ObjectID, next: ChunkCursor)?

    init(_ task: TaskHandle, sequence: UInt64) {
        self.task = task
        self.sequence = sequence
    }
}

/// The values that one client waits for.
struct ClientDeliveries {
    /// Those that are being fetched or sent. At most one of them is offered.
    var active: [ChunkedDelivery] = []
    var waiting: ArraySlice<ChunkedDelivery> = []
    /// Those whose outcomes wait until their chunks have arrived, which they could overtake otherwise.
    var sent: [(delivery: ChunkedDelivery, value: OutgoingLink.OutcomeValue)] = []
    /// The tasks of all three.
    var sequences: Set<UInt64> = []
    var window = ChunkWindow()
    /// After it has given way, the client claims nothing in a store that lacks room until then.
    var restsUntil = Instant.origin
}

final class ChunkSender: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let outbox: Outbox
    private let sealed: SealedClients

    /// The clients that wait for values, and when something has to be done for them.
    private(set) var receivers: [ClientPeer] = []
    private(set) var due = Instant.distantFuture

    init(_ tables: Tables, _ objects: ObjectTables, _ outbox: Outbox, _ sealed: SealedClients) {
        (self.tables, self.objects, self.outbox, self.sealed) = (tables, objects, outbox, sealed)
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
        releaseClaim(of: delivery)
        client.deliveries.active.removeAll { $0 === delivery }
        client.deliveries.sequences.remove(delivery.sequence)
        if delivery.offered != nil, !isComplete, !client.isClosed {
            client.link.write(.ended(delivery.sequence))
        }
        due = .origin
    }

    func noteClosed(_ client: ClientPeer) {
        sealed.dropLink(of: client)
        if !client.deliveries.sequences.isEmpty { reviewDeliveries() }
    }

    /// The link of the client has ended. On its next one, it asks again for what it lacks.
    func dropDeliveries(to client: ClientPeer) {
        for delivery in client.deliveries.active { end(delivery, to: client) }
        client.deliveries = ClientDeliveries()
        sealed.dropLink(of: client)
        for task in core.tasks(of: client.handle) where objects[task].isDeliveryOwed {
            objects[task].isDeliveryOwed = false
        }
    }

    private func abandon(_ delivery: ChunkedDelivery, to client: ClientPeer) {
        end(delivery, to: client)
        outbox.sendAbandoned(TaskID(session: client.about.session, sequence: delivery.sequence), to: client)
    }

    private func releaseClaim(of delivery: ChunkedDelivery) {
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
        for delivery in client.deliveries.active where delivery.claim == nil {
            guard let object = objects[delivery.task].value?.object else {
                end(delivery, to: client)
                absorbValueEvent(.wanted(delivery.task))
                continue
            }
            let isAhead = claimed > 0 && delivery.offered == nil
            claimed += object.bytes
            if isAhead, claimed > objects.store.settings.memoryMax / Limits.deliveryAheadShare { return }
            delivery.claim = (objects.claim([object], for: .chunks(delivery, client)), object)
        }
    }

    private func sendChunks(to client: ClientPeer) {
        sendOutcomes(to: client)
        while client.deliveries.window.hasRoom {
            let active = client.deliveries.active
            guard let delivery = active.first(where: { $0.offered != nil }) ?? active.first(where: \.isReady),
                let value = delivery.pinned?.value, let object = delivery.claim?.object.id
            else { return }
            // A value that was computed again may have other bytes.
            if delivery.offered?.object != object {
                // The client would take a repeated chunk of the earlier offer for one of this.
                if client.sealing.mayRepeat(delivery.sequence) { return }
                let start = ChunkCursor(value.layout, chunkBytes: configuration.objects.chunkBytes)
                delivery.offered = (object, start)
                client.link.write(.offer(delivery.sequence, sizes: value.layout.sizes))
                client.deliveries.active = [delivery] + active.filter { $0 !== delivery }
            }
            if let next = delivery.offered?.next, !next.isAtEnd {
                let chunk = ClientTransfer.Chunk(
                    number: client.deliveries.window.add(now: now), sequence: delivery.sequence,
                    part: next.part, range: next.range)
                // A copy, because a shared part would stay in memory until the client acknowledges it.
                sealed.send(chunk, value.copy(next.range, ofPart: next.part), to: client)
                delivery.offered?.next.advance()
            }
            guard delivery.offered?.next.isAtEnd == true else { continue }
            releaseClaim(of: delivery)
            client.deliveries.active.removeAll { $0 === delivery }
            client.deliveries.sent.append((delivery, .transferred(value.codec, buffers: value.buffers)))
            due = .origin
            sendOutcomes(to: client)
        }
    }

    private func sendOutcomes(to client: ClientPeer) {
        while let next = client.deliveries.sent.first, !client.sealing.mayRepeat(next.delivery.sequence) {
            let delivery = client.deliveries.sent.removeFirst().delivery
            if core.isReleased(delivery.task) {
                abandon(delivery, to: client)
                continue
            }
            if let outcome = tasks[delivery.task].outcome {
                outbox.noteRecord(for: client)
                client.link.write(outcome, tasks[delivery.task], with: next.value)
            }
            end(delivery, to: client, isComplete: true)
        }
    }
}

extension ChunkedDelivery {
    fileprivate var isReady: Bool { pinned != nil }
}
