// Decides whether a client's value takes a chunk port instead of the session.
//
// A *ticket* lets a client fetch or send the rest of one value at the port of one store. The client answers
// it with the number of bytes that have arrived, and after a failure the session goes on from there. A port
// is probed first while the value begins in the session, so one that a firewall blocks costs no wait.
//
// Arguments and `put` values go to the scheduler's port, because it keeps them for retries. Those of a
// durable session or a batch take no port, because their submissions are recorded whole. Small tasks of that
// client wait behind them.

import ChunkTransport
import Logging
import ObjectStore
import SessionTransport
import TaskModel
import Wire

extension Limits {
    /// A new connection needs about ten round trips until it is at full speed, and saves 0.6 ms of the
    /// session's cipher for each chunk. So a value takes it if it has a chunk for so much of a round trip.
    fileprivate static let roundTripPerTicketChunk = Interval.microseconds(60)
    /// With so many ports that have not answered, a client is asked to probe no further workers.
    fileprivate static let closedPortsMax = 4
}

/// What one client has found out about the chunk ports.
struct ClientPorts {
    /// Whether its hello has asked for tickets.
    var takesTickets = false
    fileprivate var open: Set<SessionID> = []
    /// The stores whose ports have failed or are being probed, and when they may be probed again.
    fileprivate var closed: [SessionID: Instant] = [:]
    fileprivate var probes: [UInt64: (store: SessionID, sentAt: Instant)] = [:]
    fileprivate var roundTrip: Interval?

    var isProbing: Bool { !probes.isEmpty }

    init(takesTickets: Bool = false) { self.takesTickets = takesTickets }
}

final class Tickets: Part {
    let tables: Tables
    private let telemetry: Telemetry
    private let objects: ObjectTables
    private var lastNumber = Transfer.firstNumberOfClients

    init(_ basics: Basics) {
        tables = basics.tables
        telemetry = basics.telemetry
        objects = basics.objects
    }

    func nextNumber() -> UInt64 {
        lastNumber += 1
        return lastNumber
    }

    /// Whether so many bytes should take the port of this store. Has the port probed if that is not known.
    func usesPort(of store: SessionID, bytes: Int, for client: ClientPeer) -> Bool {
        guard client.ports.takesTickets, bytes >= bytesMin(for: client),
            address(of: store, for: client) != nil
        else { return false }
        if client.ports.open.contains(store) { return true }
        client.ports.closed = client.ports.closed.filter { $0.value > now }
        guard client.ports.closed[store] == nil,
            store == .scheduler || client.ports.closed.count < Limits.closedPortsMax
        else { return false }
        let number = nextNumber()
        (client.ports.closed[store], client.ports.probes[number]) = (.distantFuture, (store, now))
        give(.probe, number, key: Array(repeating: 0, count: SealedOffer.keyBytes), at: store, to: client)
        return false
    }

    func give(
        _ purpose: ChunkTicket.Purpose, _ number: UInt64, key: [UInt8], sequence: UInt64 = 0,
        at store: SessionID, to client: ClientPeer
    ) {
        guard let (host, port) = address(of: store, for: client) else {
            preconditionFailure("a ticket is for a store with a port")
        }
        // A Python client processes a frame again after an interrupt. An offer in the same frame would then
        // replace the memory that the ticket fills.
        client.link.closeFrame()
        client.link.write(
            .ticket(
                ChunkTicket(purpose, number: number, sequence: sequence, host: host, port: port, key: key)))
    }

    /// Does nothing unless the ticket was a probe.
    func takeProbe(_ number: UInt64, failure: String, of client: ClientPeer) {
        guard let (store, sentAt) = client.ports.probes.removeValue(forKey: number) else { return }
        guard failure.isEmpty else { return close(store, for: client, because: failure, level: .info) }
        client.ports.closed[store] = nil
        client.ports.open = client.ports.open.filter { $0 == .scheduler || worker($0) != nil }.union([store])
        // The ticket, the connection and the port's greeting take a round trip each.
        let roundTrip = Interval(nanoseconds: (now - sentAt).nanoseconds / 3)
        client.ports.roundTrip = min(client.ports.roundTrip ?? roundTrip, roundTrip)
    }

    func count(bytes: Int) { telemetry.count(\.clientSealedBytes, by: UInt64(bytes)) }

    func close(
        _ store: SessionID, for client: ClientPeer, because why: String, level: Logger.Level = .warning
    ) {
        client.ports.open.remove(store)
        client.ports.closed[store] = now + Limits.directRetryDelay
        var metadata = client.about.metadata
        metadata["store"] = store == .scheduler ? "scheduler" : "\(worker(store)?.about.name ?? "\(store)")"
        metadata["why"] = "\(why)"
        let seconds = Limits.directRetryDelay.nanoseconds / 1_000_000_000
        logger.log(
            level: level, "a client cannot use a chunk port; its values take a slower way for \(seconds) s",
            metadata: metadata)
    }

    private func bytesMin(for client: ClientPeer) -> Int {
        if let bytes = configuration.objects.ticketBytesMin { return bytes }
        let known = [
            client.ports.roundTrip, client.uploads.window.roundTrip, client.deliveries.window.roundTrip,
        ]
        let roundTrip = known.compactMap { $0 }.min() ?? .zero
        let chunks = Int(roundTrip.nanoseconds / Limits.roundTripPerTicketChunk.nanoseconds)
        return max(2 * configuration.objects.objectBytesMin, chunks * configuration.objects.chunkBytes)
    }

    /// The scheduler does not know its own name beyond a router, so its host is empty.
    private func address(of store: SessionID, for client: ClientPeer) -> (host: String, port: UInt16)? {
        if store == .scheduler, case .tcp(_, let port) = objects.store.chunkAddress { return ("", port) }
        guard let worker = worker(store), case .tcp(let host, let port) = worker.chunkAddress else {
            return nil
        }
        // On another machine, a loopback address would lead to some other program.
        let isLoopback = host.hasPrefix("127.") || host == "[::1]"
        return isLoopback && worker.about.host != client.about.host ? nil : (host, port)
    }
}
