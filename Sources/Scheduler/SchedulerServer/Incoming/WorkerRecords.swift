// Handles the records of workers.

import Logging
import SchedulerCore
import Services
import SessionTransport
import TaskModel
import Wire

final class WorkerRecords: Part {
    let tables: Tables
    private let telemetry: Telemetry
    private let outbox: Outbox
    private let hosting: ServiceHosting
    private let attempts: Attempts
    private let sessions: Sessions

    init(_ basics: Basics, hosting: ServiceHosting, attempts: Attempts, sessions: Sessions) {
        tables = basics.tables
        telemetry = basics.telemetry
        outbox = basics.outbox
        self.hosting = hosting
        self.attempts = attempts
        self.sessions = sessions
    }

    func take(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, from worker: WorkerPeer
    ) throws(WireError) {
        guard let type = RecordType.OfWorker(rawValue: record.type.rawValue) else {
            throw WireError("a worker does not send records of type \(record.type)")
        }
        switch type {
        case .workerFinished:
            if worker.isReturning { try sessions.returning.adopt(outcome: record, bytes, of: worker) }
            if tables.hasDirectOffers, try postpones(outcome: record, bytes, of: frame, from: worker) {
                return
            }
            try finish(record, bytes, of: frame, from: worker)
        case .workerStarted, .returned:
            for attempt in try listedAttempts(record, bytes) {
                if mayBeDirect(attempt) {
                    attempts.direct.postpone(attempt) { [unowned self] in
                        take(attempt, in: record, from: worker)
                    }
                } else {
                    take(attempt, in: record, from: worker)
                }
            }
        case .holding: try sessions.returning.take(holding: record, of: frame, from: worker)
        case .report:
            try report(record, bytes, from: worker)
        case .store:
            try attempts.traffic.takeStoreRecord(record, of: frame, from: worker)
        case .serviceMessage:
            var body = record.reader(bytes)
            let message = try ServiceMessage(decoding: &body)
            if message.service == AccessNote.service {
                return sessions.expel(
                    TaskAccess.clients(endedBy: try AccessNote(decoding: message), of: worker, in: peers))
            }
            hosting.services.take(message, from: worker.about.session)
        }
    }

    private func finish(
        _ record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, from worker: WorkerPeer
    ) throws(WireError) {
        let isHeld = record.flags & Record.valueIsHeld != 0 && !worker.isClosed
        let finished = try attempts.ends.finish(record, bytes, of: frame, by: worker.handle, isHeld: isHeld)
        if hosting.isInUse { hosting.checkAttempts(of: finished.task) }
        if !finished.isKnown, isHeld { outbox.forgetValue(of: finished.task, on: worker) }
    }

    private func postpones(
        outcome record: Record, _ bytes: RawSpan, of frame: ReceivedFrame, from worker: WorkerPeer
    ) throws(WireError) -> Bool {
        var body = record.reader(bytes)
        let attempt = try OutcomeHead(decoding: &body).attempt
        guard mayBeDirect(attempt) else { return false }
        attempts.direct.postpone(attempt) { [unowned self] in
            do {
                try frame.withBytes(of: 0) { try finish(record, $0, of: frame, from: worker) }
            } catch {
                // Its value was in the store of a worker that has left. The call ends as lost.
                logger.warning(
                    "an outcome is dropped", metadata: ["attempt": "\(attempt)", "why": "\(error)"])
            }
        }
        return true
    }

    /// Handles one attempt of a record `started` or `returned`.
    private func take(_ attempt: AttemptID, in record: Record, from worker: WorkerPeer) {
        guard let task = core.task(attempt.task) else { return }
        if record.type == .returned, attempts.ends.hasOutcome(of: attempt, from: worker.handle) { return }
        if record.type == .workerStarted {
            if hosting.isInUse {
                hosting.reportLoading(of: task, attempt, on: worker, record.flags & Record.isLoading != 0)
            }
            absorb(.attemptStarted(task, attempt: attempt.number, by: worker.handle))
            telemetry.feed?.started(task, attempt, on: worker.about.session, at: now)
        } else if record.flags & Record.lacksRoom != 0 {
            absorb(.value(.roomLacked(task, attempt: attempt.number, at: worker.handle)))
        } else {
            absorb(.attemptReturned(task, attempt: attempt.number, by: worker.handle))
        }
    }

    private func listedAttempts(_ record: Record, _ bytes: RawSpan) throws(WireError) -> [AttemptID] {
        var body = record.reader(bytes)
        let attempts = try body.attempts()
        try record.expectEnd(body)
        return attempts
    }

    private func report(_ record: Record, _ bytes: RawSpan, from worker: WorkerPeer) throws(WireError) {
        var body = record.reader(bytes)
        let count = try body.uint32("number of fields")
        try body.skip(4, "zero")
        let fields = try body.fields(count: count)
        try record.expectEnd(body)
        if case .bytes(let report)? = fields["metrics"]?.value { return configuration.takeMetrics(report) }
        if case .bytes(let report)? = fields["direct"]?.value {
            return try attempts.direct.offers.take(report: report, from: worker)
        }
        if let piece = OutputPiece(fields) {
            return telemetry.history.keep(piece, from: worker)
        }
        try sessions.watch.take(report: fields, of: worker)
        worker.residentBytes = fields["rss"]?.unsigned ?? worker.residentBytes
        if fields["draining"]?.flag == true, !worker.isDraining {
            worker.isDraining = true
            absorb(.workerDraining(worker.handle))
            attempts.traffic.sendDrain(to: worker, flags: Record.confirmsDrain)
            logger.info("worker draining", metadata: worker.about.metadata)
            telemetry.publish(.workerDraining(worker.about.session))
        }
    }
}
