/// A point in monotonic time, in nanoseconds since an origin that the process (or the simulator) chose. It
/// is not a wall-clock time and is never sent to another machine, because their clocks have different
/// origins.
package struct Instant: Hashable, Comparable, Sendable, BitwiseCopyable {
    package let nanoseconds: Int64

    package init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    package static let origin = Instant(nanoseconds: 0)
    /// Later than any instant that a clock can return. It means "never".
    package static let distantFuture = Instant(nanoseconds: .max)

    package static func < (left: Instant, right: Instant) -> Bool {
        left.nanoseconds < right.nanoseconds
    }

    /// Saturates, so that adding to "never" gives "never".
    package static func + (left: Instant, right: Interval) -> Instant {
        let (sum, overflow) = left.nanoseconds.addingReportingOverflow(right.nanoseconds)
        return overflow ? .distantFuture : Instant(nanoseconds: sum)
    }

    package static func - (left: Instant, right: Instant) -> Interval {
        Interval(nanoseconds: left.nanoseconds &- right.nanoseconds)
    }
}

/// A duration in nanoseconds.
package struct Interval: Hashable, Comparable, Sendable, BitwiseCopyable {
    package let nanoseconds: Int64

    package init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    package static let zero = Interval(nanoseconds: 0)

    package static func microseconds(_ count: Int64) -> Interval {
        Interval(nanoseconds: saturated(count, 1_000))
    }
    package static func milliseconds(_ count: Int64) -> Interval {
        Interval(nanoseconds: saturated(count, 1_000_000))
    }
    package static func seconds(_ count: Int64) -> Interval {
        Interval(nanoseconds: saturated(count, 1_000_000_000))
    }

    package static func saturated(_ count: Int64, _ unit: Int64) -> Int64 {
        let (product, overflow) = count.multipliedReportingOverflow(by: unit)
        return overflow ? (count < 0 ? .min : .max) : product
    }

    /// Whole microseconds, as timings are sent. Saturates at the maximum of `UInt32`, which is 71 minutes.
    package var wireMicroseconds: UInt32 { UInt32(clamping: nanoseconds / 1_000) }

    package static func < (left: Interval, right: Interval) -> Bool {
        left.nanoseconds < right.nanoseconds
    }
    package static func + (left: Interval, right: Interval) -> Interval {
        let (sum, overflow) = left.nanoseconds.addingReportingOverflow(right.nanoseconds)
        return Interval(nanoseconds: overflow ? .max : sum)
    }
    package static func * (left: Interval, right: Int64) -> Interval {
        Interval(nanoseconds: saturated(left.nanoseconds, right))
    }
}
