// Checks the messages that the scheduler receives and sends.

import SchedulerCore
import SessionCore
import TaskModel

extension Auditor {
    func admitted(_ id: TaskID) {
        _ = update(id) { task in
            if task.isAdmitted { complain("a task is admitted for the second time", id) }
            task.isAdmitted = true
            task.arrival = world.now
            task.changedAt = world.now
        }
        referee?.admitted(id)
    }

    func stored(_ kind: SchedulerActionName, _ id: TaskID) {
        _ = update(id) { task in
            switch kind {
            case .recordSubmitted: task.isStored = true
            case .recordDispatched: task.dispatchesStored += 1
            case .recordEnded:
                if task.isEndStored { complain("a task has two outcomes in the store", id) }
                task.isEndStored = true
            case .recordCancelled: break
            case .recordReleased, .recordSessionOpened, .recordSessionClosed, .recordRestarted, .recordMark,
                .accept,
                .supply, .assign, .runInside, .retract, .stop, .conclude, .deliver, .notifyStarted, .forget,
                .dropValue, .blame, .forgetSession, .drain, .freeSlot:
                preconditionFailure("not an entry of the store")
            }
        }
    }

    // MARK: Cancel

    func cancelArrived(_ id: TaskID, alsoRunning: Bool) {
        _ = update(id) { task in
            settleLoss(&task)
            if alsoRunning { task.mayBeStopped = true }
            guard task.due == nil else { return }
            task.wasAskedToCancel = true
            if alsoRunning {
                // Its client stops it, and the scheduler does not wait for that.
                if task.isInside { task.due = .cancelled(task.attempt) }
                task.isInside = false
                if task.cancel != .strong {
                    task.cancelledAt = world.now
                    // The loss of its attempt ends an expired task, which is only seen later in the turn.
                    let mayHaveEnded = task.holder == nil && task.changedAt == world.now
                    if !(mayHaveEnded && mayHaveExpired(task)) { task.cancelMoment = nextMoment() }
                }
                task.cancel = .strong
            } else if !task.isInside, task.holder == nil || !task.startReported {
                if task.cancel == .none { task.cancelledAt = world.now }
                task.cancel = max(task.cancel, .weak)
            }
        }
    }

    func startArrived(_ attempt: AttemptID, from worker: SessionID) {
        _ = update(attempt.task) { task in
            guard isCurrent(attempt, of: task, at: worker), !isDropped(attempt.task.session) else { return }
            noteStart(of: &task, at: self.worker(worker))
        }
    }

    /// The attempt waits for other tasks, so it is running.
    func blockedArrived(_ attempt: AttemptID) {
        _ = update(attempt.task) { task in
            guard task.attempt == attempt.number, let holder = task.holder else { return }
            noteStart(of: &task, at: holder)
        }
    }

    private func noteStart(of task: inout Task, at holder: Worker?) {
        if !task.startReported { holder?.started += 1 }
        task.startReported = true
        task.startReportedAt = world.now
        if task.cancel == .weak { task.cancel = .none }
    }

    // MARK: Sent attempts

    func assignSent(_ assignment: Assignment, to session: SessionID) {
        let id = assignment.attempt.task
        guard let worker = worker(session), !worker.isGone else {
            return complain("an attempt is sent to a worker that is gone", id)
        }
        judgeIdleness(assignment)
        if !assignment.spec.isIdempotent { judgeHoldingAhead(id, worker) }
        worker.take(at: world.now)
        let slots = worker.offer.slots + worker.freed.count
        if worker.held > slots * (1 + Limits.prefetchPerSlotMax) {
            complain("worker \(worker.node) holds \(worker.held) attempts for \(slots) slots", id)
        }
        let kind: ExecutorKind = assignment.isConversion ? .python : assignment.spec.kind
        if !worker.offer.serves(kind, judgeBackend(assignment, worker)) {
            complain("worker \(worker.node) is given a task that it can never run", id)
        }
        if !worker.takesTasks {
            complain("worker \(worker.node) is draining and is given an attempt", id)
        }
        if isDropped(id.session) { complain("an attempt leaves for a session that is closed", id) }
        checkInputs(assignment)
        if let predecessor = assignment.predecessor {
            checkPredecessor(predecessor, of: id, at: worker)
            _ = update(predecessor.task) { $0.isFollowed = true }
        }
        if assignment.isConversion { worker.conversions += 1 }
        if assignment.mayGather { worker.gathers = true }
        guard !isInternal(id) else { return }
        placed[Definition(session: id.session, number: assignment.spec.program), default: 0] += 1
        _ = update(id) { task in
            settleLoss(&task)
            checkDeparture(assignment, task)
            task.holder = worker
            noteChoice(assignment, worker, of: &task)
            (task.attempt, task.isNumberUnused) = (assignment.attempt.number, false)
            task.predecessor = assignment.predecessor
            task.startReported = false
            task.startSeen = false
            task.sentAt = world.now
            (task.mayHaveStarted, task.hasArrived) = (true, false)
            task.dispatchesSent += 1
        }
        referee?.placed(id, on: worker.node)
    }

    /// An attempt that was written to a closed connection may be replaced, if it really never arrives.
    func assignArrived(_ attempt: AttemptID) {
        _ = update(attempt.task) { task in
            if attempt.number == task.attempt {
                task.hasArrived = true
            } else if !task.spec.isIdempotent {
                complain("it is not idempotent, and arrives after it has left again", attempt.task)
            }
        }
    }

    func checkDeparture(_ assignment: Assignment, _ task: Task) {
        let id = assignment.attempt.task
        if !task.isAdmitted { complain("an attempt of a task that was not admitted", id) }
        if task.due != nil { complain("an attempt leaves after the task has ended", id) }
        if task.hasAttempt { complain("an attempt leaves while there is another one", id) }
        let least = task.attempt + (task.isNumberUnused ? 0 : 1)
        if assignment.attempt.number < least { complain("attempts are not numbered in order", id) }
        if task.cancel != .none { complain("an attempt leaves after the task was cancelled", id) }
        if task.exceptions > task.spec.retries { complain("it raised and is retried too often", id) }
        if task.crashes > Limits.executorCrashesMax { complain("a poison task is run again", id) }
        let deaths = task.deaths.count { $0.rejoinedAt == nil }
        if deaths >= Limits.workerLossesMax { complain("it killed its workers and is run again", id) }
        if task.losses > Limits.workerAbsencesMax { complain("it was lost too often and is run again", id) }
        // If the dispatch had to be recorded first, the attempt is sent as soon as that is done, even in the
        // turn in which the scheduler notices that the deadline has passed.
        let instant = task.spec.isIdempotent ? world.now : scheduler.turnBefore
        if hasExpired(task, at: instant) { complain("an attempt leaves after its deadline", id) }
        checkBackoff(task, id)
        guard !task.spec.isIdempotent else { return }
        if task.mayHaveStarted, task.hasArrived {
            complain("it is not idempotent, may have started, and leaves again", id)
        }
        if task.dispatchesStored <= task.dispatchesSent {
            complain("it is not idempotent and leaves before its dispatch is in the store", id)
        }
    }

    // MARK: Times

    /// Whether the deadline has certainly passed. Clocks deviate by up to 5%.
    private func hasExpired(_ task: Task, at instant: Instant) -> Bool {
        guard task.spec.deadline > 0 else { return false }
        let deadline = Int64(task.spec.deadline) * 1_000_000
        return (instant - task.arrival).nanoseconds / 106 * 100 > deadline
    }

    func mayHaveExpired(_ task: Task) -> Bool {
        guard task.spec.deadline > 0 else { return false }
        return (world.now - task.arrival).nanoseconds / 94 * 100 >= Int64(task.spec.deadline) * 1_000_000
    }

    /// Checks that an attempt receives the values of exactly its dependencies, from the attempts that count.
    func checkInputs(_ assignment: Assignment) {
        let id = assignment.attempt.task
        if !isInternal(id) {
            let wanted = task(id)?.dependencies ?? []
            if assignment.inputs.map(\.task.sequence) != wanted {
                world.complain("an attempt does not have the values of its dependencies", id)
            }
        } else if assignment.inputs.count != 1 {
            complain("a conversion does not have exactly one input", id)
        }
        for input in assignment.inputs {
            if let predecessor = assignment.predecessor, predecessor.task == input.task {
                if input.value != .handedOn, input.value != Token(of: predecessor) {
                    world.complain("an attempt is handed another value than that of \(predecessor)", id)
                }
                continue
            }
            // The worker knows what it holds, and checks it when it replaces the reference.
            if input.reference != nil, input.value == .handedOn { continue }
            guard let due = task(input.task)?.due, due.status == .value else {
                return complain("an attempt has a value of \(input.task), which has none", id)
            }
            if Token(of: AttemptID(task: input.task, number: due.attempt)) != input.value {
                complain("an attempt has another value of \(input.task) than its outcome", id)
            }
        }
    }

    /// Checks that an attempt which follows another one is sent to the same worker.
    private func checkPredecessor(_ predecessor: AttemptID, of id: TaskID, at worker: Worker) {
        guard let task = task(predecessor.task), task.holder === worker, task.attempt == predecessor.number
        else {
            return complain("an attempt follows \(predecessor), which its worker does not have", id)
        }
    }

    /// Whether the value that was passed on to the current attempt is the one that counts. The worker
    /// reports the attempt that produced it first.
    func hasCommittedInput(_ id: TaskID) -> Bool {
        guard let predecessor = task(id)?.predecessor else { return true }
        guard let due = task(predecessor.task)?.due else { return false }
        return due.status == .value && due.attempt == predecessor.number
    }

    /// Whether a task further up in the chain may have exceeded its deadline. Then only the scheduler knows
    /// whether the value that was passed on counts.
    func mayFollowExpiredTask(_ task: Task) -> Bool {
        var predecessor = task.predecessor
        while let id = predecessor?.task, let followed = self.task(id) {
            if mayHaveExpired(followed) { return true }
            predecessor = followed.predecessor
        }
        return false
    }

    // MARK: Returned and reported attempts

    private func isCurrent(_ attempt: AttemptID, of task: Task, at session: SessionID) -> Bool {
        guard let worker = worker(session), !worker.isGone else { return false }
        return task.holder === worker && task.attempt == attempt.number
    }

    /// Records the loss of the attempt if its worker is gone.
    func settleLoss(_ task: inout Task) {
        guard let holder = task.holder, holder.isGone else { return }
        task.holder = nil
        task.changedAt = max(task.changedAt, holder.leftAt)
        task.departures += 1
        guard holder.hasDied else {
            task.losses += 1
            return
        }
        // If as many attempts as possible were reported as running, the others had only been prefetched.
        if task.startReported || task.blamedAttempt == task.attempt { task.deaths.append(holder) }
        let slots = holder.offer.slots + holder.freed.count
        if task.startReported || holder.started < slots || holder.gathers {
            task.possibleDeaths.append(holder)
        }
    }

    func returnArrived(_ attempt: AttemptID, from session: SessionID) {
        if isInternal(attempt.task) { worker(session)?.giveBack(at: world.now) }
        _ = update(attempt.task) { task in
            guard isCurrent(attempt, of: task, at: session) else { return }
            worker(session)?.giveBack(at: world.now)
            task.changedAt = world.now
            task.holder = nil
            (task.mayHaveStarted, task.report) = (false, nil)
            task.returns += 1
            task.isNumberUnused = task.spec.isIdempotent && !task.startReported
            if task.startReported { worker(session)?.started -= 1 }
            task.startReported = false
            if task.cancel != .none {
                task.due = Due(status: .cancelled, reason: .clientRequest, attempt: attempt.number)
            } else {
                referee?.returned(attempt.task)
            }
        }
    }

    func reportArrived(_ report: Report, from session: SessionID) {
        let attempt = report.attempt
        lastReport = report
        if report.lacksExecutor, worker(session)?.offer.engine == 0 {
            return executorLacked(by: attempt, at: session)
        }
        if isInternal(attempt.task), let worker = worker(session) {
            worker.giveBack(at: world.now)
            engines[Int(worker.offer.engine)].endedConversion(isLost: report.status == .lost, world.now)
        }
        let hasCommittedInput = hasCommittedInput(attempt.task)
        _ = update(attempt.task) { task in
            guard isCurrent(attempt, of: task, at: session) else { return }
            worker(session)?.giveBack(at: world.now)
            task.changedAt = world.now
            if task.startReported { worker(session)?.started -= 1 }
            task.holder = nil
            if task.cancel == .weak, report.mayHaveCalled { task.cancel = .none }
            // The attempt used a value that does not count, so its report is ignored.
            guard hasCommittedInput else { return }
            if let value = report.value, value != Token(of: attempt) {
                complain("a report has a value that its attempt did not make", attempt.task)
            }
            switch (report.status, report.reason) {
            case (.lost, .executorCrashed), (.lost, .memoryLimit):
                task.crashes += 1
                if task.crashes > task.runsVanished {
                    complain(
                        "an attempt is blamed for the death of an executor that did not run it", attempt.task)
                }
                if task.crashes > task.runsVanished - task.runsVanishedBesideOthers {
                    complain(
                        "an attempt is blamed for a death that one beside it may have caused", attempt.task)
                }
                if report.reason == .executorCrashed, task.runsVanished <= task.memoryExceeded {
                    complain("too much memory is reported as a crash", attempt.task)
                }
            case (.lost, .workerLost):
                task.losses += 1
                task.departures += 1
            case _: break
            }
            noteEngine(&task, report)
            noteException(of: &task, report)
            (task.report, task.due) = (report, end(after: report, task))
            if task.cancel != .strong, hasExpired(task, at: scheduler.turnBefore) {
                task.due = Due(
                    status: .timedOut, reason: .deadlineExceeded, attempt: attempt.number,
                    mayHaveExpired: true)
            }
        }
    }

    /// The outcome that must follow from this report; nil if there must be another attempt.
    func end(after report: Report, _ task: Task) -> Due? {
        let asReported = due(report.status, report.reason, report, task)
        let cancelled = due(.cancelled, .clientRequest, report, task)
        if task.cancel != .none { return cancelled }
        let isOwedMore = task.spec.isIdempotent
        switch (report.status, report.reason) {
        case _ where task.isUnfit: return nil
        case (.exception, .none), (.exception, .functionNotLoadable):
            // No value of `retry_on` names the class of a load error.
            let isNamed = report.reason == .none ? task.spec.isRetryable : task.spec.retryOn == .everything
            let isOver = task.exceptions > task.spec.retries || !isNamed
            return isOwedMore && !isOver ? nil : asReported
        case (.lost, .executorCrashed), (.lost, .memoryLimit):
            return isOwedMore && task.crashes <= Limits.executorCrashesMax ? nil : asReported
        case (.lost, .workerLost):
            if isOwedMore, task.losses <= Limits.workerAbsencesMax { return nil }
            let reason: OutcomeReason = task.spec.isIdempotent ? .workerLost : .notIdempotent
            return due(.lost, reason, report, task)
        case _:
            return asReported
        }
    }

    private func due(
        _ status: OutcomeStatus, _ reason: OutcomeReason, _ report: Report, _ task: Task
    ) -> Due {
        Due(
            status: status, reason: reason, attempt: report.attempt.number,
            mayHaveExpired: mayHaveExpired(task))
    }

    // MARK: Outcomes

    func outcomeSent(_ outcome: Outcome) {
        let id = outcome.attempt.task
        guard !isInternal(id) else { return complain("an internal task is delivered", id) }
        guard let task = task(id) else { return }
        if !task.isEndStored { complain("an outcome leaves before the end is in the store", id) }
        if !task.isStored { complain("an outcome leaves before the task is in the store", id) }
    }

    /// Checks an outcome that a client has received.
    func judge(_ outcome: Outcome, _ seen: Task, _ id: TaskID) {
        var task = seen
        settleLoss(&task)
        if let value = outcome.value, value != Token(of: outcome.attempt) {
            world.complain("an outcome has a value that its attempt did not make", id)
        }
        if outcome.status == .value, outcome.value == nil, !outcome.isLeft {
            world.complain("an outcome lacks its value", id)
        }
        if outcome.reason == .deadlineExceeded {
            if outcome.status != .timedOut { complain("a deadline ends a task as \(outcome.status)", id) }
            if !mayHaveExpired(task) { complain("a task is timed out before its deadline", id) }
            if task.cancelMoment < task.concludedAt {
                complain("a task was cancelled, and its client is told that its deadline passed", id)
            }
            if let due = task.due, !due.mayHaveExpired {
                complain("a task ended as \(due.status) in time and is told that its deadline passed", id)
            }
            return
        }
        let isUnwanted = outcome.reason == .clientRequest && task.cancel != .none
        if outcome.reason == .dependencyFailed || isUnwanted, mayFollowExpiredTask(task) { return }
        if let due = task.due {
            if due.status != outcome.status {
                complain("a task ended as \(due.status) and its client is told \(outcome.status)", id)
            } else if due.reason != outcome.reason {
                complain(
                    "a task ended as \(due.status) because of \(due.reason), and its client is told "
                        + "\(outcome.reason)", id)
            }
            if due.status == .value, due.attempt != outcome.attempt.number {
                complain("a client is told of another attempt than the one that counts", id)
            }
            return checkPossible(outcome, task, id)
        }
        if task.hasAttempt { complain("a task has an outcome while it has an attempt", id) }
        switch (outcome.status, outcome.reason) {
        case (.cancelled, .clientRequest):
            if task.wasAskedToCancel { break }
            complain("a task was cancelled that nobody cancelled", id)
        case (.cancelled, .dependencyFailed), (.exception, .dependencyFailed):
            break
        case (.lost, .notIdempotent):
            // It may have been running even if as many attempts as possible were reported as running,
            // because one of those may have ended.
            if task.spec.isIdempotent || task.departures == 0 {
                complain("a task is lost for no reason", id)
            }
        case (.lost, .workerLost):
            let deaths = task.possibleDeaths.count { $0.rejoinedAt ?? .max > task.concludedAt }
            let absences = task.losses + task.possibleDeaths.count - deaths
            if deaths < Limits.workerLossesMax, absences <= Limits.workerAbsencesMax {
                complain("a task was given up too early", id)
            }
        case (.refused, .unservable):
            if !task.isUnservable { complain("a task is refused that could be served", id) }
        case (.refused, .dependencyFailed):
            let isRefused = task.dependencies.contains {
                self.task(TaskID(session: id.session, sequence: $0))?.outcome?.status == .refused
            }
            if !isRefused { complain("a task is refused because of others, and none was refused", id) }
        case (.refused, .limitExceeded):
            if task.isAdmitted { complain("a task is refused that was admitted", id) }
        case _:
            complain("an outcome that no attempt reported: \(outcome.status) \(outcome.reason)", id)
        }
    }

    /// Checks whether the task can end in this way at all.
    private func checkPossible(_ outcome: Outcome, _ task: Task, _ id: TaskID) {
        let isPossible: Bool
        switch (outcome.status, outcome.reason) {
        case (.exception, .none):
            isPossible =
                if case .raises = task.spec.behaviour { true } else { false }
        case (.exception, .notSerializable): isPossible = task.spec.behaviour == .notSerializable
        case (.exception, .functionNotLoadable):
            isPossible = if case .unloadable = task.spec.behaviour { true } else { task.engine > 0 }
        case (.cancelled, .clientRequest): isPossible = task.cancel != .none
        case (.timedOut, .executionTimeout): isPossible = task.spec.timeout != nil
        case (.lost, .executorCrashed): isPossible = task.runsVanished > task.memoryExceeded
        case (.lost, .memoryLimit): isPossible = task.memoryExceeded > 0
        case (.lost, .initializerFailed): isPossible = hasCrashedInitializers(id.session)
        case (.lost, .unservable): isPossible = world.options.faults != .none
        case (.lost, .notIdempotent): isPossible = !task.spec.isIdempotent
        case (.lost, .limitExceeded): isPossible = mayWaitTooMuch(task)
        case (.lost, .workerLost), (.value, .none): isPossible = true
        case _:
            isPossible = false
        }
        if !isPossible { complain("a task cannot end as \(outcome.status) \(outcome.reason)", id) }
    }

    // MARK: Leases

    /// The scheduler declared a session lost.
    func lost(_ session: SessionID, _ departure: Departure) {
        let client = client(session)
        guard departure != .closed, client?.brokenFrame == nil,
            let heard = scheduler.links[session]?.lastArrival
        else { return }
        if departure != .gone, client != nil, setting.has(.patientClients) {
            complain("client \(session) is declared lost, and its connection stands", nil)
        }
        let (silence, lease) = (world.now - heard, client == nil ? setting.workerLease : setting.clientLease)
        if silence.nanoseconds < lease.nanoseconds * 8 / 10 {
            complain("\(session) is declared lost after \(silence.inMilliseconds) ms", nil)
        }
        // A client may leave before it was welcomed, and then sends no goodbye.
        if world.options.faults == .none, client?.wasWelcome != false {
            complain("\(session) is declared lost, and nothing is wrong with it", nil)
        }
    }
}
