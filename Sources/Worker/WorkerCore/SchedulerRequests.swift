// Requests of the scheduler: to return or stop attempts, to forget sessions, and to drain.

import TaskModel

extension WorkerStateMachine {
    mutating func retractRequested(_ handle: AttemptHandle, into actions: inout [Action]) {
        guard let index = attempts.index(handle) else { return }
        switch attempts[index].phase {
        case .queued, .following:
            unqueue(index)
            returnUnstarted(index, into: &actions)
        case .sent:
            guard attempts[index].request.rawValue < PendingRequest.retract.rawValue else { return }
            request(.retract, for: index)
            retract(index, into: &actions)
        case .guest: ask(guest: index, to: .retract, now: .origin, into: &actions)
        case .free, .running, .stopping, .killed:
            break
        }
    }

    mutating func cancelRequested(_ handle: AttemptHandle, now: Instant, into actions: inout [Action]) {
        guard let index = attempts.index(handle) else { return }
        switch attempts[index].phase {
        case .queued, .following:
            unqueue(index)
            conclude(index, .cancelled, .clientRequest, because: nil, into: &actions)
        case .sent, .running:
            stop(index, .cancel, now: now, into: &actions)
        case .killed:
            // If its executor was hung, it would otherwise be sent to another one.
            request(.cancel, for: index)
        case .guest: ask(guest: index, to: .cancel, now: now, into: &actions)
        case .free, .stopping:
            break
        }
    }

    mutating func sessionForgotten(_ session: SessionID, now: Instant, into actions: inout [Action]) {
        for entry in 0..<attempts.entries.count where attempts.entries[entry].id.task.session == session {
            drop(AttemptRow(entry), now: now, into: &actions)
        }
        suspects.removeAll { $0.session == session }
        endExecutors(of: session, into: &actions)
    }

    /// Stops an attempt without reporting it.
    mutating func drop(_ index: AttemptRow, now: Instant, into actions: inout [Action]) {
        switch attempts[index].phase {
        case .queued, .following:
            unqueue(index)
            forget(index, into: &actions)
        case .sent, .running:
            // The grace of an actor is its time to clean up.
            if !isActor(index) { attempts[index].grace = min(attempts[index].grace, Limits.cancelGrace) }
            stop(index, .drop, now: now, into: &actions)
        case .stopping(let slot, let since, let deadline):
            request(.drop, for: index)
            let last = isActor(index) ? deadline : min(deadline, now + Limits.cancelGrace)
            attempts[index].phase = .stopping(slot: slot, since: since, deadline: last)
        case .killed:
            request(.drop, for: index)
        case .guest:
            // An actor has other callers, who must not lose it because this one has left.
            if !isActor(index) { attempts[index].grace = min(attempts[index].grace, Limits.cancelGrace) }
            ask(guest: index, to: .drop, now: now, into: &actions)
        case .free:
            break
        }
    }

    /// Drops all attempts without reporting them, because the scheduler has assigned them to other workers.
    mutating func expelled(into actions: inout [Action]) {
        for entry in 0..<attempts.entries.count where attempts.entries[entry].isGuest {
            attempts[AttemptRow(entry)].request = .drop
        }
        while let index = anyUnsent {
            unqueue(index)
            forget(index, into: &actions)
        }
        for number in slots.indices {
            var index = slots[number].pipeline.head
            guard index != .none, let executor = slots[number].executor else { continue }
            while index != .none {
                request(.drop, for: index)
                index = attempts[index].next
            }
            kill(executor, .stop, because: number, into: &actions)
        }
        endOwnedExecutors(into: &actions)
    }

    mutating func drainRequested(into actions: inout [Action]) {
        guard !draining else { return }
        draining = true
        returnQueued(into: &actions)
        for number in slots.indices {
            var index = slots[number].pipeline.head
            while index != .none {
                if attempts[index].isUnstarted,
                    attempts[index].request.rawValue < PendingRequest.retract.rawValue
                {
                    request(.retract, for: index)
                    retract(index, into: &actions)
                }
                index = attempts[index].next
            }
        }
    }

    mutating func returnQueued(into actions: inout [Action]) {
        while let index = anyUnsent {
            unqueue(index)
            returnUnstarted(index, into: &actions)
        }
    }

    /// An attempt that was not sent to an executor; nil if all were.
    private var anyUnsent: AttemptRow? {
        for kind in ExecutorKind.allCases where !queues[kind].isEmpty { return queues[kind].head }
        return followers.isEmpty ? nil : followers.head
    }

    /// Removes an attempt that was not sent yet from its list.
    mutating func unqueue(_ index: AttemptRow) {
        if case .following = attempts[index].phase {
            attempts.unlink(index, from: &followers)
        } else {
            let kind = attempts[index].kind
            attempts.unlink(index, from: &queues[kind])
        }
    }
}
