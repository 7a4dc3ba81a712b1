// Joins what a client and a worker say about a direct call; see docs/internals/direct-calls.md.

import SchedulerCore
import SessionTransport
import TaskModel
import Wire

extension Limits {
    /// Far more than there can be direct calls at once. It keeps a faulty client from filling the memory.
    fileprivate static let earlyWaitsMax = 1 << 16
}

final class DirectCalls: Part {
    let tables: Tables
    private let outbox: Outbox
    private let assigner: AssignWriter
    let offers: DirectOffers

    /// What handles the reports that have come before the client's answer, in order.
    private var early: [AttemptID: [() -> Void]] = [:]
    /// Of the waits of such an attempt, only the last one matters.
    private var earlyWaits: [AttemptID: () -> Void] = [:]

    init(_ basics: Basics, assigner: AssignWriter) {
        tables = basics.tables
        outbox = basics.outbox
        self.assigner = assigner
        offers = DirectOffers(tables, assigner: assigner)
    }

    /// Call it for a submission with the flag of a direct call, before anything else is done with it.
    func check(_ submission: Submission, flags: UInt8, of client: ClientPeer) throws(WireError) {
        let others = Submission.isValue | Submission.isUploaded | Submission.isAttached
        guard client.hasDirectOffer, submission.dependencies == 0, flags & others == 0,
            let options = client.options.index(of: submission.options),
            (try? client.options.admitting(options)).map({ $0.sharing.callee != nil }) ?? true
        else { throw WireError("task \(submission.sequence) cannot be a direct call") }
        client.lastDirectCall = submission.sequence
    }

    /// Postpones the report of a worker about an attempt that `mayBeDirect`.
    func postpone(_ attempt: AttemptID, _ report: @escaping () -> Void) {
        early[attempt, default: []].append(report)
    }

    func postpone(wait attempt: AttemptID, _ report: @escaping () -> Void) {
        if earlyWaits.count < Limits.earlyWaitsMax { earlyWaits[attempt] = report }
    }

    func take(_ end: DirectEnd, from client: ClientPeer) {
        let attempt = AttemptID(
            task: TaskID(session: client.about.session, sequence: end.sequence), number: 1)
        let worker = worker(end.worker)
        guard let task = core.task(attempt.task) else {
            // Its submission was refused, so nobody else would stop it.
            if end.mayHaveBegun, let worker { outbox.stop(attempt, at: worker) }
            return
        }
        guard core.awaitsDirectAnswer(task),
            let actor = client.options.usable(tasks[task].options).sharing.callee
        else { return }
        guard end.mayHaveBegun else { return absorb(.direct(.returned(task))) }
        // A worker may have reported the outcome before it left.
        if worker == nil { catchUp(on: attempt) }
        absorb(.direct(.handedOver(task, to: worker?.handle, hostAttempt: end.hostAttempt)))
        guard let worker else { return }
        note(attempt: attempt.number, of: task, on: worker)
        catchUp(on: attempt)
        guard core.snapshot(of: task)?.phase == .assigned else { return }
        let host = AttemptID(task: actor, number: end.hostAttempt)
        worker.link.beginRecord(.directAttempt)
        DirectAttempt(assigner.directAssignment(of: task, host: host, for: client))
            .encode(into: &worker.link.writer)
        worker.link.endRecord()
    }

    /// Call it before the turn's frames are sent.
    func endTurn() {
        offers.review()
        if early.isEmpty, earlyWaits.isEmpty { return }
        // These reports are out of date, but may name values that have to be freed.
        let outdated = (Array(early.keys) + earlyWaits.keys).filter { !mayBeDirect($0) }
        // The order of a dictionary differs between runs, and a simulated run has to be repeatable.
        let key = { (attempt: AttemptID) in (attempt.task.session.rawValue, attempt.task.sequence) }
        for attempt in outdated.sorted(by: { key($0) < key($1) }) {
            catchUp(on: attempt)
            tables.decideAgain()
        }
    }

    private func catchUp(on attempt: AttemptID) {
        for report in early.removeValue(forKey: attempt) ?? [] { report() }
        earlyWaits.removeValue(forKey: attempt)?()
    }
}
