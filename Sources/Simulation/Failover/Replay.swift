// A standby that has read the whole store must have the state of the leader. Both describe their state as a
// snapshot, and these are compared. They may differ in the following:
//
//   - Times, because a reader moves those of other clocks that are in its future.
//   - `dispatched`. The leader knows that an attempt was returned, and it has numbered its own attempts.
//   - Definitions, which are only stored with the next submission.
//   - The watermark, because refused submissions are not stored.
//   - The order of `fetched`, and its repetitions, because both forget cancelled retentions at other times.

import StateStore
import TaskModel

/// Gives its commits to a standby, which never leads.
final class FinishedStore: CommitStore {
    let durability = Durability.redis
    let lease: Interval? = nil
    let pollDescriptor: Int32? = nil
    let wantsSnapshot = false
    private var commits: ArraySlice<[UInt8]>

    init(_ commits: [[UInt8]]) { self.commits = commits[...] }

    func next(now: Instant) -> StateEvent? { commits.popFirst().map { .read($0) } }
    func append(_ commit: [UInt8]) { preconditionFailure("a standby writes") }
    func replace(with snapshot: [[UInt8]]) { preconditionFailure("a standby writes") }
    func close() {}
}

extension StoredEntry {
    /// Describes the first entry that only one of two snapshots has; nil if there is none.
    static func difference(live: [[UInt8]], replayed: [[UInt8]]) -> String? {
        let (live, replayed) = (comparable(live), comparable(replayed))
        let (liveSet, replayedSet) = (Set(live), Set(replayed))
        if let entry = live.first(where: { !replayedSet.contains($0) }) { return "it lacks \(entry)" }
        return replayed.first { !liveSet.contains($0) }.map { "only it has \($0)" }
    }

    private static func comparable(_ snapshot: [[UInt8]]) -> [StoredEntry] {
        snapshot.flatMap(all).compactMap { entry -> StoredEntry? in
            var content = entry.content
            switch entry.kind {
            case .snapshot, .dispatched, .defined, .watermark: return nil
            case .submitted, .ended: content.removeSubrange(0..<8)
            case .sessionOpened, .submittedAndEnded, .fetched: content.removeSubrange(8..<16)
            case .sessionClosed, .cancelled, .released, .clientLeft, .clientReturned, .restarted,
                .workerJoined,
                .workerLeft:
                break
            }
            return StoredEntry(kind: entry.kind, session: entry.session, content: content)
        }
    }
}
