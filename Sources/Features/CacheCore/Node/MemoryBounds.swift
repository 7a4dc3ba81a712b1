// Keeps each cache within its size, and the node within its memory, by evicting what was used longest ago.
//
// A node may fill the share of a cache's size that its shards stand for, and the room that the others do not
// use. Its own memory also holds backups, which only their primaries may change, so it asks these to evict.
//
// With many small entries, the oldest of each node are about equally old. With few large ones they are not.
// So the master tells each node how old the oldest entry of the others is. While the cache is too large, the
// node with the oldest entry evicts, also below its share, and the others may wait for that.

import TaskModel

struct MemoryBounds {
    /// When to look again, because primaries were asked to evict.
    private(set) var due = Instant.distantFuture

    /// - Parameter touched: the replicas that may have grown. Those that evict are added.
    mutating func enforce(
        on caches: inout [LocalCache], touched: inout [(cache: Int, shard: Int)], bytesMax: Int,
        _ world: inout Surroundings
    ) {
        var total = 0
        for index in caches.indices {
            if touched.contains(where: { $0.cache == index }) {
                touched += Self.fit(&caches[index], &world).map { (index, $0) }
            }
            total += caches[index].heldBytes
        }
        guard due == .distantFuture || world.now >= due else { return }
        due = .distantFuture
        guard total > bytesMax else { return }
        // Entries may have expired in caches that nobody has touched.
        for index in caches.indices {
            caches[index].heldBytes = caches[index].replicas.reduce(0) { $0 + $1.table.bytes }
        }
        total = caches.reduce(0) { $0 + $1.heldBytes }
        guard total > bytesMax else { return }
        // A little more than needed, so that the next write does not begin this again.
        let excess = total - bytesMax + bytesMax / 64
        var replicas: [(cache: Int, shard: Int, usedAt: Instant, cut: Int)] = []
        for (index, cache) in caches.enumerated() {
            for replica in cache.replicas {
                guard let oldest = replica.table.oldest else { continue }
                let share = Int(Double(excess) * Double(replica.table.bytes) / Double(total)) + 1
                replicas.append((index, replica.shard, oldest.usedAt, max(share, oldest.item.bytes)))
            }
        }
        var freed = 0
        for replica in replicas.sorted(by: { $0.usedAt < $1.usedAt }) where freed < excess {
            freed += replica.cut
            caches[replica.cache].replicas[replica.shard].shrink(by: replica.cut, &world)
            touched.append((replica.cache, replica.shard))
        }
        due = world.now + Limits.cacheRetryTime
    }

    /// - Returns: the shards that have evicted.
    private static func fit(_ cache: inout LocalCache, _ world: inout Surroundings) -> [Int] {
        var (held, owned, bytes, entries) = (0, 0, 0, 0)
        for shard in cache.replicas.indices {
            held += cache.replicas[shard].table.bytes
            guard cache.replicas[shard].isOwned else { continue }
            owned += 1
            bytes += cache.replicas[shard].table.bytes
            entries += cache.replicas[shard].table.count
        }
        let bytesMax = cache.map.settings.bytesMax
        let share = bytesMax / cache.replicas.count * owned
        let room = max(share, cache.roomLeft)
        // By so much the node may exceed its room while other nodes evict their older entries.
        var loan = 0
        for shard in cache.replicas.indices where bytes > room { loan = max(loan, Self.loan(cache, shard)) }
        let bytesBefore = bytes
        var isOldestOfAll = false
        var shards: [Int] = []
        while bytes > cache.roomLeft, let (shard, usedAt) = cache.oldest {
            if let elsewhere = cache.oldestUseElsewhere, usedAt <= elsewhere {
                isOldestOfAll = true
            } else {
                loan = max(loan, Self.loan(cache, shard))
                // Small entries go in steps, because a round through the master for each would take too long.
                let step = bytesBefore - bytes + cache.replicas[shard].table.largerEndBytes
                let isInStep = isOldestOfAll && step <= bytesMax / Limits.cacheShards
                // A value that is larger than the room is kept alone.
                guard isInStep || bytes > room + loan && entries > 1 else { break }
            }
            let before = cache.replicas[shard].table.bytes
            cache.replicas[shard].shrink(by: 1, &world)
            let freed = before - cache.replicas[shard].table.bytes
            (held, bytes, entries) = (held - freed, bytes - freed, entries - 1)
            if !shards.contains(shard) { shards.append(shard) }
        }
        (cache.heldBytes, cache.ownedBytes) = (held, bytes)
        // Until the master knows, other nodes may borrow the same room, or evict for entries that are gone.
        let change = bytes - cache.reportedBytes
        if abs(change) > bytesMax / Limits.cacheShards { world.hasNews = true }
        // Another node has to evict, or has to know that this one has.
        let isExceeded = bytesBefore - cache.roomLeft > bytesMax / Limits.cacheExcessParts
        if isExceeded, change != 0, cache.oldestUseElsewhere != nil { world.hasNews = true }
        return shards
    }

    /// Room for two large entries like the one that has just been written to the shard, or is its next to be
    /// evicted: the new one, and the one that it must not push out.
    private static func loan(_ cache: LocalCache, _ shard: Int) -> Int {
        guard cache.oldestUseElsewhere != nil, cache.replicas[shard].isOwned else { return 0 }
        let bytes = cache.replicas[shard].table.largerEndBytes
        return bytes > cache.map.settings.bytesMax / Limits.cacheExcessParts ? 2 * bytes : 0
    }
}
