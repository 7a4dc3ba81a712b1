// Checks the guarantees after a crash of the scheduler. Acknowledged tasks still exist, an outcome that a
// client has received remains the only one of its task, and a task that must not start twice does not. Tasks
// that were neither acknowledged nor stored may be gone, and attempts are counted from the beginning.

import SchedulerCore
import TaskModel

extension Auditor {
    /// What the store knows about a task.
    private struct Stored {
        var dispatches = 0
        var isCancelled = false
        var isEnded = false
    }

    /// The scheduler has crashed. The next one knows only these records.
    func restarted(from facts: [Fact]) {
        for engine in engines.indices { engines[engine] = .afterRestart(world.now) }
        measured.removeAll()
        var tasks: [TaskID: Stored] = [:]
        var open: Set<SessionID> = []
        for fact in facts {
            switch fact {
            case .sessionOpened(let session, _, _): open.insert(session)
            case .sessionClosed(let session): open.remove(session)
            case .submitted(let submission): tasks[submission.task] = Stored()
            case .dispatched(let id, _): tasks[id]?.dispatches += 1
            case .cancelled(let id): tasks[id]?.isCancelled = true
            case .ended(let end): tasks[end.task]?.isEnded = true
            case .released, .restarted, .mayHaveRun, .suspended: break
            }
        }
        for (id, session) in sessions {
            session.isDropped = !open.contains(id)
            for place in session.tasks.indices {
                let task = session.tasks[place]
                if let stored = tasks[task.id] {
                    restore(&session.tasks[place], stored)
                } else {
                    if task.isAdmitted, place < session.accepted, !session.isDropped {
                        complain("a task was acknowledged, and the store does not have it", task.id)
                    }
                    session.tasks[place].forgetAdmission()
                }
            }
            // Refusals are not stored, so refused tasks after the last stored one may be submitted again.
            let lastStored = session.tasks.lastIndex { $0.isStored } ?? -1
            session.accepted = min(session.accepted, numericCast(lastStored + 1))
        }
    }

    private func restore(_ task: inout Task, _ stored: Stored) {
        // The store reflects how the old scheduler has handled lost workers.
        settleLoss(&task)
        task.isStored = true
        task.isWanted = false
        task.isEndStored = stored.isEnded
        task.dispatchesStored = stored.dispatches
        task.holder = nil
        task.isInside = false
        task.startReported = false
        task.changedAt = world.now
        if stored.isEnded { return }
        task.forgetAttempts()
        if task.outcome != nil { complain("a client has an outcome that the store does not have", task.id) }
        task.due = nil
        task.cancel = stored.isCancelled ? .strong : .none
        task.cancelMoment = stored.isCancelled ? task.cancelMoment : .max
        task.cancelledAt = stored.isCancelled ? task.cancelledAt : .distantFuture
        // The task may have been running. That can no longer be determined.
        task.departures = stored.dispatches
    }

    /// A client returns with a session that the scheduler does not know.
    func unknown(_ id: SessionID) {
        guard let session = sessions[id], session.accepted > 0, !session.isDropped, !session.isOver else {
            return
        }
        complain("a session with acknowledged tasks is not known any more", someOpenTask)
    }
}

extension Auditor.Task {
    /// Workers will not report these attempts any more.
    fileprivate mutating func forgetAttempts() {
        predecessor = nil
        startSeen = false
        isFollowed = false
        (exceptions, crashes, losses, returns, departures) = (0, 0, 0, 0, 0)
        loadErrors = 0
        (deaths, possibleDeaths) = ([], [])
        concludedAt = .max
    }

    /// The client will submit the task again, or knows that it was refused.
    fileprivate mutating func forgetAdmission() {
        var fresh = Auditor.Task(id: id, spec: spec, dependencies: dependencies)
        fresh.outcome = outcome
        fresh.isReleased = isReleased
        fresh.isUnservable = isUnservable
        (fresh.runs, fresh.runsVanished, fresh.memoryExceeded) = (runs, runsVanished, memoryExceeded)
        (fresh.runsNotLoaded, fresh.mayBeStopped) = (runsNotLoaded, mayBeStopped)
        self = fresh
    }
}
