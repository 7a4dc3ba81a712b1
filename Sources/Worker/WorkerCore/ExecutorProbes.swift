// Checks whether an executor has begun with the first attempt of its pipeline.
//
// Nothing is queued before that attempt, so it counts as running; executors do not report when an attempt
// begins. However, the executor may still be in the initializer of the attempt's session, or be blocked by
// something that an earlier task left behind. Therefore the server is asked to probe the executor when an
// attempt has been first for a long time. The executor records what it is doing in memory that it shares
// with the worker.
//
// At the time of a probe, an outcome may be on its way. The executor is only killed if two consecutive
// probes, one interval apart and both after the attempt's time limit, find that the same attempt has not
// begun. The attempt is not blamed and is queued again, unless the initializer of its own session was
// running.

import TaskModel

extension WorkerStateMachine {
    func nextProbe(at index: AttemptRow, since: Instant) -> Instant {
        switch attempts[index].startState {
        case .assumed: since + min(shape.attemptTakeTimeout, shape.initializerTimeout)
        case .doubted(let next, _): next
        case .asked, .confirmed: .distantFuture
        }
    }

    mutating func probe(_ index: AttemptRow, in number: Int, into actions: inout [Action]) {
        guard let executor = slots[number].executor else { return }
        switch attempts[index].startState {
        case .doubted(_, let overdue): attempts[index].startState = .asked(again: overdue)
        case .assumed, .asked, .confirmed: attempts[index].startState = .asked(again: false)
        }
        actions.append(.probe(attempts.handle(index), executor))
    }

    mutating func probed(
        _ handle: AttemptHandle, _ executor: ExecutorIndex, _ activity: ExecutorActivity, now: Instant,
        into actions: inout [Action]
    ) {
        guard let index = attempts.index(handle), let number = pipelineSlot(of: index),
            slots[number].executor == executor, slots[number].pipeline.head == index
        else { return }
        let began: Instant
        switch attempts[index].phase {
        case .running(_, let since): began = since
        case .stopping, .killed, .sent, .queued, .following, .free, .guest: return
        }
        switch activity {
        case .attempt:
            attempts[index].startState = .confirmed
        case .initializer:
            doubt(index, executor, .initializer, began + shape.initializerTimeout, now, into: &actions)
        case .nothing:
            doubt(index, executor, .hung, began + shape.attemptTakeTimeout, now, into: &actions)
        }
    }

    private mutating func doubt(
        _ index: AttemptRow, _ executor: ExecutorIndex, _ cause: KillCause, _ deadline: Instant,
        _ now: Instant,
        into actions: inout [Action]
    ) {
        let isOverdue = now >= deadline
        switch attempts[index].startState {
        case .asked(let again):
            if again, isOverdue {
                kill(executor, cause, because: pipelineSlot(of: index), into: &actions)
                return
            }
        case .assumed, .doubted, .confirmed:
            break
        }
        let next = isOverdue ? now + Limits.executorProbeInterval : deadline
        attempts[index].startState = .doubted(next: next, overdue: isOverdue)
    }

    /// Handles the first attempt of a pipeline whose executor died in an initializer. Returns false if the
    /// executor did not, or if the initializer does not determine the outcome.
    mutating func settleInitializing(
        _ index: AttemptRow, _ end: ExecutorEnd, into actions: inout [Action]
    ) -> Bool {
        guard let session = executors[end.executor.int].initializing else { return false }
        switch attempts[index].request {
        case .refuseWait, .cancel, .timeOut, .drop: return false
        case .none, .steal, .retract: break
        }
        guard attempts[index].id.task.session == session else {
            // In an executor with several seats, it may have been running beside the initializer.
            if shape.kinds[attempts[index].kind]?.capacity == 1 {
                settleUnstarted(index, into: &actions)
            } else {
                conclude(index, .lost, .workerLost, because: end.executor, into: &actions)
            }
            return true
        }
        conclude(index, .lost, .initializerFailed, because: end.executor, into: &actions)
        failQueued(session, because: end.executor, into: &actions)
        return true
    }

    /// Fails all queued attempts of the session, because each of them would cost another executor.
    private mutating func failQueued(
        _ session: SessionID, because executor: ExecutorIndex, into actions: inout [Action]
    ) {
        for entry in 0..<attempts.entries.count where attempts.entries[entry].id.task.session == session {
            let index = AttemptRow(entry)
            guard attempts[index].kind == executors[executor.int].kind else { continue }
            switch attempts[index].phase {
            case .queued:
                unqueue(index)
                conclude(index, .lost, .initializerFailed, because: executor, into: &actions)
            // A follower is returned when its predecessor is gone.
            case .free, .following, .sent, .running, .stopping, .killed, .guest:
                break
            }
        }
    }
}
