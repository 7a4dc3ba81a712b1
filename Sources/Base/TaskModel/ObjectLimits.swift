/// The limits of large values: their stores, transfers and lineage.
extension Limits {
    // MARK: Stores

    /// Larger values and arguments are objects. Clients do not get such values unasked, so a smaller number
    /// would add a round trip between scheduler and worker to every delivery.
    package static let objectBytesMin = valueBytesUnaskedMax
    /// The message of a Swift function's error is cut here. The scheduler keeps it outside of any store.
    package static let errorMessageBytesMax = 64 << 10
    /// The default size of a store, in percent of the memory of the machine or container. The largest value
    /// that Python encodes has the same share.
    package static let objectMemoryPercent = 40
    /// A smaller store would hold only a few objects.
    package static let objectMemoryMin = 8 << 20
    /// Objects that a store keeps in memory. Each needs a mapping, and Linux allows 65,530 per process.
    package static let objectsInMemoryMax = 16_384
    /// A store returns freed heap to the system when that has reached one in so many bytes of its bound. It
    /// takes milliseconds.
    package static let untrimmedShare = 32
    /// How long an attempt waits for room that other attempts use, before it returns to the scheduler. They
    /// may be waiting for it.
    package static let roomPatience = Interval.seconds(5)
    /// After an error of the disk, or a lack of room, the next try comes this much later.
    package static let storeRetryDelay = Interval.seconds(1)
    /// Operators are told of a disk for which claims have waited so long. Shorter waits are part of spilling.
    package static let slowDiskDelay = Interval.seconds(1)
    /// A store reports its figures at most this often.
    package static let storeReportInterval = Interval.milliseconds(50)
    /// How much is written to the disk or read from it at once. It fits into a processor's cache, so the
    /// checksum needs no second pass over the memory.
    package static let spillBlockBytes = 256 << 10
    /// The largest value of the option `replicas`.
    package static let replicasMax = 8

    // MARK: Transfers

    /// Transfers that one store serves at once. Further receivers wait for a new holder, so the number of
    /// holders triples in each round of a broadcast.
    package static let uploadsPerStoreMax = 2
    /// Transfers that one store receives at once. A few of them fill its network link.
    package static let downloadsPerStoreMax = 4
    /// Chunks of `pieceBytesMax` that a receiver may always have requested and not received: 10 Gbit/s for a
    /// round trip of 1.6 ms.
    package static let directWindowChunks = 8
    /// The same through the scheduler, where tasks wait behind them: 4 ms at 1 Gbit/s.
    package static let relayWindowChunks = 2
    /// The largest window of a direct connection or a client's link, 16 MiB: 1 Gbit/s for a round trip of
    /// 130 ms.
    package static let windowChunksMax = 64
    /// Messages that a direct connection queues before it drops one. libzmq learns of sent messages only
    /// when half of them have gone, so this is more than twice the windows of all uploads.
    package static let directQueueMessages = 4 * uploadsPerStoreMax * windowChunksMax
    /// Each chunk is encrypted into a new block. Unless `malloc` reuses blocks of this size, it returns their
    /// pages to the system after each window, and they fault again.
    package static let transferHeapBytes = 4 << 20
    /// A transfer goes on through the scheduler if the direct connection brings nothing for this long.
    package static let directSilenceMax = Interval.seconds(2)
    /// How long no further direct connection to that store is tried.
    package static let directRetryDelay = Interval.seconds(60)
    /// Connections to other stores that stay open for later transfers.
    package static let storeConnectionsMax = 64
    /// What a message between stores may have beyond its chunk. A request has 40 bytes.
    package static let storeRequestBytesMax = 1 << 10

    // MARK: Transfers of clients

    /// How long chunks may queue up between two stores. A long link is allowed half of its round trip.
    package static let chunkQueueDelay = Interval.milliseconds(4)
    /// Values that the scheduler holds for one client. While one is sent, it fetches the next ones.
    package static let deliveriesPerClientMax = 4
    /// It only fetches ahead while they take at most one in so many bytes of its store.
    package static let deliveryAheadShare = 8
    /// How long values for one client stay pinned while others wait for room. They may have to be fetched
    /// again, so this is long compared to fetching one from a worker.
    package static let deliveryPatience = Interval.seconds(2)

    // MARK: Lineage

    /// What is kept to compute values again takes at most one in so many bytes of the scheduler's store size,
    /// and at most `lineageBytesMax`. Values beyond this get a second copy instead.
    package static let lineageShare = 16
    package static let lineageBytesMax = 1 << 30
    /// How much more is allowed for lineages that are smaller than the values which a durable session would
    /// have to record without them.
    package static let smallLineagesBytesMax = 1 << 30
    /// What a task counts for it, in addition to its payloads: its rows, and values too small to be counted.
    package static let lineageBytesPerTask = 4 << 10
    /// The longest chain of tasks that runs again for one lost value. The next value of a longer chain gets a
    /// second copy, which bounds the time of a recovery.
    package static let lineageDepthMax = 256
    /// The function numbers from this one on belong to the scheduler, for tasks that it runs again.
    package static let reservedFunctionsStart: UInt32 = 0xff00_0000
}
