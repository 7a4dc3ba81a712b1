// The session of a durable client outlives its link and its scheduler. The client opens a new link with the
// id of its session, repeats what the store may lack, and asks for the outcomes that it has not received.

import Logging
import SchedulerCore
import Services
import SessionTransport
import StateStore
import TaskModel
import Wire

extension SchedulerLoop {
    /// Welcomes new clients once their sessions are stored. Otherwise the next scheduler may not know a
    /// session, and its client could not tell that from a lost state. Call it after all actions of the turn.
    mutating func welcomeRecordedClients() {
        for index in returning.unwelcomed.indices where returning.unwelcomed[index].fact == nil {
            returning.unwelcomed[index].fact = state.lastNumber
        }
        // A full disk may last for longer than a client tries to connect, and no other scheduler takes over.
        let isStuck = leadership.trouble != nil && state.store.lease == nil
        while let (client, fact) = returning.unwelcomed.first, isStuck || fact ?? .max <= recordedUpTo {
            returning.unwelcomed.removeFirst()
            if let transport = client.transport { welcome(client, transport) }
        }
    }

    /// The client is away. Unless it has left its session to a batch, it has some time to return.
    mutating func awaitReturn(of client: ClientPeer) {
        if client.isJob { return }
        if hosting.isInUse { services.linkReplaced(of: client.about.session) }
        peers.detach(client)
        for task in core.tasks(of: client.handle) { tasks[task].isAwaited = false }
        if let objects = objectsInUse { dropDeliveries(to: client, objects) }
        if client.hasLeft { return }
        let asked = min(client.hello.fields["lease_ms"]?.unsigned ?? 0, UInt64(Int32.max))
        let lease = min(Interval.milliseconds(Int64(asked)), configuration.clientLeaseMax)
        let until = now + max(Limits.returnTimeMax, lease)
        let place = returning.absentClients.lastIndex { $0.until <= until }.map { $0 + 1 } ?? 0
        returning.absentClients.insert((client, until), at: place)
    }

    /// Gives up the clients that have not returned in time.
    mutating func dismissAbsentClients() {
        while let (client, until) = returning.absentClients.first, until <= now {
            returning.absentClients.removeFirst()
            dismiss(client, .gone)
        }
    }

    /// Gives up the clients inside tasks if no worker is back. These tasks start again, and submit everything
    /// anew. Call it before they are placed.
    mutating func dismissClientsOfLostAttempts() {
        // The tasks of an executor share one client, and over ipc nothing says which worker has it.
        if returning.isAnyWorkerBack { return }
        for (client, _) in returning.absentClients {
            guard let parent = client.hello.fields["parent"]?.string.flatMap({ TaskID($0) }) else { continue }
            // It may be a task of another cluster.
            guard core.session(parent.session) != nil else { continue }
            returning.absentClients.removeAll { $0.client === client }
            dismiss(client, .gone)
        }
    }

    /// The client of a session that was kept is there again.
    mutating func takeBack(_ client: ClientPeer, _ transport: TransportHandle) {
        guard let link = acceptor.link(transport), let session = core.snapshot(of: client.handle) else {
            return
        }
        returning.absentClients.removeAll { $0.client === client }
        if client.hasLeft {
            takeFromBatch(client)
            if state.sessions.contains(session.id) { state.writer.write(.clientReturned, session.id) }
            // After that entry, so that a standby retains the released results again too.
            for task in core.tasks(of: client.handle) { retainIfDone(task, of: client) }
        }
        peers.attach(client, to: transport, link)
        observer?.accepted(session.id, link)
        (client.isReturning, client.hasReturned) = (true, true)
        client.restoredUpTo = session.watermark
        client.acceptedUpTo = session.accepted
        client.acceptedSent = 0
        client.backendsNamed = 1
        client.deferred.removeAll()
        welcome(client, transport)
        acceptDue = min(acceptDue, now + Limits.acceptDelay)
        markDirty(client)
        logger.info("client is back", metadata: metadata(client.about))
    }

    /// A returning client repeats only what was not accepted. If it leaves out numbers that this scheduler
    /// has never seen, the store has broken its promise. These tasks are lost, and the session goes on.
    mutating func noteLoss(before sequence: UInt64, of client: ClientPeer) {
        guard let known = core.snapshot(of: client.handle)?.watermark, sequence > known + 1,
            sequence - known <= Limits.lostSubmissionsMax
        else { return }
        absorb(.sequencesSkipped(client.handle, upTo: sequence - 1))
        if let last = client.lostSubmissions.last, last.upperBound == known + 1 {
            client.lostSubmissions[client.lostSubmissions.count - 1] = last.lowerBound..<sequence
            return
        }
        client.lostSubmissions.append(known + 1..<sequence)
        logger.error("the store has lost accepted tasks of this client", metadata: metadata(client.about))
    }

    /// The client lacks the outcome of a task that it submitted over an earlier link.
    mutating func sendExpected(_ sequence: UInt64, to client: ClientPeer) {
        if let task = core.task(client.handle, sequence: sequence) {
            guard tasks.holds(task), !tasks[task].isAwaited else { return }
            tasks[task].isAwaited = true
            return absorb(.outcomeWanted(task))
        }
        if client.hasReturned { noteLoss(before: sequence &+ 1, of: client) }
        if client.lostSubmissions.contains(where: { $0.contains(sequence) }) {
            let id = TaskID(session: client.about.session, sequence: sequence)
            let detail =
                "task \(id) was accepted, but the store of the state has lost it: Redis has lost writes, or "
                + "a damaged journal was repaired. It may have run; submit it again"
            return sendLoss(id, .sessionClosed, detail, to: client)
        }
        // The client has not released the task, so it was never admitted. A later submission is answered.
        guard sequence <= client.restoredUpTo else { return }
        guard client.batch == nil, !client.hasEverLeft else {
            let id = TaskID(session: client.about.session, sequence: sequence)
            let detail =
                "task \(id) may have run, but its result is not kept any more: this client was away for "
                + "longer than --results-retention or --results-expiry, or other results needed the room"
            return sendLoss(id, .sessionClosed, detail, to: client)
        }
        let refusal = SubmitRefusal(
            reason: .limitExceeded, message: "the scheduler had refused it before it was restarted")
        sendRefusal(sequence, refusal, named: "", to: client)
    }
}
