// Opens the sessions of clients. For their end, see `ClosingSessions.swift`.

package import TaskModel

extension Scheduler {
    /// Opens the session of a client. The caller limits their number.
    /// - Parameters:
    ///   - tasksMax: how many unfinished tasks the session may have at once (its credit).
    ///   - incarnation: a different number for each session with the same id. When a client reconnects to a
    ///     restarted scheduler, this number tells it whether its tasks still exist.
    package mutating func openSession(
        _ id: SessionID, tasksMax: UInt32, incarnation: UInt64, into actions: inout [Action]
    ) -> SessionHandle {
        let session = openSession(id, tasksMax: tasksMax, incarnation: incarnation)
        let fact = Fact.sessionOpened(id, incarnation: incarnation, tasksMax: tasksMax)
        keep(fact, .sessionOpened, into: &actions)
        return sessions.handle(session)
    }

    mutating func openSession(_ id: SessionID, tasksMax: UInt32, incarnation: UInt64) -> SessionRow {
        let session = sessions.open(id, tasksMax: tasksMax)
        sessions[session].incarnation = incarnation
        queues.shares.open(session)
        return session
    }

    package func incarnation(of session: SessionHandle) -> UInt64 {
        precondition(sessions.isCurrent(session), "a stale session handle has no incarnation")
        return sessions[session.row].incarnation
    }

    /// The open session with this id.
    package func session(_ id: SessionID) -> SessionHandle? { sessions.find(id).map { sessions.handle($0) } }

    package func id(of session: SessionHandle) -> SessionID {
        precondition(sessions.isCurrent(session), "a stale session handle has no id")
        return sessions[session.row].id
    }
}
