package import TaskModel

extension Limits {
    /// A commit ends with the entry that brings it to this size. A restored task keeps its commit in memory.
    package static let commitBytes = 256 << 10
    /// How much of the state a standby reads before it answers peers and operators again.
    static let commitBytesPerTurnMax = 256 << 10
    /// How long the store may be in trouble before clients get errors. A disk that is full for a moment, or
    /// a connection that is opened again, only delays them.
    static let storePatience = Interval.seconds(2)
    /// How often a worker is told which of its outcomes are stored. It keeps them until then.
    static let recordedInterval = Interval.milliseconds(50)
    /// Frames that a returning worker may send before its `holding`. They wait in memory.
    static let framesBeforeHoldingMax = 1 << 16
    /// A larger gap in the numbers of a returning client is a mistake of that client. The index of a session
    /// needs memory for a gap.
    static let lostSubmissionsMax: UInt64 = 1 << 28
    /// How long the fetched results of batches are kept by default: until the next working day.
    package static let resultsRetention = Interval.seconds(24 * 3_600)
    /// The default size of the results of all batches. They are in the scheduler's memory and in snapshots.
    package static let resultsBytesMax = 256 << 20
    /// How long results that nobody fetches are kept by default: longer than a holiday.
    package static let resultsExpiry = Interval.seconds(30 * 24 * 3_600)
    /// The default number of sessions that batches keep without their clients.
    package static let leftSessionsMax = 100_000
    /// About what such a session takes beside its results.
    static let leftSessionBytes = 4 << 10
    /// The search for who has left the most sessions is slow, so it runs this often while all are replaced.
    static let crowdSearchesPerTurnover = 64
    /// The sessions whose loss readers are told of. Each description of a batch looks at all of them.
    static let droppedSessionsKeptMax = 4_096
    /// How often the log says that unread results give way. It may happen with each request.
    static let givingWayWarningInterval = Interval.seconds(60)
    /// Smaller values of the inner nodes of a graph stay after its result was read, if there is room.
    static let innerResultBytesKeptMax = 64 << 10
    /// A client keeps its messages and locks for at least this long after a takeover, while it looks for the
    /// new leader. Its attempts to connect are up to two seconds apart.
    static let restoredLeaseMin = Interval.seconds(10)
    /// How long a reader may take from the list of a batch's tasks until it has attached to all of them.
    static let attachTime = Interval.seconds(5)
    /// The sessions that only clients without a batch can get.
    static let sessionsBesideBatches = 512
    /// What a kept result takes beside its outcome, in the tables of core and server.
    static let resultOverheadBytes = 256
}
