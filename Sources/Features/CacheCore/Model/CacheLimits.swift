// The limits and times of the cache.

package import TaskModel

extension Limits {
    /// Each cache costs every worker its map, and a look at its shards ten times a second.
    package static let cachesMax = 256
    package static let cacheKeyBytesMax = 1_024
    /// A copy of so much keeps the link between two workers busy for seconds.
    package static let cacheValueBytesMax = 2 << 30
    /// The items of one request. Clients split larger batches, so that a turn stays short.
    package static let cacheItemsMax = 4_096
    /// What an entry takes beside its key and its value: its row, its index, and two allocations.
    package static let cacheEntryBytes = 192
    /// Enough to spread a cache over dozens of workers, while a map stays a few kilobytes.
    package static let cacheShards = 64
    /// A cache may exceed its size by one of so many parts until the next renewals. For more, or for a larger
    /// entry, the nodes agree at once on what to evict, which costs the master messages.
    package static let cacheExcessParts = 256

    /// How long a grant of the master lets a primary serve. A dead primary is replaced after this time.
    package static let cacheLease = Interval.seconds(2)
    /// Four renewals in a row may be lost or late.
    package static let cacheRenewalInterval = Interval.milliseconds(400)
    /// The holder of a lease uses this share of it, so the rates of two clocks may differ by a tenth.
    package static let cacheLeasePercent: Int64 = 90
    /// How long a new leader waits for the workers that the stored maps name.
    package static let cacheReturnTime = Interval.seconds(10)
    /// How long a near copy of a strong cache is valid. A write waits so long for a reader's dead worker.
    package static let cacheReadLease = Interval.seconds(1)
    /// How long a near copy of a sequential or eventual cache is used, so that a poll sees a change soon.
    package static let cacheNearCopyTime = Interval.milliseconds(250)
    /// Keys share these counters. A write drops the near copies of one in so many other keys.
    package static let cacheCounters = 16_384

    /// So many computations of missing keys can be under way in one cache without losing their leases. The
    /// leases of failed ones take at most twice as many rows.
    package static let cacheFillLeases = 65_536

    /// The longest timeout of an operation. Receipts are kept for twice as long.
    package static let cacheTimeoutMax = Interval.seconds(300)
    /// After this silence, a message to another node is sent again.
    package static let cacheResendTime = Interval.milliseconds(300)
    /// The pause after a node has refused a request, most often because its map is about to arrive.
    package static let cacheRetryTime = Interval.milliseconds(10)
    /// How often a node looks for timers that have run out.
    package static let cacheTick = Interval.milliseconds(100)
    /// How often a shard drops what has expired, and compares itself with another replica.
    package static let cacheSweepInterval = Interval.seconds(1)
    /// An eventual shard that is written all the time always differs a little. It is compared this seldom.
    package static let cacheBusyComparisonInterval = Interval.seconds(5)
    /// A copy of a shard is sent in steps of this size, so that other messages get in between.
    package static let cacheCopyStepBytes = 256 << 10
    /// Replicas of an eventual shard exchange the keys of those buckets that differ.
    package static let cacheBuckets = 64
    /// An eventual shard remembers at least so many removed keys, and at most twice as many.
    package static let cacheTombstones = 4_096
    /// The keys whose reads a backup reports in one sweep, for the primary's order of eviction.
    package static let cacheTouchesMax = 256
}

extension Interval {
    /// The part of a lease that its holder uses.
    var safePart: Interval { Interval(nanoseconds: nanoseconds / 100 * Limits.cacheLeasePercent) }
}
