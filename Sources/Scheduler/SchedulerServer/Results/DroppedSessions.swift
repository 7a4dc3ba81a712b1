import TaskModel
import Wire

/// The latest sessions that have lost unread results to `--results-sessions`. Their tasks stay in the
/// description of their batch, so that a reader gets an error for each, and not a shorter list.
final class DroppedSessions {
    struct Session {
        let batch: String
        let user: String
        let about: PeerDescription
        let runs: [(first: UInt64, count: UInt64)]
        /// When a reader was first told of it.
        var reportedAt: Instant?
    }

    /// Oldest first.
    private var sessions: ArraySlice<Session> = []

    func add(_ session: Session) {
        sessions.append(session)
        if sessions.count > Limits.droppedSessionsKeptMax { sessions.removeFirst() }
    }

    /// The sessions of a batch, for a reader. Like a fetched result, each stays for `retention` afterwards.
    func report(of batch: String, now: Instant, retention: Interval) -> [Session] {
        sessions.removeAll { session in session.reportedAt.map { $0 + retention <= now } ?? false }
        let places = sessions.indices.filter { sessions[$0].batch.exact == batch.exact }
        for place in places where sessions[place].reportedAt == nil { sessions[place].reportedAt = now }
        return places.map { sessions[$0] }
    }

    func forget(_ batch: String) { sessions.removeAll { $0.batch.exact == batch.exact } }
}
