// Closes the sessions of peers that leave, and waits for clients that may return.

import Logging
import ObjectCore
import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire

final class Departures: Part {
    let tables: Tables
    private let telemetry: Telemetry
    private let objects: ObjectTables
    private let catalog: Catalog
    private let ledger: TaskLedger
    private let hosting: ServiceHosting
    private let results: Results

    /// The clients that are away, by the time that they have to return.
    private(set) var absentClients: [(client: ClientPeer, until: Instant)] = []
    /// Peers that have left in this turn.
    private var closedPeers: [Peer] = []

    init(_ basics: Basics, catalog: Catalog, ledger: TaskLedger, hosting: ServiceHosting, results: Results) {
        tables = basics.tables
        telemetry = basics.telemetry
        objects = basics.objects
        self.catalog = catalog
        self.ledger = ledger
        self.hosting = hosting
        self.results = results
    }

    func close(_ client: ClientPeer, _ departure: Departure) {
        observer?.closes(client.about.session, departure)
        peers.close(client)
        peers.directory.noteEnd(of: client)
        if hosting.isInUse { hosting.services.left(client.about.session) }
        if client.transport == nil { stopAwaiting(client) }
        absorb(.sessionClosed(client.handle))
        results.noteClosed(client)
        peers.disconnect(client)
        closedPeers.append(.client(client))
        let lost = departure != .closed
        logger.info(lost ? "client lost" : "client left", metadata: client.about.metadata)
        telemetry.publish(.clientClosed(client.about.session, lost: lost))
    }

    func close(_ worker: WorkerPeer, _ departure: Departure) {
        observer?.closes(worker.about.session, departure)
        worker.isClosed = true
        let lost = departure != .closed
        let departure = departure == .gone && ledger.losses.hasRejoined(worker) ? .silent : departure
        if departure == .gone { ledger.losses.noteDeath(of: worker) }
        if !ledger.losses.hasRejoined(worker) { state.recordLeaving(worker.processToken) }
        if let since = worker.link.interruptedAt { absorb(.workerCutOff(worker.handle, since: since)) }
        if lost { telemetry.count(\.workersLost) }
        telemetry.feed?.note(worker, isLost: lost)
        hosting.host.workerLeft(worker.about.session)
        absorb(.workerLeft(worker.handle, departure))
        if worker.store != nil { objects.tell(.left(worker.about.session)) }
        peers.disconnect(worker)
        closedPeers.append(.worker(worker))
        let level: Logger.Level = lost ? .warning : .info
        logger.log(level: level, lost ? "worker lost" : "worker left", metadata: worker.about.metadata)
        telemetry.publish(.workerLeft(worker.about.session, lost: lost))
    }

    /// Removes the peers that have left, when no pending action refers to them any more.
    func removeClosedPeers() {
        for peer in closedPeers {
            switch peer {
            case .client(let client): remove(client)
            case .worker(let worker):
                catalog.definitions.forgetWorker(worker.handle)
                peers.remove(worker)
            }
        }
        closedPeers.removeAll()
    }

    func remove(_ client: ClientPeer) {
        peers.remove(client)
        if hosting.isInUse { hosting.host.forget(client.about.session) }
        catalog.definitions.drop(ofClosed: client)
    }

    func stopAwaiting(_ client: ClientPeer) { absentClients.removeAll { $0.client === client } }

    var returnDue: Instant { absentClients.first?.until ?? .distantFuture }

    /// A client that has not returned in time.
    func nextOverdue() -> ClientPeer? { returnDue <= now ? absentClients.removeFirst().client : nil }

    /// The client is away. Unless it has left its session to a batch, it has some time to return.
    func awaitReturn(of client: ClientPeer, isRestored: Bool = false) {
        if client.isJob { return }
        if hosting.isInUse { hosting.services.linkReplaced(of: client.about.session) }
        peers.detach(client)
        results.stopDelivering(to: client)
        if client.hasLeft { return }
        let asked = min(client.hello.fields["lease_ms"]?.unsigned ?? 0, UInt64(Int32.max))
        let lease = min(Interval.milliseconds(Int64(asked)), configuration.clientLeaseMax)
        let isGone = configuration.isEmbedded && isRestored
        let until = isGone ? now : now + max(Limits.returnTimeMax, lease)
        let place = absentClients.lastIndex { $0.until <= until }.map { $0 + 1 } ?? 0
        absentClients.insert((client, until), at: place)
    }
}
