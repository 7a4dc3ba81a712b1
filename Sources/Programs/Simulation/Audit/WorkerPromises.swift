// Checks how a worker uses its executors. It sends them only attempts that are still needed, in the order of
// their urgency. It has a reason for each start and end of an executor, and leaves when it has nothing left.

import TaskModel
import WorkerCore

/// An attempt that a worker has, and what the scheduler has requested since.
struct Carried {
    let assignment: Assignment
    let function: FunctionRow
    /// The position of the attempt in the order of arrival.
    let arrival: Int
    /// Whether it may run in processes that serve everyone.
    let isShared: Bool
    var isSent = false
    /// When the scheduler requested to stop the attempt.
    var stopRequestedAt: Instant?
    /// When its executor was told to stop it, by the worker's clock.
    var stoppedAt: Instant?
    /// Whether an executor has started the attempt.
    var hasBegun = false
    /// When the scheduler retracted the attempt.
    var retractedAt: Instant?

    /// Whether only the urgency determines when the attempt is sent.
    fileprivate var isPlain: Bool {
        assignment.predecessor == nil && !assignment.isConversion && assignment.devices == 0 && isShared
    }
}

extension WorkerNode {
    func judge(_ action: Action) {
        switch action {
        case .send(let handle, let seat, _): judgeSending(handle, to: executors[seat.executor.int])
        case .retire(let executor):
            if executors[executor.int].written.isEmpty {
                complain("ends a process that has served nobody", nil)
            }
        case .stop(let handle, _, _): carried[Int(handle.index)]?.stoppedAt = localNow
        case .kill(let executor, let cause):
            if cause == .stop, !isExpelled, !hasOverdue(in: executors[executor.int]) {
                complain("kills a process, and nothing in it had to stop by now", nil)
            }
        case .conclude(let handle, let status, let reason, let executor):
            guard status == .lost, let attempt = carried[Int(handle.index)]?.assignment.attempt else {
                return
            }
            judgeLoss(of: attempt, reason, because: executor.map { executors[$0.int] })
        case .leave:
            for attempt in carried {
                if let attempt { complain("leaves and has an attempt", attempt.assignment.attempt.task) }
            }
        case .start(let executor): judgeStart(of: executor)
        case .retract, .probe, .reportReturned, .reportStarted, .forget: return
        }
    }

    private func complain(_ text: String, _ task: TaskID?) {
        world.complain("worker \(index) \(text)", task)
    }

    private func judgeSending(_ handle: AttemptHandle, to executor: VirtualExecutor) {
        guard let sent = carried[Int(handle.index)] else { return }
        let id = sent.assignment.attempt.task
        // The request may have arrived after this decision of the core, in the same turn.
        if let asked = sent.stopRequestedAt, asked < world.now {
            complain("runs what it was told to stop", id)
        }
        if sent.hasBegun { complain("runs again what an executor had begun", id) }
        if let predecessor = sent.assignment.predecessor,
            core.find(predecessor) == nil || executor.written[predecessor] == nil
        {
            complain("sends an attempt behind one that is not there", id)
        }
        carried[Int(handle.index)]?.isSent = true
        guard sent.isPlain, carried.count <= 256 else { return }
        for other in carried {
            guard let other, !other.isSent, other.isPlain, other.arrival < sent.arrival,
                other.assignment.spec.kind == sent.assignment.spec.kind
            else { continue }
            if other.assignment.spec.priority > sent.assignment.spec.priority {
                complain("sends an attempt before a more urgent one that came earlier", id)
            }
        }
    }

    /// Whether an attempt in this process has not stopped within its grace period.
    private func hasOverdue(in executor: VirtualExecutor) -> Bool {
        carried.contains { known in
            guard let known, let stoppedAt = known.stoppedAt,
                executor.written[known.assignment.attempt] != nil
            else { return false }
            return localNow - stoppedAt >= min(known.assignment.spec.grace, Limits.cancelGrace)
        }
    }

    private func judgeLoss(of attempt: AttemptID, _ reason: OutcomeReason, because cause: VirtualExecutor?) {
        switch reason {
        case .initializerFailed:
            if cause?.initializing != attempt.task.session {
                complain("blames an initializer, and no executor ended in it", attempt.task)
            }
        case .unservable:
            if let cause, !cause.diedIdle, !cause.hasHungAtStart,
                cause.failedStarts < Limits.executorStartFailuresMax
            {
                complain("gives up after \(cause.failedStarts) starts that failed", attempt.task)
            }
        case .workerLost:
            world.coverage.count(.lostWithNeighbour)
            if cause?.leavesSuspects == true { suspects.insert(attempt.task) }
        case _: return
        }
    }

    /// A run has ended without having been stopped.
    func judgeRunningOn(_ assignment: Assignment, since: Instant) {
        let slack = Interval.milliseconds(1) + .microseconds(100) * slowness
        guard let handle = core.find(assignment.attempt),
            let unwanted = carried[Int(handle.index)]?.stopRequestedAt,
            world.now - max(since, unwanted) > world.setting.socketDelay * 3 + reaction * 3 + slack
        else { return }
        complain("was told to stop an attempt, and lets it run", assignment.attempt.task)
    }

    /// An executor has started the attempt.
    /// - since: until when the executor was paused.
    func judgeBeginning(of assignment: Assignment, since: Instant) {
        guard let handle = core.find(assignment.attempt) else { return }
        carried[Int(handle.index)]?.hasBegun = true
        guard let asked = carried[Int(handle.index)]?.retractedAt,
            world.now - max(asked, since)
                > world.setting.socketDelay * 2 + reaction * 3 + .microseconds(200)
        else { return }
        complain("runs an attempt that was retracted before", assignment.attempt.task)
    }
}
