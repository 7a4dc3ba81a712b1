/// Counts values in buckets with fixed bounds, as Prometheus does, so that histograms can be added.
package struct Histogram: Hashable, Sendable {
    /// From 10 µs to 14 hours.
    package static let secondsBounds = bounds(fromPower: -5, through: 4)
    /// From 0.001 to 50 billion.
    package static let amountBounds = bounds(fromPower: -3, through: 10)

    /// The largest value of each bucket, ascending. One more bucket has the values beyond them.
    package let bounds: [Double]
    package private(set) var counts: [UInt64]
    package private(set) var sum = 0.0
    /// The extremes; they are infinite while there is no value.
    package private(set) var min = Double.infinity
    package private(set) var max = -Double.infinity
    /// The same values, more exactly.
    package var sketch = QuantileSketch()

    package init(bounds: [Double]) {
        self.bounds = bounds
        counts = Array(repeating: 0, count: bounds.count + 1)
    }

    /// A histogram that another process has counted. Nil if the parts do not fit together.
    package init?(bounds: [Double], counts: [UInt64], sum: Double, min: Double, max: Double) {
        guard counts.count == bounds.count + 1, bounds.allSatisfy(\.isFinite), sum.isFinite, min <= max,
            zip(bounds, bounds.dropFirst()).allSatisfy({ $0 < $1 })
        else { return nil }
        (self.bounds, self.counts, self.sum, self.min, self.max) = (bounds, counts, sum, min, max)
    }

    package var count: UInt64 { counts.reduce(0, &+) }
    package var mean: Double? { count == 0 ? nil : sum / Double(count) }

    /// A value that is not finite is ignored, because it would spoil the sum for ever.
    package mutating func record(_ value: Double) {
        guard value.isFinite else { return }
        counts[bounds.firstIndex { value <= $0 } ?? bounds.count] &+= 1
        sum += value
        sketch.record(value)
        (min, max) = (Swift.min(min, value), Swift.max(max, value))
    }

    /// Returns false, and changes nothing, if the bounds differ.
    @discardableResult package mutating func add(_ other: Histogram) -> Bool {
        guard bounds == other.bounds else { return false }
        for bucket in counts.indices { counts[bucket] &+= other.counts[bucket] }
        sum += other.sum
        sketch.add(other.sketch)
        (min, max) = (Swift.min(min, other.min), Swift.max(max, other.max))
        return true
    }

    /// The values that were added since an earlier state. The extremes stay those of all values.
    func since(_ earlier: Histogram) -> Histogram {
        guard bounds == earlier.bounds, zip(counts, earlier.counts).allSatisfy({ $0 >= $1 }) else {
            return self
        }
        var added = self
        for bucket in counts.indices { added.counts[bucket] -= earlier.counts[bucket] }
        added.sum -= earlier.sum
        added.sketch = sketch.since(earlier.sketch)
        return added
    }

    /// Nil if there is no value. If the sketch lacks some, those of a bucket are taken as evenly spread.
    /// - Parameter share: from 0 to 1.
    package func quantile(_ share: Double) -> Double? {
        if sketch.count == count { return sketch.quantile(share).map { Swift.min(max, Swift.max(min, $0)) } }
        var rank = share * Double(count)
        for (bucket, count) in counts.enumerated() where count > 0 {
            if rank <= Double(count) {
                let low = bucket == 0 ? min : Swift.max(min, bounds[bucket - 1])
                let high = bucket == bounds.count ? max : Swift.min(max, bounds[bucket])
                return low + (high - low) * rank / Double(count)
            }
            rank -= Double(count)
        }
        return nil
    }

    /// 1, 2 and 5 times each power of ten. They are parsed, because products would print as 0.30000000004.
    private static func bounds(fromPower first: Int, through last: Int) -> [Double] {
        (first...last).flatMap { power in [1, 2, 5].compactMap { Double("\($0)e\(power)") } }
    }
}
