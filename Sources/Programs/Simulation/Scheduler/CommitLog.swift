import StateStore
import TaskModel

/// The commits and snapshots of a store that has one scheduler at a time. Its owner decides when they are
/// stored.
struct CommitLog {
    private(set) var commits: [[UInt8]] = []
    private(set) var epoch: UInt64 = 0
    /// Each snapshot replaces a number of commits.
    private var snapshots: [(commits: [[UInt8]], covers: Int)] = []
    private var unread: ArraySlice<[UInt8]> = []
    /// How many commits the present scheduler has found, and was told are written.
    private var found = 0
    private var written = 0
    private var leads = false

    /// The last snapshot, and what a new scheduler would read if all that was appended were stored.
    var snapshot: [[UInt8]] { snapshots.last?.commits ?? [] }
    var state: [[UInt8]] { snapshot + commits[(snapshots.last?.covers ?? 0)...] }

    /// - Parameter isStored: says it for the index of a commit.
    mutating func next(isStored: (Int) -> Bool) -> StateEvent? {
        if let commit = unread.popFirst() { return .read(commit) }
        guard leads else {
            (leads, written) = (true, found)
            epoch += 1
            return .leads(Epoch(epoch))
        }
        let before = written
        while written < commits.count, isStored(written) { written += 1 }
        return written > before ? .written(UInt64(written - found)) : nil
    }

    mutating func append(_ commit: [UInt8]) { commits.append(commit) }

    mutating func replace(with snapshot: [[UInt8]]) {
        if let stored = snapshots.lastIndex(where: { $0.covers <= written }) { snapshots.removeFirst(stored) }
        snapshots.append((snapshot, commits.count))
    }

    /// The scheduler has crashed, and the next one reads so many commits.
    mutating func restart(keeping count: Int) {
        commits.removeSubrange(count...)
        snapshots.removeAll { $0.covers > count }
        unread = state[...]
        (found, leads) = (count, false)
    }
}
