// Callers that make their next call as soon as they have an answer would just miss their actor's next batch.
// They would then always wait for one batch, and batches would be a third smaller. So after a batch, a pool
// expects as many calls for a moment, unless most calls have come unexpected.

import TaskModel

extension Limits {
    /// Calls are expected for at most this share of the last batch's run time, and at most this long. Thirty
    /// requests over HTTP take about half of that on a slow machine.
    fileprivate static let expectationPercent: Int64 = 75
    fileprivate static let expectationMax = Interval.milliseconds(15)
}

struct ExpectedCalls {
    private var count = 0
    private(set) var until = Instant.origin
    /// Since the last batch.
    private var unexpected = 0
    private var isWorthWaiting = false

    /// The calls for which a free actor should wait.
    func awaited(now: Instant) -> Int { isWorthWaiting && now < until ? count : 0 }

    mutating func answered(callers: Int, ran: Interval, now: Instant) {
        let time = Interval(nanoseconds: ran.nanoseconds / 100 * Limits.expectationPercent)
        count = (now < until ? count : 0) + callers
        until = max(until, now + min(time, Limits.expectationMax))
        // A lone request waits for nothing.
        isWorthWaiting = count > 1 && 2 * unexpected < count
        unexpected = 0
    }

    mutating func arrived(now: Instant) {
        if now < until, count > 0 { count -= 1 } else { unexpected += 1 }
    }
}
