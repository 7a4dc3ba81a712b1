// Chooses the way of each chunk between the scheduler and a client: the session, or the chunk port, whose
// cipher is several times faster. The records stay in the session, and only the bytes go beside it.
//
// A client is invited with its first chunk, and the port is used once its greeting has arrived there, so a
// blocked port costs no wait. After any failure, the session takes over what is unanswered.

import Logging
import ObjectStore
import SessionTransport
import TaskModel
import Wire

/// What one client has at the chunk port.
struct ClientSealing {
    var link: SealedLink?
    /// The unanswered chunks of each direction, and when the next answer is overdue. The windows limit them.
    var sent: [(chunk: ClientTransfer.Chunk, bytes: [UInt8])] = []
    var sentDue = Instant.distantFuture
    var requested: [ClientTransfer.Chunk] = []
    var requestedDue = Instant.distantFuture
    /// After a failure, the client is not invited until then.
    var restsUntil = Instant.origin

    /// Whether a chunk of this task's value may have to be repeated.
    func mayRepeat(_ sequence: UInt64) -> Bool { sent.contains { $0.chunk.sequence == sequence } }
}

final class SealedClients: Part {
    let tables: Tables
    private let objects: ObjectTables
    private let telemetry: Telemetry

    /// By the numbers of their links.
    private var clients: [UInt64: ClientPeer] = [:]
    /// No answer is overdue before this.
    private(set) var due = Instant.distantFuture

    init(_ tables: Tables, _ objects: ObjectTables, _ telemetry: Telemetry) {
        (self.tables, self.objects, self.telemetry) = (tables, objects, telemetry)
    }

    func send(_ chunk: ClientTransfer.Chunk, _ bytes: [UInt8], to client: ClientPeer) {
        guard let link = connectedLink(of: client) else { return client.link.write(.chunk(chunk), bytes) }
        link.send(chunk, bytes)
        if client.sealing.sent.isEmpty { client.sealing.sentDue = deadline() }
        client.sealing.sent.append((chunk, bytes))
    }

    func noteReceived(_ number: UInt64, by client: ClientPeer) {
        guard client.sealing.sent.first?.chunk.number == number else { return }
        telemetry.count(\.clientSealedBytes, by: UInt64(client.sealing.sent.removeFirst().chunk.count))
        client.sealing.sentDue = client.sealing.sent.isEmpty ? .distantFuture : deadline()
    }

    /// Answers must come in order, so those in the session have to arrive before the way changes.
    func mayRequest(from client: ClientPeer) -> Bool {
        client.sealing.link?.isConnected != true
            || client.uploads.window.unanswered == client.sealing.requested.count
    }

    func request(_ chunk: ClientTransfer.Chunk, from client: ClientPeer) {
        guard let link = connectedLink(of: client) else { return client.link.write(.read(chunk)) }
        link.request(chunk)
        if client.sealing.requested.isEmpty { client.sealing.requestedDue = deadline() }
        client.sealing.requested.append(chunk)
    }

    /// Gives `body` the chunk if it is the genuine next one. Returns its client, unless the box is ignored.
    func take(
        _ box: ClientBox, _ body: (ClientPeer, ClientTransfer.Chunk, RawSpan) -> Void
    ) -> ClientPeer? {
        guard let client = clients[box.link], let link = client.sealing.link else { return nil }
        guard let chunk = client.sealing.requested.first else {
            link.takeGreeting(box)
            return nil
        }
        do throws(ChunkRefusal) {
            try link.open(box, as: chunk) { body(client, chunk, $0) }
        } catch {
            guard error == .forged else { return nil }
            giveUp(client, because: "a chunk was changed on the way")
            return client
        }
        telemetry.count(\.clientSealedBytes, by: UInt64(chunk.count))
        client.uploads.window.answerOldest(now: now)
        client.sealing.requested.removeFirst()
        client.sealing.requestedDue = client.sealing.requested.isEmpty ? .distantFuture : deadline()
        return client
    }

    /// Returns the clients whose chunks are back in their sessions.
    func giveUpSilent() -> [ClientPeer] {
        guard now >= due else { return [] }
        due = .distantFuture
        var silent: [ClientPeer] = []
        for client in clients.values {
            let end = min(client.sealing.sentDue, client.sealing.requestedDue)
            if now >= end { silent.append(client) } else { due = min(due, end) }
        }
        for client in silent { giveUp(client, because: "the next chunk does not arrive") }
        return silent
    }

    /// Repeats the unanswered chunks in the session, and rewinds the uploads. The next link has a new key.
    func returnToSession(_ client: ClientPeer) {
        for (chunk, bytes) in client.sealing.sent { client.link.write(.chunk(chunk), bytes) }
        if !client.sealing.requested.isEmpty {
            client.uploads.window.forgetUnanswered()
            for upload in client.uploads.queue { upload.requested = upload.builder.next }
        }
        dropLink(of: client)
    }

    /// Has to be called when the numbers of the client's chunks end or begin again.
    func dropLink(of client: ClientPeer) {
        if let link = client.sealing.link { clients[link.number] = nil }
        client.sealing = ClientSealing()
    }

    private func giveUp(_ client: ClientPeer, because why: String) {
        returnToSession(client)
        client.sealing.restsUntil = now + Limits.directRetryDelay
        let seconds = Limits.directRetryDelay.nanoseconds / 1_000_000_000
        logger.warning(
            "a client cannot use the chunk port (\(why)); its values take a slower way for \(seconds) s",
            metadata: client.about.metadata)
    }

    /// Invites the client if it has no link.
    private func connectedLink(of client: ClientPeer) -> SealedLink? {
        if let link = client.sealing.link { return link.isConnected ? link : nil }
        guard client.takesSealedChunks, client.transport != nil, now >= client.sealing.restsUntil,
            let link = SealedLink(at: objects.store, inviting: client.link)
        else { return nil }
        client.sealing.link = link
        clients[link.number] = client
        return nil
    }

    private func deadline() -> Instant {
        let end = now + Limits.directSilenceMax
        due = min(due, end)
        return end
    }
}
