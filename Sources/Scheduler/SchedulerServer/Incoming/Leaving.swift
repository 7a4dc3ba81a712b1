// Removes peers that leave, and expels those that violate the protocol.

import Logging
import ObjectCore
import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    mutating func heard(_ transport: TransportHandle) {
        switch peers[transport] {
        case .client(let client): client.lastHeard = now
        case .worker(let worker): worker.lastHeard = now
        case nil: break
        }
    }

    /// Handles the end of a session. The transport handle is already invalid.
    mutating func leave(_ transport: TransportHandle, _ departure: Departure) {
        returning.joining[transport] = nil
        guard let peer = peers[transport] else { return }
        observer?.lost(peer.session, departure)
        switch peer {
        case .client(let client):
            // It does not know yet that its session was restored, and may return once more.
            if client.isReturning, departure == .closed { return awaitReturn(of: client) }
            dismiss(client, departure)
        case .worker(let worker): close(worker, departure)
        }
    }

    /// No attempt follows this record, so the worker can say goodbye when it has ended or returned those
    /// before it. An attempt that crossed the goodbye would count as possibly started.
    mutating func sendDrain(to worker: WorkerPeer, flags: UInt8) {
        if let objects {
            objects.absorb(.draining(worker.about.session), now)
            recallStaged(for: worker, objects)
            if state.isDurable { dropBeforeStop(at: worker, objects) }
        }
        worker.link.beginRecord(.drain, flags: flags)
        worker.link.endRecord()
    }

    /// Ends the session of a peer that violated the protocol. Other peers are not affected.
    mutating func expel(_ transport: TransportHandle, _ error: WireError) {
        counters.malformed &+= 1
        let about: PeerDescription
        switch peers[transport] {
        case .client(let client): about = client.about
        case .worker(let worker): about = worker.about
        case nil: return
        }
        observer?.expels(about.session, error.description)
        var details = metadata(about)
        details["error"] = "\(error.description)"
        logger.warning("malformed record, session closed", metadata: details)
        acceptor.refuse(
            transport, .malformed, field: "",
            message: "\(error.description): this session is closed; is the peer's version the scheduler's?",
            now: now)
        leave(transport, .silent)
    }

    mutating func close(_ client: ClientPeer, _ departure: Departure) {
        observer?.closes(client.about.session, departure)
        peers.close(client)
        if hosting.isInUse { services.left(client.about.session) }
        if client.transport == nil { returning.absentClients.removeAll { $0.client === client } }
        absorb(.sessionClosed(client.handle))
        if !client.deliveries.sequences.isEmpty { reviewDeliveries() }
        peers.disconnect(client)
        closedPeers.append(.client(client))
        let lost = departure != .closed
        logger.info(lost ? "client lost" : "client left", metadata: metadata(client.about))
        publish(.clientClosed(client.about.session, lost: lost))
    }

    private mutating func close(_ worker: WorkerPeer, _ departure: Departure) {
        observer?.closes(worker.about.session, departure)
        worker.isClosed = true
        let lost = departure != .closed
        let departure = departure == .gone && hasRejoined(worker) ? .silent : departure
        if departure == .gone, let token = worker.processToken { departed.keep(worker.handle, of: token) }
        if !hasRejoined(worker) { recordLeaving(worker.processToken) }
        if let since = worker.link.interruptedAt { absorb(.workerCutOff(worker.handle, since: since)) }
        if lost { counters.workersLost &+= 1 }
        feed?.note(worker, isLost: lost)
        hosting.host.workerLeft(worker.about.session)
        absorb(.workerLeft(worker.handle, departure))
        if worker.store != nil { objects?.absorb(.left(worker.about.session), now) }
        peers.disconnect(worker)
        closedPeers.append(.worker(worker))
        TaskAccess.left(worker, in: &self)
        let level: Logger.Level = lost ? .warning : .info
        logger.log(level: level, lost ? "worker lost" : "worker left", metadata: metadata(worker.about))
        publish(.workerLeft(worker.about.session, lost: lost))
    }

    /// Removes the peers that have left, when no pending action refers to them any more.
    mutating func removeClosedPeers() {
        for peer in closedPeers {
            switch peer {
            case .client(let client): remove(client)
            case .worker(let worker): remove(worker)
            }
        }
        closedPeers.removeAll()
    }

    mutating func remove(_ client: ClientPeer) {
        peers.remove(client)
        if hosting.isInUse { hosting.host.forget(client.about.session) }
        for key in client.functions.values.sorted(by: { $0.rawValue < $1.rawValue }) {
            dropFunctionOfClosed(key)
        }
        if let callable = client.callable { dropFunctionOfClosed(callable) }
        if let conversion = client.conversion { dropFunctionOfClosed(conversion) }
    }

    private mutating func remove(_ worker: WorkerPeer) {
        functions.forgetWorker(worker.handle)
        for client in peers.allClients() {
            for setup in client.setups.indices { client.setups[setup].sentTo.remove(worker.handle) }
        }
        peers.remove(worker)
    }

    /// Removes a function of a closed session. The tasks of a large session are dropped over several turns;
    /// the function is then removed with the last one.
    private mutating func dropFunctionOfClosed(_ key: FunctionKey) {
        functions[key].isForgotten = true
        if functions[key].tasks == 0 { dropFunction(key) }
    }
}
