// A standby that has read the whole store must have the state of the leader. Both describe their state as a
// snapshot, and these are compared. They may differ in the following:
//
//   - Times, because a reader moves those of other clocks that are in its future.
//   - The leader takes back the dispatch of a task that must not start twice, if that was returned.
//   - Definitions, which are only stored with the next submission or snapshot. `StoredState` covers them.
//   - The watermark, because refused submissions are not stored.
//   - The order of `fetched`, and its repetitions, because both forget cancelled retentions at other times.

import ObjectStore
import SchedulerServer
import SessionTransport
import StateStore
import TaskModel

/// Gives its commits to a standby, which never leads.
final class FinishedStore: CommitStore {
    let durability = Durability.redis
    let lease: Interval? = nil
    let pollDescriptor: Int32? = nil
    let wantsSnapshot = false
    private var commits: ArraySlice<[UInt8]>

    private init(_ commits: [[UInt8]]) { self.commits = commits[...] }

    /// The snapshot of a new standby that has read these commits.
    static func replay(
        _ commits: [[UInt8]], _ configuration: SchedulerConfiguration, _ acceptor: Acceptor,
        objects: LocalStore?, now: Instant
    ) throws(TransportError) -> [[UInt8]] {
        let store = FinishedStore(commits)
        var standby = try SchedulerLoop(configuration, acceptor: acceptor, store: store, now: now)
        if let objects { standby.use(objects) }
        while !store.commits.isEmpty {
            standby.turn(at: now)
            if let failure = standby.failure { throw TransportError(failure) }
        }
        return standby.snapshot()
    }

    func next(now: Instant) -> StateEvent? { commits.popFirst().map { .read($0) } }
    func append(_ commit: [UInt8]) { preconditionFailure("a standby writes") }
    func replace(with snapshot: [[UInt8]]) { preconditionFailure("a standby writes") }
    func close() {}
}

extension StoredEntry {
    /// Describes the first entry that only one of two snapshots has; nil if there is none.
    static func difference(live: [[UInt8]], replayed: [[UInt8]], mustNotStartTwice: (TaskID) -> Bool)
        -> String?
    {
        let (live, replayed) = (comparable(live), comparable(replayed))
        let (liveSet, replayedSet) = (Set(live), Set(replayed))
        if let entry = live.first(where: { !replayedSet.contains($0) }) { return "it lacks \(entry)" }
        for entry in replayed where !liveSet.contains(entry) {
            guard entry.kind == .dispatched,
                mustNotStartTwice(TaskID(session: entry.session, sequence: entry.content.number(at: 0)))
            else { return "only it has \(entry)" }
        }
        return nil
    }

    private static func comparable(_ snapshot: [[UInt8]]) -> [StoredEntry] {
        snapshot.flatMap(all).compactMap { entry -> StoredEntry? in
            var content = entry.content
            switch entry.kind {
            case .snapshot, .defined, .watermark, .undispatched: return nil
            case .submitted, .ended, .endedWithObject: content.removeSubrange(0..<8)
            case .sessionOpened, .submittedAndEnded, .fetched: content.removeSubrange(8..<16)
            case .sessionClosed, .dispatched, .cancelled, .released, .clientLeft, .clientReturned, .restarted,
                .workerJoined, .workerLeft, .service, .submittedByJob, .mayHaveRun, .suspended,
                .knowsAllWorkers, .droppedResults, .keyAdmitted:
                break
            }
            return StoredEntry(kind: entry.kind, session: entry.session, content: content)
        }
    }
}
