// What the auditor is told of the production scheduler: the records that it takes and writes, and how its
// core has judged them.

import SchedulerCore
import SchedulerServer
import SessionCore
import SessionTransport
import TaskModel
import ZeroMQ

extension SchedulerNode: SchedulerObserver, RecordObserver {
    // MARK: Sessions

    func accepted(_ session: SessionID, _ link: OutgoingLink) {
        link.observer = self
        world.count(SessionActionName.ask)
        guard let process = peers[session]?.process else { return }
        if let worker = world.worker(process.node) {
            world.auditor.joined(session, process, worker.offer)
        } else {
            if !restored.contains(session) { world.auditor.unknown(session) }
            world.auditor.sessionAccepted(session)
        }
    }

    func lost(_ session: SessionID, _ departure: Departure) {
        guard departure != .closed, let peer = peers[session], peer.frames.lastValid == nil else { return }
        world.auditor.lost(
            session, node: peer.process.node, departure == .gone ? .gone : .lost,
            silentFor: world.now - peer.lastArrival)
    }

    func closes(_ session: SessionID, _ departure: Departure) {
        guard let node = peers[session]?.process.node else { return }
        world.note(nil, at: node) { "scheduler: session \(session) of node \(node) \(departure)" }
        if world.isWorker(node) {
            if departure == .gone { lastDeath = world.now }
            world.auditor.left(session, hasDied: departure == .gone, isGoodbye: departure == .closed)
        } else {
            world.auditor.dropped(session)
            unfinished[session] = nil
        }
    }

    func expels(_ session: SessionID, _ reason: String) {
        if peers[session]?.frames.lastValid != nil { return world.coverage.count(.protocolBroken) }
        world.complain("the scheduler takes a record as malformed: \(reason)", nil)
    }

    // MARK: Records that arrive

    func takes(record position: Int, ofFrame number: UInt64, from session: SessionID) {
        if let last = peers[session]?.frames.lastValid, number > last + 1 {
            world.complain("a client has broken the protocol, and its session goes on", nil)
        }
        guard let record = peers[session]?.frames[number]?.meanings[position] else { return }
        let auditor = world.auditor
        switch record {
        case .cancel(let sequence, let alsoRunning):
            let id = TaskID(session: session, sequence: sequence)
            world.note(id) { "scheduler: cancel, also running: \(alsoRunning)" }
            auditor.cancelArrived(id, alsoRunning: alsoRunning)
        case .want(let sequence): auditor.wantArrived(TaskID(session: session, sequence: sequence))
        case .blocked(let attempt, _, _):
            world.note(attempt.task) { "scheduler: attempt \(attempt.number) waits for others" }
            auditor.blockedArrived(attempt)
        case .resumed(let attempt):
            world.note(attempt.task) { "scheduler: attempt \(attempt.number) goes on" }
        case .workerStarted(let attempt):
            world.note(attempt.task) { "scheduler: attempt \(attempt.number) has started" }
            auditor.startArrived(attempt, from: session)
        case .returned(let attempt):
            world.note(attempt.task) { "scheduler: attempt \(attempt.number) returned" }
            auditor.returnArrived(attempt, from: session)
        case .finished(let report):
            let attempt = report.attempt
            world.note(attempt.task) {
                "scheduler: attempt \(attempt.number) ended: \(report.status) \(report.reason)"
            }
            if auditor.worker(session) == nil {
                auditor.innerReportArrived(report)
            } else {
                auditor.reportArrived(report, from: session)
            }
        case .draining: auditor.drained(session)
        case _: return
        }
    }

    func submitted(_ id: TaskID, _ admission: Admission) {
        switch admission {
        case .admitted:
            world.note(id) { "scheduler: admitted" }
            unfinished[id.session, default: 0] += 1
            world.auditor.admitted(id)
        case .refused(let refusal):
            world.note(id) { "scheduler: refused \(refusal)" }
            ends[Int(OutcomeStatus.refused.rawValue)] += 1
            if let name = RefusalName(refusal) { world.coverage.refusals.count(name) }
            if refusal == .unservable { world.auditor.foundUnservable(id) }
            guard case .sessionTasks(let limit) = refusal, unfinished[id.session, default: 0] < limit else {
                return
            }
            world.complain("a session with fewer than \(limit) unfinished tasks is refused one", id)
        case .duplicate: return
        case .malformed(let misnumbering):
            world.complain("a submission is taken as malformed: \(misnumbering)", id)
        }
    }

    func refused(_ id: TaskID) { ends[Int(OutcomeStatus.refused.rawValue)] += 1 }

    func finished(_ attempt: AttemptID, _ status: OutcomeStatus, _ verdict: Verdict) {
        world.auditor.judged(verdict)
        if verdict == .committed { ends[Int(status.rawValue)] += 1 }
    }

    func records(_ fact: Fact) { store.keep(fact) }

    func absorbs(_ event: Event) {
        if let name = SchedulerEventName(event) { world.coverage.schedulerEvents.count(name) }
    }

    // MARK: Actions

    func performs(_ action: Action, on task: TaskID?) {
        world.count(SchedulerActionName(action))
        switch action {
        case .record(_, let entry):
            store.record(SchedulerActionName(action), task)
            if case .ended = entry, let task { unfinished[task.session]? -= 1 }
        case .conclude(_, let status, let reason, _):
            ends[Int(status.rawValue)] += 1
            guard let task else { return }
            if status == .refused { world.auditor.foundUnservable(task) }
            world.auditor.concluded(task)
            if reason == .deadlineExceeded { world.auditor.deadlineNoticed(task) }
            world.note(task) { "scheduler: concluded as \(status) \(reason)" }
        case .notifyStarted: if let task { world.auditor.cancellationRefused(task) }
        case .blame:
            if lastDeath != world.now { world.complain("a task is blamed, and no worker has died", task) }
            if let task { world.note(task) { "scheduler: it may be why its worker is gone" } }
        case _: return
        }
    }

    // MARK: Records that leave

    func wrote(_ record: [UInt8], _ attachments: [MessagePart], to session: SessionID) {
        for record in read(record, attachments) { judge(record, to: session) }
    }

    private func judge(_ record: Record, to session: SessionID) {
        switch record {
        case .accepted(let upTo): world.auditor.acceptSent(session, upTo: upTo)
        case .outcome(let outcome):
            // A submission that was refused is no task, so nothing is in the store.
            if outcome.status == .refused, outcome.attempt.number == 0 { return }
            if outcome.isWithoutTask { return }
            world.auditor.judgeValue(of: outcome)
            world.auditor.outcomeSent(outcome)
            world.auditor.judgeChoice(outcome, backendsTold[session] ?? [])
        case .backends(let names): backendsTold[session] = names
        case .runInside(let assignment, let worker):
            world.note(assignment.attempt.task) {
                "scheduler: attempt \(assignment.attempt.number) runs inside another task"
            }
            world.auditor.innerSent(assignment, on: worker)
        case .freeSlot(let attempt): world.auditor.slotFreed(by: attempt, on: session)
        case .value: world.coverage.count(.valueSentAhead)
        case .assign(let assignment):
            let attempt = assignment.attempt
            world.note(attempt.task, at: peers[session]?.process.node) {
                "scheduler: attempt \(attempt.number) to \(session)"
            }
            if isSecondTurn { judgeDelay(assignment, to: session) }
            world.auditor.assignSent(assignment, to: session)
            for input in assignment.inputs {
                if input.reference != nil {
                    world.coverage.count(.valueReferred)
                } else if world.auditor.task(input.task)?.spec.valueBytes ?? 0 >= Limits.heldValueBytesMin {
                    world.coverage.count(.valueSentWithTask)
                }
            }
        case _: return
        }
    }
}
