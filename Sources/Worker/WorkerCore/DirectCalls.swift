// Guests that their executor has got from their client; see docs/internals/direct-calls.md.

import TaskModel

extension WorkerStateMachine {
    /// Accepts a guest that counts as sent, even to a host that ends: only its executor knows whether it has
    /// begun. The attempt must not be here yet.
    /// - Returns: nil if the host is not here, so that all its guests have been reported.
    package mutating func admit(direct order: AttemptOrder) -> (AttemptHandle, in: ExecutorIndex)? {
        guard let id = order.host, let row = attempts.find(id), attempts[row].isHost,
            let executor = self[hostOf: row].executor
        else { return nil }
        var host = self[hostOf: row]
        let index = attempts.insert(order)
        attempts[index].phase = .guest(.sent)
        // The scheduler takes the report of its start for proof, so that waits for the announcement.
        (attempts[index].reportedStarted, attempts[index].startState) = (true, .asked(again: false))
        attempts[index].hostPlace = attempts[row].hostPlace
        attempts.append(index, to: &host.sent)
        self[hostOf: row] = host
        return (attempts.handle(index), executor)
    }

    /// The executor has started this guest ahead of those that it had not read yet.
    mutating func directCallBegan(_ handle: AttemptHandle, at started: Instant, into actions: inout [Action])
    {
        guard let index = attempts.index(handle), case .guest(let phase) = attempts[index].phase else {
            return
        }
        attempts[index].startState = .confirmed
        actions.append(.reportStarted(handle))
        unlink(guest: index)
        var host = self[hostOf: index]
        if host.running.count == host.order.concurrency {
            let overtaken = host.running.tail
            attempts.unlink(overtaken, from: &host.running)
            attempts.insert(overtaken, into: &host.sent, after: .none)
            attempts[overtaken].phase = .guest(.sent)
            if attempts[overtaken].request == .retract { retract(overtaken, into: &actions) }
        }
        attempts.insert(index, into: &host.running, after: .none)
        if case .stopping = phase {} else { attempts[index].phase = .guest(.running(since: started)) }
        host.timersDue = min(host.timersDue, nextTimer(ofGuest: index, since: started))
        self[hostOf: index] = host
    }

    mutating func inquiryAnswered(_ handle: AttemptHandle, now: Instant, into actions: inout [Action]) {
        guard let index = attempts.index(handle), attempts[index].isGuest,
            let place = attempts[index].hostPlace
        else { return }
        if case .confirmed = attempts[index].startState { return }
        unlink(guest: index)
        settleUnstarted(index, into: &actions)
        // At once, because the death of the executor may be the next event.
        startSent(at: Int(place), now: now)
    }
}
