// The session of a durable client outlives its link and its scheduler. The client opens a new link with the
// id of its session, repeats what the store may lack, and asks for the outcomes that it has not received.

import Logging
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension SchedulerLoop {
    /// The client is away. Unless it has left its session to a batch, it has some time to return.
    mutating func awaitReturn(of client: ClientPeer) {
        peers.detach(client)
        for task in core.tasks(of: client.handle) { tasks[task].isAwaited = false }
        if client.hasLeft { return }
        returning.absentClients.append((client, now + Limits.returnTimeMax))
    }

    /// Gives up the clients that have not returned in time.
    mutating func dismissAbsentClients() {
        while let (client, until) = returning.absentClients.first, until <= now {
            returning.absentClients.removeFirst()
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
        }
        peers.attach(client, to: transport, link)
        observer?.accepted(session.id, link)
        client.isReturning = true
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

    /// The client lacks the outcome of a task that it submitted over an earlier link.
    mutating func sendExpected(_ sequence: UInt64, to client: ClientPeer) {
        if let task = core.task(client.handle, sequence: sequence) {
            guard tasks.holds(task), !tasks[task].isAwaited else { return }
            tasks[task].isAwaited = true
            return absorb(.outcomeWanted(task))
        }
        // The client has not released the task, so it was never admitted. A later submission is answered.
        guard sequence <= client.restoredUpTo else { return }
        let refusal = SubmitRefusal(
            reason: .limitExceeded,
            message: "the scheduler had refused it before this client lost its connection, or it has kept "
                + "the result for all of --results-retention since")
        sendRefusal(sequence, refusal, named: "", to: client)
    }
}
