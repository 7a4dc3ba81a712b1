import TaskModel

/// Decides how many items a stream may send ahead of its reader.
struct Prefetch {
    /// The items that may be on their way or unread, including the one that the reader asks for.
    private(set) var window: Int
    let isFixed: Bool
    /// The work that has to be at hand for the reader not to wait for the link.
    private var lead = Interval.zero
    /// It grows by this factor at most, so that one quick message does not take many from other consumers.
    var growth = 2
    private var taken = 0
    private var granted: Int
    /// Moving averages for one item: the time until the reader asks for the next one, and its size.
    private var nanoseconds: Int?
    private var bytes: Int?

    /// - Parameter fixed: nil for a window that starts at 1 and adapts.
    init(fixed: Int? = nil) {
        window = fixed ?? 1
        granted = window
        isFixed = fixed != nil
    }

    /// A new stream begins, with the credit `window`.
    mutating func restart() { (taken, granted) = (0, window) }

    mutating func took(_ count: Int = 1, bytes size: Int? = nil) {
        taken += count
        if let size { bytes = Self.average(bytes, size) }
    }

    mutating func worked(for time: Interval) {
        nanoseconds = Self.average(nanoseconds, Int(time.nanoseconds))
    }

    /// Keeps the work of so many round trips. Each step of the growth costs one.
    mutating func follow(roundTrip: Interval, times: Int64) {
        lead = Interval(nanoseconds: roundTrip.nanoseconds * times)
        growth = roundTrip > Limits.prefetchedWork ? 4 : 2
    }

    /// The reader asks for an item. Returns the new limit of the stream once half of the window is used.
    mutating func limit() -> Int? {
        guard granted - taken <= window / 2 else { return nil }
        if !isFixed {
            let each = max(1, nanoseconds ?? 0)
            let byLink = 1 + Int(min(lead, Limits.prefetchedWorkMax).nanoseconds) / each
            let byTime = max(Int(Limits.prefetchedWork.nanoseconds) / each, byLink)
            let bySize = Limits.prefetchBytesMax / max(1, bytes ?? 0)
            window = max(1, min(byTime, bySize, window * growth, Limits.prefetchMax))
        }
        guard taken + window > granted else { return nil }
        granted = taken + window
        return granted
    }

    private static func average(_ before: Int?, _ sample: Int) -> Int {
        before.map { $0 + (sample - $0) / 8 } ?? sample
    }
}
