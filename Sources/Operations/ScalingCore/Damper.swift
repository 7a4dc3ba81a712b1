// Keeps the size of a pool from following each move of its plan.
//
// Growth must last for a moment, unless it is a burst. A pool shrinks only to the peak of its cooldown, plus
// a margin (hysteresis). If it has to grow again soon after it has shrunk, the cooldown doubles, so repeated
// spikes find their nodes still there. Each shrinking that turns out right halves it again.

import TaskModel

struct Damper {
    /// Falling sizes, with the times at which they were last planned.
    private var peaks: [(size: Int, at: Double)] = []
    private var risingSince: Double?
    private var shrunkAt: Double?
    private(set) var factor = 1.0
    private(set) var size = 0
    /// Whether the last growth has at least doubled the size.
    private(set) var isBurst = false

    /// Nodes that were found get a cooldown too.
    mutating func hold(_ found: Int, now: Double) {
        size = max(size, found)
        note(found, now: now)
    }

    private mutating func note(_ planned: Int, now: Double) {
        while let last = peaks.last, last.size <= planned { peaks.removeLast() }
        peaks.append((planned, now))
    }

    mutating func follow(_ plan: PoolPlan, _ pool: PoolSettings, startTime: Double, now: Double) {
        let (planned, cooldown) = (plan.granted, pool.cooldown)
        let tenth = planned > pool.size.lowerBound ? (planned + 5) / 10 : 0
        note(planned + max(tenth, plan.isTight ? 1 : 0), now: now)
        while now - peaks[0].at > cooldown * factor { peaks.removeFirst() }
        if let then = shrunkAt, now - then > 2 * cooldown * factor {
            (factor, shrunkAt) = (max(1, factor / 2), factor > 2 ? now : nil)
        }
        guard planned > size else {
            risingSince = nil
            let kept = peaks[0].size
            if kept < size { (size, shrunkAt) = (kept, shrunkAt ?? now) }
            return
        }
        let since = risingSince ?? now
        risingSince = since
        guard planned >= 2 * size || now - since >= startTime / 20 else { return }
        if shrunkAt.take() != nil { factor = min(2 * factor, Limits.cooldownFactorMax) }
        (isBurst, size) = (planned >= 2 * max(size, 1), planned)
    }
}
