import SchedulerCore
import SchedulerServer
import TaskModel
import Wire

/// Tells the auditor which records the scheduler takes and writes, and how its core has judged them. It also
/// checks the scheduler's limits and counters.
final class SchedulerAudit {
    let facts: StoredFacts
    private unowned let auditor: Auditor
    /// How many tasks have ended with each status.
    private var ends: [OutcomeStatus: UInt64] = [:]
    /// How many tasks of each session have not ended.
    private var unfinished: [SessionID: Int] = [:]
    /// The names of backends that each client was told.
    private var backendsTold: [SessionID: [BackendName]] = [:]
    /// The sessions that the present scheduler has from the store.
    private var restored: Set<SessionID> = []
    /// When the process of a worker last seemed to have died, in true time.
    private var lastDeath: Instant?

    private var world: World { auditor.world }
    private var scheduler: SchedulerNode { auditor.scheduler }
    private var sessionTasksMax: Int {
        auditor.referee == nil ? auditor.setting.sessionTasksMax : Int(Limits.sessionTasksMax)
    }

    init(_ auditor: Auditor) {
        self.auditor = auditor
        facts = StoredFacts(auditor)
    }

    func observe(_ step: SchedulerStep) throws {
        switch step {
        case .accepted(let session):
            if let worker = world.workerSessions[session]?.worker { return auditor.joined(session, worker) }
            if !restored.contains(session) { auditor.unknown(session) }
            auditor.sessionAccepted(session)
        case .lost(let session, let departure): auditor.lost(session, departure)
        case .closes(let session, let departure) where world.workerSessions[session] != nil:
            if departure == .gone { lastDeath = world.now }
            auditor.left(session, hasDied: departure == .gone, isGoodbye: departure == .closed)
        case .closes(let session, _):
            auditor.dropped(session)
            unfinished[session] = nil
        case .takes(let record, let session): try takes(record, from: session)
        case .submitted(let id, let admission): submitted(id, admission)
        case .refused: ends[.refused, default: 0] += 1
        case .finished(_, let status, let verdict):
            auditor.judged(verdict)
            if verdict == .committed { ends[status, default: 0] += 1 }
        case .records(let fact): facts.facts.append(fact)
        case .performs(let action, let task): performs(action, on: task)
        case .wrote(let record, let session): try wrote(record, to: session)
        case .drains(let session): auditor.drained(session)
        case .beginsTurn: scheduler.term.loop.limitNewSessions(toTasks: sessionTasksMax)
        case .endsTurn: endsTurn()
        case .restarted: restarted()
        case .adopted, .absorbs, .sends: return
        }
    }

    private func endsTurn() {
        for (session, count) in unfinished where count > sessionTasksMax {
            world.complain(
                "session \(session) has \(count) unfinished tasks, and may have \(sessionTasksMax)", nil)
        }
        // Where a task runs best may depend on what the scheduler has just tried.
        if scheduler.turns % 2 == 0, auditor.setting.engines.isEmpty,
            scheduler.term.loop.core.status().ready > 0
        {
            scheduler.takeSecondTurn()
        }
    }

    /// The workers will start new sessions, and never report their earlier runs.
    private func restarted() {
        facts.keep(commits: world.journal.commits.count)
        for session in world.workerSessions.keys.sorted(by: { $0.rawValue < $1.rawValue }) {
            guard let worker = auditor.worker(session), !worker.isGone else { continue }
            auditor.left(session, hasDied: false, isGoodbye: false)
            worker.orphan()
        }
        auditor.restarted(from: facts.facts)
        scheduler.checkReplay()
        (ends, unfinished) = ([:], [:])
        for fact in facts.facts {
            switch fact {
            case .sessionOpened(let session, _, _): unfinished[session] = 0
            case .sessionClosed(let session): unfinished[session] = nil
            case .submitted(let submission): unfinished[submission.task.session]? += 1
            case .ended(let end): unfinished[end.task.session]? -= 1
            case .dispatched, .cancelled, .released, .restarted, .mayHaveRun, .suspended: break
            }
        }
        restored = Set(unfinished.keys)
    }

    /// Checks what operators are told.
    func checkCounters() {
        let counters = scheduler.term.loop.core.status().counters
        let told: [(OutcomeStatus, UInt64)] = [
            (.value, counters.succeeded), (.exception, counters.exceptions), (.cancelled, counters.cancelled),
            (.lost, counters.lost), (.timedOut, counters.timedOut), (.refused, counters.refused),
        ]
        for (status, count) in told where count != ends[status, default: 0] {
            world.complain(
                "\(ends[status] ?? 0) tasks ended as \(status), and operators are told of \(count)", nil)
        }
    }

    // MARK: Records that arrive

    private func takes(_ record: ReceivedRecord, from session: SessionID) throws {
        var task: TaskID { TaskID(session: session, sequence: record.body.number(at: 0)) }
        switch record.type {
        case .cancel:
            auditor.cancelArrived(task, alsoRunning: CancelScope(flags: record.flags) == .evenIfRunning)
        case .want: auditor.wantArrived(task)
        case .blocked where record.flags & Record.goesOn == 0: auditor.blockedArrived(try record.attempts[0])
        case .workerStarted:
            for attempt in try record.attempts { auditor.startArrived(attempt, from: session) }
        case .returned: for attempt in try record.attempts { auditor.returnArrived(attempt, from: session) }
        case .workerFinished:
            let report = Report(try AttemptEnd(record))
            if auditor.worker(session) == nil { return auditor.innerReportArrived(report) }
            auditor.reportArrived(report, from: session)
        case _: if try record.saysDraining { auditor.drained(session) }
        }
    }

    private func submitted(_ id: TaskID, _ admission: Admission) {
        switch admission {
        case .admitted:
            unfinished[id.session, default: 0] += 1
            auditor.admitted(id)
        case .refused(let refusal):
            ends[.refused, default: 0] += 1
            if let name = RefusalName(refusal) { world.coverage.refusals.count(name) }
            if refusal == .unservable { auditor.foundUnservable(id) }
            guard case .sessionTasks(let limit) = refusal, unfinished[id.session, default: 0] < limit else {
                return
            }
            world.complain("a session with fewer than \(limit) unfinished tasks is refused one", id)
        case .duplicate, .malformed: return
        }
    }

    private func performs(_ action: SchedulerCore.Action, on task: TaskID?) {
        world.coverage.schedulerActions.count(SchedulerActionName(action))
        switch action {
        case .record(_, let entry):
            facts.record(SchedulerActionName(action), task)
            if case .ended = entry, let task { unfinished[task.session]? -= 1 }
            // Engines need some time between two crashes to end tasks.
            let mayCrash =
                auditor.setting.has(.durable)
                && (auditor.setting.theme != .engines || world.random.happens(300))
            if mayCrash, world.faultOccurs(.schedulerCrash) { scheduler.isDying = true }
        case .conclude(_, let status, let reason, _):
            ends[status, default: 0] += 1
            guard let task else { return }
            if status == .refused { auditor.foundUnservable(task) }
            auditor.concluded(task)
            if reason == .deadlineExceeded { auditor.deadlineNoticed(task) }
        case .notifyStarted: if let task { auditor.cancellationRefused(task) }
        case .blame:
            world.expect(lastDeath == world.now, "a task is blamed, and no worker has died", task)
            if let task { _ = auditor.update(task) { $0.blamedAttempt = $0.attempt } }
        case _: return
        }
    }

    // MARK: Records that leave

    private func wrote(_ record: ReceivedRecord, to session: SessionID) throws {
        let payloads = auditor.workload.payloads
        switch record.type {
        case .accepted: auditor.acceptSent(session, upTo: record.body.number(at: 0))
        case .outcome:
            let outcome = try Outcome(AttemptEnd(record))
            // A submission that was refused is no task, so nothing is in the store.
            if outcome.status == .refused && outcome.attempt.number == 0 || outcome.isWithoutTask { return }
            auditor.judgeValue(of: outcome)
            auditor.outcomeSent(outcome)
            auditor.judgeChoice(outcome, backendsTold[session] ?? [])
        case .backends: backendsTold[session] = try record.read { body, _ in try body.backendNames() }
        case .runInside:
            auditor.innerSent(
                try payloads.assignment(Attempt(record)), on: SessionID(record.body.number(at: 0)))
        case .freeSlot: for attempt in try record.attempts { auditor.slotFreed(by: attempt, on: session) }
        case .value: world.coverage.count(.valueSentAhead)
        case .assign: assigns(try payloads.assignment(Attempt(record)), to: session)
        case _: return
        }
    }

    private func assigns(_ assignment: Assignment, to session: SessionID) {
        if scheduler.isSecondTurn, assignment.predecessor == nil, let worker = auditor.worker(session),
            worker.held + facts.dispatchesPending < worker.offer.slots
        {
            world.complain(
                "a task waits for another event, and worker \(worker.node) has a free slot",
                assignment.attempt.task)
        }
        auditor.assignSent(assignment, to: session)
        for input in assignment.inputs {
            if input.reference != nil {
                world.coverage.count(.valueReferred)
            } else if auditor.task(input.task)?.spec.valueBytes ?? 0 >= Limits.heldValueBytesMin {
                world.coverage.count(.valueSentWithTask)
            }
        }
    }
}
