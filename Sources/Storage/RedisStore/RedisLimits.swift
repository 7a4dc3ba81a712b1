internal import TaskModel

extension Limits {
    /// The size of one element of a list in Redis. A reader gets sixteen at once without knowing their sizes.
    static let redisPartBytes = 256 << 10
    /// Parts in one call. Redis serves nobody else while a script runs, and 2 MiB take it milliseconds.
    static let redisPartsPerCall = 8
    /// A standby stops reading while its scheduler has not taken so many bytes.
    static let redisReadAheadBytes = 8 << 20
    /// A standby with more bytes to replay leaves the lease to others, which may be able to serve sooner.
    static let redisCaughtUpBytes = 1 << 20
    /// A smaller log is replayed in a moment, so a snapshot would gain nothing.
    static let redisSnapshotAfterBytes = 16 << 20
    /// How often a standby that is up to date asks for more. It notices a released lease within this time.
    static let redisFollowPeriod = Interval.milliseconds(20)
    /// How long commits stay after a snapshot has replaced them, so that standbys can still read them.
    static let redisTrimDelay = Interval.seconds(1)
    /// The pause after a request has failed. It adds to the gap in service after a restart of Redis.
    static let redisRetryDelay = Interval.milliseconds(50)
    /// The slowest link that a request is given time for: 256 kbit/s.
    static let redisBytesPerSecondMin = 32_000
    /// The kernel probes a quiet connection so often, and ends one whose other end acknowledges nothing.
    static let redisProbeSeconds = 5
    static let redisUnacknowledgedMilliseconds = 10_000
    /// The first and the smallest rounds of a term carry so much: an eighth of a second at 1 Mbit/s.
    static let redisRoundBytesMin = 16 << 10
    /// The longest silence while a reply is due. After it, a new connection is tried.
    static let redisReplyTimeout = Interval.seconds(5)
    /// How long one WAIT waits for replicas before the trouble is reported. Well below the reply timeout.
    static let redisReplicaTimeout = Interval.seconds(1)
    /// How long `close` tries to store the last commits, and then to release the lease.
    static let redisFlushTimeout = Interval.seconds(3)
    static let redisReleaseTimeout = Interval.seconds(1)
    /// A leader whose scheduler has not asked for events for so long gives up its lease. A snapshot or a
    /// recovery of millions of tasks takes seconds, and workers stop their tasks after a minute.
    static let redisStallMax = Interval.seconds(30)
    /// A shorter lease ends with any pause of a thread.
    static let redisLeaseMin = Interval.milliseconds(100)
}

extension Interval {
    /// Rounded up, so that Redis never keeps a lease for less time than was asked for.
    var wholeMilliseconds: Int64 { (nanoseconds - 1) / 1_000_000 + 1 }
}
