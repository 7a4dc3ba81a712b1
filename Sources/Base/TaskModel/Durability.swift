/// What accepted tasks and their outcomes survive. The raw values are used on the wire and by users.
package enum Durability: String, Hashable, Sendable, CaseIterable {
    /// Nothing: they end with the scheduler.
    case none
    /// The end of the scheduler's process, and a loss of power, as long as its disk is intact.
    case journal
    /// The loss of the scheduler's machine, as long as Redis keeps its data.
    case redis
}

extension Limits {
    /// How long a leader may be silent before a standby takes over.
    package static let leaderLease = Interval.seconds(2)
    /// A peer with several addresses gives a scheduler so long to answer its hello, and twice as long after
    /// each round without any answer. A paused scheduler accepts connections and never answers.
    package static let searchTimeoutMin = Interval.milliseconds(250)
    /// The longest delay before a peer of a durable cluster tries the next address. It adds to the time of
    /// a failover.
    package static let searchDelayMax = Interval.milliseconds(50)
    /// A scheduler whose epoch stays too old for this long is no deposed leader, which would have noticed
    /// the end of its lease. It has begun with a new state, and peers forget the epoch that they know.
    package static let oldEpochPatience = Interval.seconds(10)
    /// Addresses of schedulers in the list of one peer. More than a few standbys only slow the search.
    package static let schedulersMax = 8
    /// How long a new leader keeps the session of a client that has not returned, and how long such a
    /// client looks for a leader unless it is told otherwise: enough to restart a machine.
    package static let returnTimeMax = clientLease * 3
}
