// Moves attempts between queues and pipelines, and updates phases, backlogs and times.

import TaskModel

extension WorkerStateMachine {
    /// Sends a queued attempt to a slot whose executor of that kind is ready.
    mutating func send(_ index: AttemptRow, to number: Int, now: Instant, into actions: inout [Action]) {
        unqueue(index)
        enterPipeline(index, of: number, now: now, into: &actions)
    }

    /// Sends an attempt that is in no list.
    mutating func enterPipeline(
        _ index: AttemptRow, of number: Int, now: Instant, into actions: inout [Action]
    ) {
        let kind = attempts[index].kind
        guard let seat = slots[number].seats[kind] else {
            preconditionFailure("the slot has no executor of this kind")
        }
        let estimate = estimates.estimate(attempts[index].function)
        attempts[index].estimate = estimate
        let isFirst = slots[number].pipeline.isEmpty
        attempts[index].phase =
            isFirst ? .running(slot: UInt16(number), since: now) : .sent(slot: UInt16(number))
        attempts[index].reportedStarted = false
        attempts[index].startState = .assumed
        slots[number].active = kind
        slots[number].backlog = slots[number].backlog + estimate
        attempts.append(index, to: &slots[number].pipeline)
        if isFirst { executors[seat.executor.int].busy += 1 }
        executors[seat.executor.int].affinity = attempts[index].affinity
        executors[seat.executor.int].deviceShare = attempts[index].deviceShare
        if attempts[index].isHost, isActor(index) { executors[seat.executor.int].endsWhenIdle = true }
        actions.append(.send(attempts.handle(index), to: seat, devices: attempts[index].affinity.devices))
    }

    /// Removes an attempt from its pipeline. If it was the first one, the next one is now running.
    mutating func takeFromPipeline(_ index: AttemptRow, now: Instant, into actions: inout [Action]) {
        let number = unlinkFromPipeline(index)
        startFirst(of: number, now: now, into: &actions)
        guard let executor = slots[number].executor, executors[executor.int].busy == 0 else { return }
        if executors[executor.int].endsWhenIdle { retire(executor, into: &actions) }
    }

    /// Removes an attempt without changing the phase of the next one, for pipelines of dead executors.
    @discardableResult
    mutating func unlinkFromPipeline(_ index: AttemptRow) -> Int {
        guard let number = pipelineSlot(of: index) else {
            preconditionFailure("the attempt is in no pipeline")
        }
        attempts.unlink(index, from: &slots[number].pipeline)
        let left = slots[number].backlog.nanoseconds - attempts[index].estimate.nanoseconds
        slots[number].backlog = Interval(nanoseconds: left)
        clearSteal(index)
        if attempts[index].request.isOfLentRoom { dropping -= 1 }
        if slots[number].pipeline.isEmpty, let executor = slots[number].executor {
            executors[executor.int].busy -= 1
        }
        return number
    }

    /// Marks the first attempt of a pipeline as running, which is assumed and not confirmed by the executor.
    private mutating func startFirst(of number: Int, now: Instant, into actions: inout [Action]) {
        let index = slots[number].pipeline.head
        guard index != .none, attempts[index].isUnstarted else { return }
        attempts[index].phase = .running(slot: UInt16(number), since: now)
        attempts[index].startState = .assumed
        switch attempts[index].request {
        case .none, .retract, .timeOut: break
        // It may run for long, and other attempts have to be moved meanwhile.
        case .steal: clearSteal(index)
        // The executor may have started it before it read the request.
        case .refuseWait, .cancel, .drop: stopRunning(index, now: now, into: &actions)
        }
    }

    /// Asks the executor to stop an attempt, whether it is running or not.
    mutating func stop(
        _ index: AttemptRow, _ reason: PendingRequest, now: Instant, into actions: inout [Action]
    ) {
        request(reason, for: index)
        if attempts[index].isUnstarted {
            retract(index, into: &actions)
        } else {
            stopRunning(index, now: now, into: &actions)
        }
    }

    mutating func stopRunning(_ index: AttemptRow, now: Instant, into actions: inout [Action]) {
        switch attempts[index].phase {
        case .running(let number, let since):
            guard let executor = slots[Int(number)].executor else { return }
            let deadline = now + attempts[index].grace
            attempts[index].phase = .stopping(slot: number, since: since, deadline: deadline)
            let timedOut = attempts[index].request == .timeOut
            actions.append(.stop(attempts.handle(index), in: executor, timedOut: timedOut))
        case .free, .queued, .following, .sent, .stopping, .killed, .guest:
            break
        }
    }

    /// Puts an attempt back into the queue of its kind, at its previous position.
    mutating func requeue(_ index: AttemptRow) {
        attempts[index].phase = .queued
        attempts[index].request = .none
        attempts[index].reportedStarted = false
        // What followed it is returned, because it needs an executor that has the value.
        attempts[index].isFollowed = false
        let kind = attempts[index].kind
        if attempts[index].isBatched {
            attempts[index].isBatched = false
            attempts.restore(index, into: &queues[kind])
        } else {
            attempts.reinsert(index, into: &queues[kind])
        }
    }

    mutating func conclude(
        _ index: AttemptRow, _ status: OutcomeStatus, _ reason: OutcomeReason,
        because executor: ExecutorIndex?,
        into actions: inout [Action]
    ) {
        if attempts[index].isHost { removeHost(index, into: &actions) }
        actions.append(.conclude(attempts.handle(index), status, reason, executor))
        attempts.remove(index)
    }

    mutating func returnUnstarted(_ index: AttemptRow, into actions: inout [Action]) {
        if attempts[index].isHost { removeHost(index, into: &actions) }
        actions.append(.reportReturned(attempts.handle(index)))
        attempts.remove(index)
    }

    mutating func forget(_ index: AttemptRow, into actions: inout [Action]) {
        if attempts[index].isHost { removeHost(index, into: &actions) }
        actions.append(.forget(attempts.handle(index)))
        attempts.remove(index)
    }

    /// Records a request for an attempt in a pipeline, unless a stronger one is pending.
    mutating func request(_ request: PendingRequest, for index: AttemptRow) {
        guard attempts[index].request.rawValue < request.rawValue else { return }
        clearSteal(index)
        if request.isOfLentRoom, !attempts[index].request.isOfLentRoom { dropping += 1 }
        attempts[index].request = request
    }

    private mutating func clearSteal(_ index: AttemptRow) {
        guard attempts[index].request == .steal else { return }
        attempts[index].request = .none
        stealing -= 1
    }

    /// Asks the executor to return an attempt that it has not started.
    mutating func retract(_ index: AttemptRow, into actions: inout [Action]) {
        guard let executor = executor(of: index) else {
            preconditionFailure("the attempt is in no pipeline")
        }
        actions.append(.retract(attempts.handle(index), from: executor))
    }
}
