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
    private let results: Results
    private let attempts: Attempts
    private let sessions: Sessions
    private let clientRecords: ClientRecords
    private let workerRecords: WorkerRecords
    let jobs: JobSessions

    /// Returning workers whose `holding` has not arrived, with their frames so far.
    private var unjoined: [TransportHandle: (hello: Hello, frames: [ReceivedFrame])] = [:]
    private var admissionLog = AdmissionLog()

    init(
        _ basics: Basics, catalog: Catalog, ledger: TaskLedger, hosting: ServiceHosting, results: Results,
        attempts: Attempts, sessions: Sessions
    ) {
        tables = basics.tables
        acceptor = basics.acceptor
        telemetry = basics.telemetry
        self.results = results
        self.attempts = attempts
        self.sessions = sessions
        clientRecords = ClientRecords(
            basics, catalog: catalog, ledger: ledger, hosting: hosting, results: results, attempts: attempts,
            sessions: sessions)
        workerRecords = WorkerRecords(basics, hosting: hosting, attempts: attempts, sessions: sessions)
        jobs = JobSessions(tables, hosting: hosting, sessions: sessions, clientRecords: clientRecords)
    }

    /// Takes all that the peers have sent.
    func takeEvents() {
        while let event = acceptor.next(now: now) { take(event) }
        sessions.watch.followOutages()
    }

    /// Handles the records that had to wait. Call it after all actions of a turn.
    func endTurn() {
        clientRecords.answerRecorded()
        if tables.hasDirectOffers { attempts.direct.endTurn() }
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
            if case .client(let client) = peers[transport] { results.outcomes.noteUnblocked(client) }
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
            sessions.returning.noteFrame(frame.header.number, from: worker)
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
        for _ in 0..<Int(frame.header.records) {
            let record = try reader.record(attachmentsBefore: attachments)
            attachments += record.attachments
            guard attachments <= frame.attachmentCount else { break }
            observer?.takes(record, of: frame, from: peer.about.session)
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
            return sessions.joining.admit(transport, hello, returningFrom: nil)
        }
        unjoined[transport] = (hello, [])
        sessions.joining.welcome(worker: hello, transport)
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
        sessions.joining.admit(transport, hello, returningFrom: held.epoch)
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
        sessions.leave(peer, departure)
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
