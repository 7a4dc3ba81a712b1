// Closes the session of a client: its tasks are dropped, and each worker is told once, with `forgetSession`.
//
// A session may have a quarter of a million tasks, and other sessions are waiting for the loop. Therefore
// closing has two parts. The session becomes unknown immediately: none of its tasks is placed, reported,
// listed or delivered any more, and its id can be used again. Its rows are removed over the next turns, in
// `dropsPerTurnMax` steps per turn: first all edges, then the tasks. Dependencies never cross sessions, so
// once the edges are gone, the tasks can be dropped in any order. Until then, the load of a worker still
// includes the attempts that it was told to forget.

import TaskModel

extension Scheduler {
    mutating func closeSession(_ handle: SessionHandle, now: Instant, into actions: inout [Action]) {
        guard sessions.isCurrent(handle) else { return }
        let session = handle.row
        keep(.sessionClosed(sessions[session].id), .sessionClosed, into: &actions)
        for word in sessions[session].workers.indices {
            var bits = sessions[session].workers[word]
            while bits != 0 {
                let worker = WorkerRow(word * 64 + bits.trailingZeroBitCount)
                actions.append(.forgetSession(workers.handle(worker), sessions[session].id))
                bits &= bits - 1
            }
        }
        startClosing(session)
        if sessions.closing.count == 1 { dropClosed(into: &actions) }
    }

    mutating func startClosing(_ session: SessionRow) {
        queues.dropLanes(session: session, firstOfSession: &sessions[session].firstLane)
        sessions.startClosing(session)
        shared.markAll()
    }

    /// Continues to remove the rows of closed sessions.
    mutating func dropClosed(into actions: inout [Action]) {
        var steps = settings.dropsPerTurnMax
        while steps > 0, let session = sessions.closing.first {
            while steps > 0, sessions[session].closingCursor != .none {
                let task = sessions[session].closingCursor
                steps -= 1
                if edges.removeFirst(of: task, in: &tasks) == .none {
                    sessions[session].closingCursor = tasks[task].nextOfSession
                }
            }
            while steps > 0, sessions[session].firstTask != .none {
                steps -= 1
                dropClosed(sessions[session].firstTask, into: &actions)
            }
            guard sessions[session].firstTask == .none else { return }
            sessions.finishClosing()
        }
    }

    private mutating func dropClosed(_ task: TaskRow, into actions: inout [Action]) {
        switch tasks[task].phase {
        case .recording, .assigned: unhold(task)
        case .following(let holding): stopFollowing(task, holding)
        case .delayed: timers.void += 1
        case .waiting, .ready, .inside, .ended, .settled: break
        case .vacant: preconditionFailure("a session's task has a row")
        }
        if !loadFailures.isEmpty { loadFailures[taskID(task)] = nil }
        drop(task, into: &actions)
    }

    /// Whether the handle is valid and the task's session is open.
    func isLive(_ task: TaskHandle) -> Bool { tasks.isCurrent(task) && isOpen(task.row) }

    /// Whether the session of the task in this row is open.
    func isOpen(_ task: TaskRow) -> Bool { sessions[tasks[task].session].isOpen }
}
