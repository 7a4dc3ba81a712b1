// Calls that their client has sent to the executor itself; see docs/internals/direct-calls.md.
//
// Such a task waits in the queue of its actor for the executor's answer, which its client passes on. It may
// be running meanwhile, so a cancellation or a deadline only marks it.

package import TaskModel

package enum DirectEvent: Hashable, Sendable, BitwiseCopyable {
    /// The call has not begun, and never will by that way.
    case returned(TaskHandle)
    /// Only the worker knows whether the call has begun. It is nil if it has left.
    case handedOver(TaskHandle, to: WorkerHandle?, hostAttempt: UInt32)
    /// Whether calls that the scheduler does not know may run in this attempt of an actor.
    case permit(host: TaskHandle, attempt: UInt32, isOpen: Bool)
}

extension Scheduler {
    /// Whether the task waits for the answer to a direct call.
    package func awaitsDirectAnswer(_ task: TaskHandle) -> Bool {
        isLive(task) && pause(of: task.row) == .forDirectAnswer
    }

    /// Whether this may be a direct call whose submission or answer is still to come.
    package func mayBeDirect(_ sequence: UInt64, of session: SessionHandle) -> Bool {
        guard sessions.isCurrent(session), sequence & Self.internalBit == 0 else { return false }
        if sequence > sessions[session.row].watermark { return true }
        return !pauses.isEmpty && task(session, sequence: sequence).map { awaitsDirectAnswer($0) } == true
    }

    /// Whether a worker holds this attempt of an actor.
    package func isHeld(host: TaskHandle, attempt: UInt32) -> Bool {
        isLive(host) && shared.isActorHost(host.row) && shared[host.row].hostAttempt?.number == attempt
    }

    /// Whether this attempt of an actor may start further calls.
    package func takesCalls(host: TaskHandle, attempt: UInt32) -> Bool {
        guard isHeld(host: host, attempt: attempt), let worker = worker(ofRunning: host.row) else {
            return false
        }
        return !hasToMove(host.row, from: worker)
    }

    /// Ends a task that `awaitsDirectAnswer`. Its client may have used the value, so that stands even if the
    /// task was cancelled meanwhile.
    package mutating func finishDirect(_ report: AttemptReport, now: Instant, into actions: inout [Action])
        -> Verdict
    {
        guard awaitsDirectAnswer(report.task) else { return .stale }
        let task = report.task.row
        let worker = workers.isCurrent(report.worker) ? report.worker.row : .none
        beginDirectAttempt(report.task, into: &actions)
        if worker != .none { workers[worker].finished += 1 }
        tasks[task].mayHaveRun = true
        learn(task, report)
        let end = TaskEnd(
            status: report.status, reason: report.reason, codec: report.codec, worker: worker,
            ranMicroseconds: report.ranMicroseconds, valueBytes: report.valueBytes)
        self.end(task, end, now: now, into: &actions)
        announce(now: now, into: &actions)
        return .committed
    }

    @inline(never) mutating func absorb(_ event: DirectEvent, now: Instant, into actions: inout [Action]) {
        switch event {
        case .returned(let task):
            guard awaitsDirectAnswer(task) else { return }
            pauses[task] = nil
            requeueIfWanted(task.row, now: now, into: &actions)
        case .handedOver(let task, let worker, let hostAttempt):
            guard awaitsDirectAnswer(task) else { return }
            beginDirectAttempt(task, into: &actions)
            if let worker, workers.isCurrent(worker) {
                hold(direct: task, on: worker, hostAttempt: hostAttempt, now: now, into: &actions)
            } else {
                let nobody = WorkerHandle(index: .max, generation: .max)
                lose(task.row, .unblamed, with: nobody, now: now, into: &actions)
            }
        case .permit(let host, let attempt, let isOpen):
            guard isHeld(host: host, attempt: attempt) else { return }
            shared[host.row].hasPermit = isOpen
            shared.mark(shared[host.row].group)
        }
        announce(now: now, into: &actions)
    }

    private mutating func beginDirectAttempt(_ task: TaskHandle, into actions: inout [Action]) {
        pauses[task] = nil
        beginAttempt(task.row, into: &actions)
        shared[task.row].wasDirect = true
        counters.assigned += 1
        shared.mark(shared[task.row].group)
    }

    private mutating func hold(
        direct handle: TaskHandle, on worker: WorkerHandle, hostAttempt: UInt32, now: Instant,
        into actions: inout [Action]
    ) {
        let task = handle.row
        let host = adoptedHost(of: task, on: worker.row)
        let isSame = host != .none && tasks[host].attempt == hostAttempt
        sessions[tasks[task].session].remember(worker: worker.row)
        if backends.isInUse { noteInner(task, on: worker.row) }
        tasks.enter(.assigned(Holding(worker: worker.row, weight: 0, charged: 0, since: now)), task)
        hold(guest: task, on: worker.row, with: isSame ? host : .none)
        shared[task].isUnconfirmed = true
        if !tasks[task].flags.isDisjoint(with: [.cancelled, .expired]) {
            actions.append(.stop(handle, attempt: tasks[task].attempt, on: worker))
        } else if tasks[task].flags.contains(.cancelledUnlessStarted) {
            retract(task, from: worker.row, into: &actions)
        }
    }
}
