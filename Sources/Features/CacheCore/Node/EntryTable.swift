// The entries of one replica, in the order of their last use. All operations on one key take constant time.

import TaskModel

struct EntryTable {
    private struct Row {
        var item: Item
        var usedAt: Instant
        var older = none
        var newer = none
    }

    private static let none = -1

    /// Without gaps, so that the memory of removed entries is reused.
    private var rows: [Row] = []
    private var places: [CacheKey: Int] = [:]
    private var oldestPlace = none
    private var newestPlace = none
    private(set) var bytes = 0
    /// No entry expires before this.
    private(set) var earliestExpiry = Instant.distantFuture

    var count: Int { rows.count }

    subscript(key: CacheKey) -> Item? { places[key].map { rows[$0].item } }

    /// The entry that was used longest ago, and when.
    var oldest: (item: Item, usedAt: Instant)? {
        rows.isEmpty ? nil : (rows[oldestPlace].item, rows[oldestPlace].usedAt)
    }

    var oldestUse: Instant? { rows.isEmpty ? nil : rows[oldestPlace].usedAt }

    /// The size of the larger of the least and the most recently used entry.
    var largerEndBytes: Int {
        rows.isEmpty ? 0 : max(rows[oldestPlace].item.bytes, rows[newestPlace].item.bytes)
    }

    /// In no particular order.
    var items: some Sequence<Item> { rows.lazy.map(\.item) }

    /// The least recently used entries, until they have so many bytes.
    func oldest(bytes wanted: Int) -> [Item] {
        var (found, bytes, place) = ([Item](), 0, oldestPlace)
        while bytes < wanted, place != Self.none {
            found.append(rows[place].item)
            bytes += rows[place].item.bytes
            place = rows[place].newer
        }
        return found
    }

    /// Reads an entry, which makes it the most recently used.
    @discardableResult mutating func use(_ key: CacheKey, now: Instant) -> Item? {
        guard let place = places[key] else { return nil }
        unlink(place)
        append(place, now)
        return rows[place].item
    }

    /// Stores the item, or removes its key if it has no value.
    /// - Returns: the entry that was there.
    @discardableResult mutating func set(_ item: Item, now: Instant) -> Item? {
        guard item.value != nil else { return remove(item.key) }
        bytes += item.bytes
        earliestExpiry = min(earliestExpiry, item.expiry)
        guard let place = places[item.key] else {
            places[item.key] = rows.count
            rows.append(Row(item: item, usedAt: now))
            append(rows.count - 1, now)
            return nil
        }
        let old = rows[place].item
        bytes -= old.bytes
        rows[place].item = item
        unlink(place)
        append(place, now)
        return old
    }

    /// The entries whose time is up. The caller has to remove them.
    mutating func expired(now: Instant) -> [Item] {
        guard earliestExpiry <= now else { return [] }
        earliestExpiry = items.reduce(.distantFuture) { $1.expiry > now ? min($0, $1.expiry) : $0 }
        return items.filter { $0.expiry <= now }
    }

    private mutating func remove(_ key: CacheKey) -> Item? {
        guard let place = places.removeValue(forKey: key) else { return nil }
        unlink(place)
        rows.swapAt(place, rows.count - 1)
        let old = rows.removeLast().item
        bytes -= old.bytes
        if place < rows.count {
            places[rows[place].item.key] = place
            link(rows[place].older, to: place)
            link(place, to: rows[place].newer)
        }
        return old
    }

    private mutating func unlink(_ place: Int) { link(rows[place].older, to: rows[place].newer) }

    private mutating func append(_ place: Int, _ now: Instant) {
        rows[place].usedAt = now
        link(newestPlace, to: place)
        link(place, to: Self.none)
    }

    private mutating func link(_ older: Int, to newer: Int) {
        if older == Self.none { oldestPlace = newer } else { rows[older].newer = newer }
        if newer == Self.none { newestPlace = older } else { rows[newer].older = older }
    }
}
