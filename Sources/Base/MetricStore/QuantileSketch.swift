/// Counts values by their first six binary digits, so that a quantile is within 2 % of the true one. The
/// buckets of a histogram are too wide for that, and a scrape could not carry narrower ones.
package struct QuantileSketch: Hashable, Sendable {
    private struct Bin: Hashable {
        let key: Int64
        var count: UInt64
    }

    /// Enough for values that fill nine powers of ten. Beyond it, neighbours are merged.
    package static let binsMax = 1_024
    /// Of the 52 bits of a fraction.
    private static let droppedBits: UInt64 = 47

    /// Ascending. Only those that have a value exist.
    private var bins: [Bin] = []
    /// How often neighbours were merged.
    private var merges: Int64 = 0

    package init() {}

    /// The rounded values, ascending, and how often each has occurred.
    package var values: [Double] { bins.map(value) }
    package var counts: [UInt64] { bins.map(\.count) }
    var count: UInt64 { bins.reduce(0) { $0 &+ $1.count } }

    /// - Parameter value: a finite number.
    package mutating func record(_ value: Double, times: UInt64 = 1) {
        // The bits of positive numbers are ordered as the numbers are. Rounding keeps small integers exact.
        let rounded = Int64((value.magnitude.bitPattern + 1 << (Self.droppedBits - 1)) >> Self.droppedBits)
        add(times, at: (value < 0 ? -rounded : rounded) >> merges)
        while bins.count > Self.binsMax { mergeNeighbours() }
    }

    mutating func add(_ other: QuantileSketch) {
        for bin in other.bins { record(other.value(of: bin), times: bin.count) }
    }

    /// The values that were added since an earlier state; none if it is not one.
    func since(_ earlier: QuantileSketch) -> QuantileSketch {
        guard earlier.merges <= merges, earlier != self else { return QuantileSketch() }
        var (added, index) = (self, 0)
        for bin in earlier.bins {
            let key = bin.key >> (merges - earlier.merges)
            while index < bins.count, bins[index].key != key { index += 1 }
            guard index < bins.count, added.bins[index].count >= bin.count else { return QuantileSketch() }
            added.bins[index].count -= bin.count
        }
        added.bins.removeAll { $0.count == 0 }
        return added
    }

    /// The least value that this share of the values does not exceed.
    func quantile(_ share: Double) -> Double? {
        var rank = share * Double(count)
        for bin in bins {
            rank -= Double(bin.count)
            if rank <= 0 { return value(of: bin) }
        }
        return bins.last.map(value)
    }

    private func value(of bin: Bin) -> Double {
        let middle = bin.key << merges + (1 << merges) / 2
        let bits = min(middle.magnitude << Self.droppedBits, Double.greatestFiniteMagnitude.bitPattern)
        return middle < 0 ? -Double(bitPattern: bits) : Double(bitPattern: bits)
    }

    private mutating func add(_ count: UInt64, at key: Int64) {
        var (low, high) = (0, bins.count)
        while low < high {
            let middle = (low + high) / 2
            if bins[middle].key < key { low = middle + 1 } else { high = middle }
        }
        if low == bins.count || bins[low].key != key { bins.insert(Bin(key: key, count: 0), at: low) }
        bins[low].count &+= count
    }

    private mutating func mergeNeighbours() {
        let narrow = bins
        (bins, merges) = ([], merges + 1)
        for bin in narrow { add(bin.count, at: bin.key >> 1) }
    }
}
