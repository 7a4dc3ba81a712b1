package import TaskModel

/// How a journal behaves. Tests choose small sizes, to reach every case with few bytes.
package struct JournalOptions: Sendable {
    /// Whether a damaged journal is saved aside and replaced with the commits before the damage.
    package var repairs = false
    package var snapshotBytesMin = Limits.journalSnapshotBytesMin
    package var groupBytes = Limits.journalGroupBytes
    package var fillBytes = Limits.journalFillBytes

    package init() {}
}

extension Limits {
    /// A journal that has grown by less is read within milliseconds, so a snapshot would gain nothing.
    package static let journalSnapshotBytesMin = 16 << 20
    /// The bytes for one fdatasync, unless one commit is larger. A disk writes them in a few milliseconds,
    /// which is how long a commit waits for a slice of a snapshot.
    package static let journalGroupBytes = 4 << 20
    /// So many zeros are written ahead of small commits. An fdatasync of blocks that exist already need not
    /// wait for the file system's own journal.
    package static let journalFillBytes = 256 << 10
    /// The unit of reading and writing. A larger commit has a system call of its own, instead of a copy.
    static let journalBufferBytes = 256 << 10
    /// So many bytes are read before the scheduler has taken them: enough to keep both threads busy.
    static let journalReadAheadBytes = 4 << 20
    /// The pause after an error of the disk. Each try may write a whole group.
    package static let journalRetryDelay = Interval.milliseconds(200)
    /// How often a standby tries the lock. It adds to the time of a takeover.
    static let journalLockDelay = Interval.milliseconds(10)
    /// After so long without a commit, the last seal gets an fdatasync of its own. Under load it needs none.
    package static let journalSettleDelay = Interval.milliseconds(200)
    /// How long `close` waits for the disk. Service managers give a process ten seconds or more to end.
    static let journalCloseTime = Interval.seconds(5)
}
