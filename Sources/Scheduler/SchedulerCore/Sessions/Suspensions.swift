// A client that cancels many tasks one by one cannot wait a round trip for each. So it *suspends* its tasks:
// none up to a sequence number is placed until the client resumes them. It is told which of them have not
// begun, and can then answer for these by itself.
//
// The client relies on this promise whatever happens to its link. So a suspension is stored, and does not
// expire. If the client is lost, nobody knows which tasks it has called cancelled, and all of them end.

import TaskModel

extension Scheduler {
    @inline(__always) func isSuspended(_ task: TaskRow) -> Bool {
        tasks[task].sequence <= sessions[tasks[task].session].suspendedUpTo
    }

    /// The last suspended task of an open session; 0 if there is none.
    package func suspendedUpTo(_ session: SessionHandle) -> UInt64 { sessions[session.row].suspendedUpTo }

    /// The suspended tasks that certainly have not begun, and those that may have. Workers still have to
    /// answer for the others. O(tasks of the session).
    package func suspendedTasks(of session: SessionHandle) -> (unbegun: [UInt64], begun: [UInt64]) {
        var (unbegun, begun) = ([UInt64](), [UInt64]())
        for handle in tasks(of: session, count: suspendedUpTo(session)) {
            let row = tasks[handle.row]
            if row.mayHaveRun, row.phase.ending == nil {
                begun.append(row.sequence)
            } else if isHeldBack(handle.row), !mayHaveBegun(handle.row) {
                unbegun.append(row.sequence)
            }
        }
        return (unbegun, begun)
    }

    /// A value that is being uploaded ends its task without being placed.
    private func isHeldBack(_ task: TaskRow) -> Bool {
        isWithoutAttempt(task) && !stored.uploading.contains(task)
    }

    /// O(tasks of the session).
    mutating func suspend(
        _ session: SessionHandle, upTo wanted: UInt64, now: Instant, into actions: inout [Action]
    ) {
        guard sessions.isCurrent(session) else { return }
        let (before, last) = (suspendedUpTo(session), min(wanted, sessions[session.row].watermark))
        if last == before { return }
        sessions[session.row].suspendedUpTo = last
        keep(.suspended(sessions[session.row].id, upTo: last), .mark, into: &actions)
        shared.markAll()
        for handle in tasks(
            of: session, first: min(before, last) + 1, count: max(before, last) - min(before, last))
        {
            let row = tasks[handle.row]
            if last < before, pause(of: handle.row) == .forClient {
                pauses[handle] = nil
                becomeReady(handle.row, now: now)
            }
            // The calls of an actor would change their order, and other tasks are not prefetched.
            guard last > before, row.flags.contains(.idempotent), !row.isGuest, !row.mayHaveRun,
                isStealable(row), let holding = row.phase.holding
            else { continue }
            retract(handle.row, from: holding.worker, into: &actions)
        }
    }

    /// Takes a ready task out of its queue, where it would hold up later ones.
    @inline(never) mutating func waitForClient(_ task: TaskRow) {
        queues.remove(task, &tasks)
        tasks.enter(.waiting(missing: 1), task)
        pauses[tasks.handle(task)] = .forClient
    }

    mutating func cancelSuspended(of session: SessionHandle, now: Instant, into actions: inout [Action]) {
        guard sessions.isCurrent(session) else { return }
        for task in tasks(of: session, count: suspendedUpTo(session))
        where isLive(task) && (isHeldBack(task.row) || pause(of: task.row) == .forWorker) {
            cancel(task, .evenIfRunning, now: now, into: &actions)
        }
        suspend(session, upTo: 0, now: now, into: &actions)
    }
}
