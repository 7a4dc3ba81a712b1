// What a cache keeps. docs/internals/cache.md describes the whole.

package import TaskModel

/// The part of a worker that keeps shards. It is random, and lasts as long as the process. 0 is none.
package typealias NodeID = UInt64
/// Random, so a cache that is made again under its old name is another one.
package typealias CacheID = UInt64

package struct CacheKey: Hashable, Comparable, Sendable {
    package let bytes: [UInt8]
    /// Decides the shard, so all workers must compute the same.
    let digest: UInt64

    package init(_ bytes: [UInt8]) {
        self.bytes = bytes
        digest = mix(bytes.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 })
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(digest) }

    package static func == (left: CacheKey, right: CacheKey) -> Bool {
        left.digest == right.digest && left.bytes == right.bytes
    }

    package static func < (left: CacheKey, right: CacheKey) -> Bool {
        left.bytes.lexicographicallyPrecedes(right.bytes)
    }

    func shard(of count: Int) -> Int { Int(digest % UInt64(count)) }

    var bucket: Int { Int(digest >> 16 % UInt64(Limits.cacheBuckets)) }

    /// The counter that guards its near copies.
    func counter(in cache: CacheID) -> Int { Int((digest ^ cache) >> 32 % UInt64(Limits.cacheCounters)) }
}

/// Encoded by a client. A node only reads and writes whole numbers, for `increment`.
package enum CacheValue: Sendable {
    case small([UInt8])
    case large(OpaqueBytes)

    package var count: Int {
        switch self {
        case .small(let bytes): bytes.count
        case .large(let bytes): bytes.count
        }
    }

    /// The codec `neutral`, and no padding.
    private static let head: [UInt8] = [Codec.neutral.rawValue, 0]

    package init(integer: Int64) {
        let bytes = (0..<8).map { UInt8(truncatingIfNeeded: integer >> (56 - 8 * $0)) }
        self = .small(Self.head + [0xd3] + bytes)
    }

    /// The value, if it is an integer of MessagePack that fits 64 bits.
    package var integer: Int64? {
        guard case .small(let bytes) = self, bytes.count > 2, bytes.starts(with: Self.head) else {
            return nil
        }
        let (marker, rest) = (bytes[2], bytes[3...])
        if marker < 0x80 || marker >= 0xe0 { return Int64(Int8(bitPattern: marker)) }
        guard (0xcc...0xd3).contains(marker), rest.count == 1 << Int(marker & 3) else { return nil }
        let number = rest.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        if marker < 0xd0 { return Int64(exactly: number) }
        let unused = 64 - 8 * rest.count
        return Int64(bitPattern: number << unused) >> unused
    }
}

/// Orders the writes to a key. In an ordered shard, `time` is the position of the write in the log. In an
/// eventual one, it is that of a hybrid logical clock, and the writer breaks ties.
package struct Stamp: Hashable, Comparable, Sendable {
    package var time: UInt64
    package var writer: UInt64

    package init(time: UInt64 = 0, writer: UInt64 = 0) {
        self.time = time
        self.writer = writer
    }

    package static func < (left: Stamp, right: Stamp) -> Bool {
        (left.time, left.writer) < (right.time, right.writer)
    }
}

/// An entry, or a change of one. Without a value, it only names the key, or says that the key is gone.
package struct Item: Sendable {
    package var key: CacheKey
    package var value: CacheValue?
    package var stamp = Stamp()
    /// By the clock of the node that has it or sends it.
    package var expiry = Instant.distantFuture

    package init(_ key: CacheKey, _ value: CacheValue? = nil) {
        self.key = key
        self.value = value
    }

    /// What it counts against the bounds.
    package var bytes: Int { key.bytes.count + (value?.count ?? 0) + Limits.cacheEntryBytes }

    var withoutValue: Item {
        var item = Item(key)
        item.stamp = stamp
        return item
    }

    /// The item as its receiver keeps it. Clocks of machines differ, so only the time that is left counts.
    func received(sentAt: Instant, now: Instant) -> Item {
        guard expiry != .distantFuture else { return self }
        var item = self
        item.expiry = now + (expiry - sentAt)
        return item
    }
}
