// Checks that things happen in time. During faults, everything may take long. After that, a task is stopped
// within its grace period, a submission is acknowledged, a drained worker leaves, and no peer is declared
// lost. The limits allow for clocks that deviate by 5%, and for messages in transit.

import SessionCore
import TaskModel

extension Auditor {
    /// Time for messages, turns and the end of a process.
    private var slack: Interval { .milliseconds(isUndisturbed ? 30 : 500) }

    /// Since when no earlier fault can delay the messages from the scheduler to this worker; nil while it is
    /// disconnected. Delayed frames also delay the following ones, and lost frames are requested again after
    /// a heartbeat.
    private func reachedSince(_ node: Int) -> Instant? {
        guard let calm = world.faultFreeSince, let connected = world.workers[node - 1].connectedSince else {
            return nil
        }
        // A worker may notice a cut only when its lease ends.
        guard world.workers[node - 1].connection?.isOpen == true else {
            return nil
        }
        if world.options.faults == .none { return calm }
        return max(calm + world.faults.delayMax, connected) + setting.policy.heartbeat * 2
    }

    /// A run has ended for any reason, and was not paused.
    /// - stopped: when its executor was told to stop it.
    func runIsOver(_ assignment: Assignment, since: Instant, stopped: Instant, on node: Int) {
        guard let calm = reachedSince(node), let task = task(assignment.attempt.task),
            !isDropped(task.id.session)
        else { return }
        // In a batch, the worker learns late which attempt runs.
        let slack = assignment.mayGather ? slack + Limits.gatheringMax * 2 : slack
        if since > calm, min(world.now, stopped) - since > slack, !task.startReported, task.cancel == .none {
            complain("an attempt runs for long and nobody was told", task.id)
        }
        // A disconnected worker continues until it learns that its session has ended.
        guard let holder = assignment.holder.flatMap({ worker($0) }), !holder.isGone,
            let due = stopDue(task, assignment, since)
        else { return }
        let grace = task.spec.isStubborn ? task.spec.grace.atMost.nanoseconds : 0
        let late = (world.now - max(due, max(calm, since))).nanoseconds - grace - slack.nanoseconds
        if late > 0 {
            complain("an attempt that had to be stopped runs \(late / 1_000_000) ms too long", task.id)
        }
    }

    /// The latest time at which the run must be stopped; nil if it need not be.
    private func stopDue(_ task: Task, _ assignment: Assignment, _ since: Instant) -> Instant? {
        var due: Instant?
        if let timeout = task.spec.timeout {
            due = since + Interval(nanoseconds: timeout.nanoseconds / 94 * 100)
        }
        if task.cancel == .strong { due = min(due ?? task.cancelledAt, task.cancelledAt) }
        if task.spec.deadline > 0 {
            let deadline = task.arrival + .milliseconds(Int64(task.spec.deadline) * 106 / 100)
            due = min(due ?? deadline, deadline)
        }
        return due
    }

    /// An executor was told to stop its running attempt.
    func stopArrived(_ assignment: Assignment, timedOut: Bool, ran: Interval) {
        let id = assignment.attempt.task
        guard world.options.faults == .none, let task = task(id), !isDropped(id.session) else { return }
        if timedOut {
            // The worker measures the time from when it wrote the attempt to its executor.
            let timeout = (task.spec.timeout ?? .distant).atLeast
            if ran + world.setting.socketDelay + .milliseconds(1) < timeout {
                complain("an attempt is stopped before its time is up", id)
            }
        } else if task.cancel != .strong, !mayHaveExpired(task), hasCommittedInput(id),
            !mayFollowExpiredTask(task), !mayWaitTooMuch(task)
        {
            complain("an attempt is stopped, and nobody asked for it", id)
        }
    }

    /// A submission is being acknowledged.
    func checkPromptness(ofAccepting task: Task) {
        guard world.options.faults == .none, task.isAdmitted else { return }
        let wait = world.now - task.arrival
        if wait > Limits.acceptDelay + slack {
            complain("a submission is acknowledged after \(wait.nanoseconds / 1_000_000) ms", task.id)
        }
    }

    /// A client was told that an attempt is running.
    func startSeen(_ attempt: AttemptID) {
        _ = update(attempt.task) { if $0.attempt == attempt.number { $0.startSeen = true } }
    }

    /// Checks that the client was told about a task that ran for long.
    func checkStartWasSeen(_ task: Task) {
        guard isUndisturbed, task.startReported, !task.startSeen else { return }
        // The outcome may have waited for others, so the end of the attempt counts.
        if task.changedAt - task.startReportedAt > .milliseconds(30) {
            complain("a task ran for long, and its client was never told", task.id)
        }
    }

    /// Describes something that must still happen before the run can end; nil if there is nothing.
    var unfinishedRequest: String? {
        for worker in joinedWorkers where !worker.isGone && !worker.takesTasks {
            return "worker \(worker.node) was drained and is still there"
        }
        return nil
    }
}
