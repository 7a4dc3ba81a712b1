// What nodes tell each other about a shard. Any message may be lost, late or repeated.

package import TaskModel

/// What a client's last write to a shard was answered with, so that a repetition has no second effect.
package struct WriteReceipt: Sendable {
    package var client: UInt64
    package var sequence: UInt64
    package var status: CacheReply.Status
    package var number: Int64

    package init(client: UInt64, sequence: UInt64, status: CacheReply.Status, number: Int64) {
        self.client = client
        self.sequence = sequence
        self.status = status
        self.number = number
    }
}

/// One step in the log of an ordered shard. Two replicas at the same position have the same entries.
package struct LoggedWrite: Sendable {
    package var after: UInt64
    package var position: UInt64
    package var clears = false
    package var items: [Item] = []
    package var receipt: WriteReceipt?

    package init(after: UInt64, position: UInt64) {
        self.after = after
        self.position = position
    }
}

/// Some of the entries that an ordered shard had at a position.
package struct CopyStep: Sendable {
    package var position: UInt64
    /// How many entries came before these, and how many there are.
    package var offset: Int
    package var total: Int
    package var items: [Item] = []
    /// Only in the last step.
    package var receipts: [WriteReceipt] = []

    package init(position: UInt64, offset: Int, total: Int) {
        self.position = position
        self.offset = offset
        self.total = total
    }
}

package struct PeerMessage: Sendable {
    package enum Body: Sendable {
        /// From a gateway: the part of a request that concerns this shard. The ticket names the request.
        case request(ticket: UInt64, term: UInt64, CacheRequest)
        case reply(ticket: UInt64, CacheReply)
        /// From a primary to a gateway: drop the near copies of these keys; of all if there are none.
        case revoke([CacheKey], position: UInt64)
        case revoked(position: UInt64)

        /// From a primary. Without writes, it asks for the position, or only says what is committed.
        case append([LoggedWrite], committed: UInt64, wantsPosition: Bool)
        case reached(position: UInt64)
        case copy(CopyStep)
        case copied(position: UInt64, count: Int)
        /// From a backup whose worker is short of memory, and from one that has answered reads.
        case shrink(toBytes: Int)
        case touch([CacheKey])

        /// Between the replicas of an eventual shard: writes and removals, and the stamp of the last `clear`.
        /// If it has a round, the answer is `merged`.
        case merge([Item], floor: Stamp, round: UInt64)
        case merged(round: UInt64)
        /// A comparison: the digest of all; those of the buckets; the keys and stamps in those that differ,
        /// live and removed; the keys whose values are wanted.
        case digest(UInt64, floor: Stamp, round: UInt64)
        case buckets([UInt64], round: UInt64)
        case stamps(live: [Item], removed: [Item], round: UInt64)
        case wanted([CacheKey], round: UInt64)
    }

    package var cache: CacheID
    package var shard: Int
    package var epoch: UInt64
    /// By the sender's clock, like the expiry of the items.
    package var sentAt: Instant
    package var body: Body

    package init(cache: CacheID, shard: Int, epoch: UInt64, sentAt: Instant, _ body: Body) {
        self.cache = cache
        self.shard = shard
        self.epoch = epoch
        self.sentAt = sentAt
        self.body = body
    }
}
