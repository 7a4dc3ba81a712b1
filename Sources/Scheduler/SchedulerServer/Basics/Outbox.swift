// The records that cover many tasks, and are written once at the end of a turn.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

/// What a client is told at the end of the turn.
struct PendingForClient {
    /// All tasks up to `acceptedUpTo` are accepted, and the client was told so up to `acceptedSent`. It is
    /// told at the end of a turn, so that one record covers many tasks.
    fileprivate var acceptedUpTo: UInt64 = 0
    fileprivate var acceptedSent: UInt64 = 0
    fileprivate var started: [AttemptID] = []
    fileprivate var startedDue = Instant.distantFuture
    fileprivate var isDirty = false
    /// Whether other records than `accepted` are sent in this turn, so that `accepted` is sent as well.
    fileprivate var hasRecords = false
    /// The number of backends whose names the client knows. It knows `native`.
    fileprivate var backendsNamed = 1
}

/// What a worker is told at the end of the turn.
struct PendingForWorker {
    /// Attempts to retract, and attempts to stop. Each list is sent as one record at the end of the turn.
    fileprivate var retracts: [AttemptID] = []
    fileprivate var stops: [AttemptID] = []
    /// Tasks whose values the worker can drop.
    fileprivate var forgottenValues: [TaskID] = []
    fileprivate var isDirty = false
}

final class Outbox: Part {
    let tables: Tables
    private let telemetry: Telemetry

    private var dirtyClients: [ClientPeer] = []
    private var dirtyWorkers: [WorkerPeer] = []
    /// When the delayed `accepted` records are sent, even if there is no other record to send them with.
    private(set) var acceptDue = Instant.distantFuture

    init(_ tables: Tables, telemetry: Telemetry) {
        self.tables = tables
        self.telemetry = telemetry
    }

    func accept(upTo sequence: UInt64, of client: ClientPeer, atOnce: Bool) {
        client.pending.acceptedUpTo = max(client.pending.acceptedUpTo, sequence)
        acceptDue = min(acceptDue, now + Limits.acceptDelay)
        if atOnce { client.pending.hasRecords = true }
        markDirty(client)
    }

    /// The client has a new link, and may have missed what the old one had.
    func startAgain(with client: ClientPeer, accepted: UInt64) {
        (client.pending.acceptedUpTo, client.pending.acceptedSent, client.pending.backendsNamed) = (0, 0, 1)
        accept(upTo: accepted, of: client, atOnce: false)
    }

    /// The client gets a frame in this turn anyway.
    func noteRecord(for client: ClientPeer) {
        client.pending.hasRecords = true
        markDirty(client)
    }

    func notifyStart(of task: TaskHandle, to client: ClientPeer) {
        client.pending.started.append(AttemptID(task: tasks[task].id, number: tasks[task].attempt))
        client.pending.startedDue = min(client.pending.startedDue, core.reportDue(of: task, now: now) ?? now)
        noteRecord(for: client)
    }

    func retract(_ attempt: AttemptID, at worker: WorkerPeer) {
        worker.pending.retracts.append(attempt)
        markDirty(worker)
    }

    func stop(_ attempt: AttemptID, at worker: WorkerPeer) {
        worker.pending.stops.append(attempt)
        markDirty(worker)
    }

    func forget(_ session: SessionID, on worker: WorkerPeer) {
        worker.sentObjects = worker.sentObjects.filter { $0.session != session }
        worker.link.beginRecord(.forgetSession)
        worker.link.writer.uint64(session.rawValue)
        worker.link.endRecord()
    }

    /// Tells the worker that it can drop the value, at the end of the turn or earlier if the space is
    /// needed.
    func forgetValue(of task: TaskID, on worker: WorkerPeer) {
        worker.pending.forgottenValues.append(task)
        if !worker.sentObjects.isEmpty { worker.sentObjects.remove(task) }
        markDirty(worker)
    }

    private func markDirty(_ client: ClientPeer) {
        if client.pending.isDirty { return }
        client.pending.isDirty = true
        dirtyClients.append(client)
    }

    private func markDirty(_ worker: WorkerPeer) {
        if worker.pending.isDirty { return }
        worker.pending.isDirty = true
        dirtyWorkers.append(worker)
    }

    /// Writes the records that were collected during the turn. If `accepted` is the only record for a
    /// client, it is delayed by up to `Limits.acceptDelay`. Usually an outcome follows soon, and one frame
    /// with both wakes the client only once.
    func sendLists() {
        let isDue = now >= acceptDue
        var waiting = 0
        for client in dirtyClients where !client.isClosed {
            guard isDue || client.pending.hasRecords else {
                dirtyClients[waiting] = client
                waiting += 1
                continue
            }
            client.pending.isDirty = false
            client.pending.hasRecords = false
            if client.pending.acceptedUpTo > client.pending.acceptedSent {
                client.pending.acceptedSent = client.pending.acceptedUpTo
                client.link.beginRecord(.accepted)
                client.link.writer.uint64(client.pending.acceptedUpTo)
                client.link.endRecord()
            }
            if client.pending.started.isEmpty { continue }
            Self.send(.started, &client.pending.started, over: client.link)
            client.link.letLastRecordWait(until: client.pending.startedDue)
            client.pending.startedDue = .distantFuture
        }
        dirtyClients.removeSubrange(waiting...)
        if waiting == 0 { acceptDue = .distantFuture }
        for worker in dirtyWorkers {
            worker.pending.isDirty = false
            Self.send(.retract, &worker.pending.retracts, over: worker.link)
            Self.send(.stop, &worker.pending.stops, over: worker.link)
            forgetValues(on: worker)
        }
        dirtyWorkers.removeAll(keepingCapacity: true)
    }

    private static func send(_ type: RecordType, _ attempts: inout [AttemptID], over link: OutgoingLink) {
        if attempts.isEmpty { return }
        link.write(type, attempts)
        attempts.removeAll(keepingCapacity: true)
    }

    /// Tells the worker immediately which values it can drop.
    func forgetValues(on worker: WorkerPeer) {
        if worker.pending.forgottenValues.isEmpty { return }
        worker.link.beginRecord(.forgetValues)
        worker.link.writer.uint32(UInt32(worker.pending.forgottenValues.count))
        worker.link.writer.uint32(0)
        for task in worker.pending.forgottenValues { worker.link.writer.taskID(task) }
        worker.link.endRecord()
        worker.pending.forgottenValues.removeAll(keepingCapacity: true)
    }

    /// An engine has joined. From now on, clients send the calls with its objects there.
    func announceBackends() {
        for client in peers.allClients()
        where client.transport != nil && client.pending.backendsNamed < backends.names.count {
            noteRecord(for: client)
            nameBackends(upTo: .max, to: client)
        }
    }

    func nameBackends(upTo number: UInt8, to client: ClientPeer) {
        guard number >= client.pending.backendsNamed else { return }
        client.pending.backendsNamed = backends.names.count
        client.link.beginRecord(.backends)
        client.link.writer.backendNames(backends.all)
        client.link.endRecord()
    }

    /// Answers a submission that was refused.
    func sendRefusal(
        _ sequence: UInt64, _ refusal: SubmitRefusal, named name: String, to client: ClientPeer
    ) {
        let id = TaskID(session: client.about.session, sequence: sequence)
        let own = FirstCause(
            task: id, function: name, status: .refused, reason: refusal.reason, message: refusal.message)
        client.refused.keep(refusal.cause ?? own, of: sequence)
        guard sequence != client.lastDirectCall else {
            let detail = "task \(id) may have run in its actor, but was not accepted: \(refusal.message)"
            return sendLoss(id, refusal.reason, detail, to: client)
        }
        let detail = "task \(id) was refused: \(refusal.message)"
        telemetry.feed?.concluded(
            id, named: name,
            MadeOutcome(
                status: .refused, reason: refusal.reason, attempt: 0, worker: SessionID(0), detail: detail),
            at: now)
        client.link.write(.refused, refusal.reason, of: id, detail, cause: refusal.cause, code: refusal.code)
    }

    /// Answers the request for a value that is not available.
    func sendLoss(_ id: TaskID, _ reason: OutcomeReason, _ detail: String, to client: ClientPeer) {
        noteRecord(for: client)
        client.link.write(.lost, reason, of: id, detail)
    }

    /// A client that has cancelled the task counts it against its credit until it gets an outcome.
    func sendAbandoned(_ id: TaskID, to client: ClientPeer) {
        if client.isClosed { return }
        sendLoss(id, .sessionClosed, "task \(id) was released while its value was on its way", to: client)
    }
}
