// Splits frames into records and passes these to their handlers. Every length is checked before it is used.
// The first malformed record ends the session of its peer, and affects no other session.

import Logging
import SchedulerCore
import SessionTransport
import TaskModel
import Wire

final class PeerInput: Part {
    let tables: Tables
    private let acceptor: Acceptor
    private let telemetry: Telemetry
    private let outcomes: OutcomeWriter
    private let departures: Departures
    private let batches: LeftSessions
    private let returning: ReturningWorkers
    private let watch: WorkerWatch
    private let joining: Joining
    private let clientRecords: ClientRecords
    private let workerRecords: WorkerRecords
    /// It has the records that were postponed.
    let direct: DirectCalls

    /// Returning workers whose `holding` has not arrived, with their frames so far.
    private var unjoined: [TransportHandle: (hello: Hello, frames: [ReceivedFrame])] = [:]
    private var admissionLog = AdmissionLog()

    init(
        _ tables: Tables, _ acceptor: Acceptor, _ telemetry: Telemetry, _ outcomes: OutcomeWriter,
        _ departures: Departures, _ batches: LeftSessions, _ returning: ReturningWorkers,
        _ watch: WorkerWatch, _ joining: Joining, _ clientRecords: ClientRecords,
        _ workerRecords: WorkerRecords, _ direct: DirectCalls
    ) {
        (self.tables, self.acceptor, self.telemetry, self.outcomes) = (tables, acceptor, telemetry, outcomes)
        (self.departures, self.batches, self.returning, self.watch) = (departures, batches, returning, watch)
        (self.joining, self.clientRecords, self.workerRecords) = (joining, clientRecords, workerRecords)
        self.direct = direct
    }

    /// Call it when no actions are pending.
    func removeClosedPeers() { departures.removeClosedPeers() }

    /// Takes all that the peers have sent.
    func takeEvents() {
        while let event = acceptor.next(now: now) { take(event) }
        watch.followOutages()
    }

    private func take(_ event: AcceptorEvent) {
        switch event {
        case .opened(let transport, let hello):
            open(transport, hello)
        case .received(let transport, let frame):
            receive(frame, from: transport)
        case .resumed(let transport):
            heard(transport)
        case .unblocked(let transport):
            if case .client(let client) = peers[transport] { outcomes.noteUnblocked(client) }
        case .lost(let transport):
            leave(transport, .silent)
        case .gone(let transport):
            leave(transport, .gone)
        case .closed(let transport):
            leave(transport, .closed)
        case .troubled(let failure):
            admissionLog.note(failure, logger, now)
        }
    }

    private func receive(_ frame: ReceivedFrame, from transport: TransportHandle) {
        guard let peer = peers[transport] else { return receive(frame, fromJoining: transport) }
        switch peer {
        case .client(let client):
            client.lastHeard = now
            if client.arrival == .returning { client.arrival = .returned }
        case .worker(let worker):
            worker.lastHeard = now
            returning.noteFrame(frame.header.number, from: worker)
        }
        do throws(WireError) {
            try frame.withBytes(of: 0) { (bytes: RawSpan) throws(WireError) in
                try split(frame, bytes, from: peer)
            }
        } catch {
            expel(transport, error)
        }
    }

    private func split(_ frame: ReceivedFrame, _ bytes: RawSpan, from peer: Peer) throws(WireError) {
        var reader = ByteReader(bytes, at: FrameHeader.bytes)
        var attachments = 0
        for position in 0..<Int(frame.header.records) {
            let record = try reader.record(attachmentsBefore: attachments)
            attachments += record.attachments
            guard attachments <= frame.attachmentCount else { break }
            observer?.takes(record: position, ofFrame: frame.header.number, from: peer.about.session)
            switch peer {
            case .client(let client): try clientRecords.take(record, bytes, of: frame, from: client)
            case .worker(let worker): try workerRecords.take(record, bytes, of: frame, from: worker)
            }
        }
        guard attachments == frame.attachmentCount else {
            throw WireError("the records of a frame do not own its \(frame.attachmentCount) attachments")
        }
    }

    private func open(_ transport: TransportHandle, _ hello: Hello) {
        if TaskAccess.isEarly(hello, in: tables) {
            let message = "the worker of this task has not joined"
            return acceptor.refuse(transport, .standby, field: "pass", message: message, now: now)
        }
        guard hello.role == .worker, hello.fields["resumes"]?.flag == true else {
            return joining.admit(transport, hello, returningFrom: nil)
        }
        unjoined[transport] = (hello, [])
        joining.welcome(worker: hello, transport)
    }

    /// Keeps a frame of a worker that has not joined the core yet. If it has the `holding`, the worker joins.
    private func receive(_ frame: ReceivedFrame, fromJoining transport: TransportHandle) {
        unjoined[transport]?.frames.append(frame)
        guard let (hello, frames) = unjoined[transport] else { return }
        let held: HeldWork
        do throws(WireError) {
            guard let record = try frame.records().first(where: { $0.type == .holding }) else {
                if frames.count < Limits.framesBeforeHoldingMax { return }
                throw WireError("a returning worker does not say what it holds")
            }
            held = try frame.heldWork(record)
        } catch {
            unjoined[transport] = nil
            return acceptor.refuse(transport, .malformed, field: "", message: error.description, now: now)
        }
        unjoined[transport] = nil
        joining.admit(transport, hello, returningFrom: held.epoch)
        for frame in frames { receive(frame, from: transport) }
    }

    private func heard(_ transport: TransportHandle) {
        switch peers[transport] {
        case .client(let client): client.lastHeard = now
        case .worker(let worker): worker.lastHeard = now
        case nil: break
        }
    }

    /// Handles the end of a session. The transport handle is already invalid.
    private func leave(_ transport: TransportHandle, _ departure: Departure) {
        unjoined[transport] = nil
        guard let peer = peers[transport] else { return }
        observer?.lost(peer.about.session, departure)
        switch peer {
        case .client(let client):
            // It does not know yet that its session was restored, and may return once more.
            if client.arrival == .returning, departure == .closed {
                return departures.awaitReturn(of: client)
            }
            batches.dismiss(client, departure)
        case .worker(let worker):
            departures.close(worker, departure)
            batches.expel(TaskAccess.clients(of: worker, in: peers))
        }
    }

    /// Ends the session of a peer that violated the protocol. Other peers are not affected.
    private func expel(_ transport: TransportHandle, _ error: WireError) {
        telemetry.count(\.malformed)
        guard let about = peers[transport]?.about else { return }
        observer?.expels(about.session, error.description)
        var details = about.metadata
        details["error"] = "\(error.description)"
        logger.warning("malformed record, session closed", metadata: details)
        acceptor.refuse(
            transport, .malformed, field: "",
            message: "\(error.description): this session is closed; is the peer's version the scheduler's?",
            now: now)
        leave(transport, .silent)
    }
}
