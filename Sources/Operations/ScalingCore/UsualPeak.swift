// Predicts how high the load reaches, for a load that is too noisy to predict its next value.
//
// A *peak* is an upper quantile of the load within a twelfth of a season (two hours of a day). The usual peak
// is the median of the peaks around this time of earlier seasons, so that one burst is not expected again.
// It is offered only while it is not much worse than the latest peak, which needs no pattern.

import TaskModel

struct UsualPeak {
    private let period, window: Int
    /// For each step, the peak of the window that ends with it.
    private var peaks: [Double] = []
    /// The usual and the latest peak, for the steps that have not come yet.
    private var pending: [(due: Int, guesses: SIMD2<Double>)] = []
    /// Their fading quantile losses.
    private var losses = SIMD2<Double>.zero

    init(period: Int) { (self.period, window) = (period, max(1, period / 12)) }

    var value: Double? { losses[0] < Limits.peakLossRatioMax * losses[1] ? pending.last?.guesses[0] : nil }

    /// - Parameter history: the load of each step, up to the one with the number `step`.
    mutating func close(_ history: [Double], step: Int, ahead: Int) {
        while let first = pending.first, first.due <= step {
            let misses = history[history.count - 1] - pending.removeFirst().guesses
            let loss = pointwiseMax(misses * Limits.peakQuantile, misses * (Limits.peakQuantile - 1))
            losses = losses * (1 - 1 / Double(max(period, 60))) + loss
        }
        let recent = history.suffix(window).sorted()
        let latest = recent[Int(Limits.peakQuantile * Double(recent.count))]
        if peaks.count > 9 * period { peaks.removeFirst(period) }
        peaks.append(latest)
        // Each window has the time at which a new node would serve in its middle, and lies in the past.
        let ends = stride(
            from: peaks.count - 1 + ahead + window / 2 - period, through: window - 1, by: -period)
        let earlier = ends.filter { $0 < peaks.count }.prefix(7).map { peaks[$0] }.sorted()
        if earlier.isEmpty { return }
        let usual = min(earlier[(earlier.count - 1) / 2], Limits.peakGrowthMax * latest)
        pending.append((step + ahead, SIMD2(usual, latest)))
    }
}

extension Limits {
    /// The share of the time in which the load is below its peak. A short batch is no peak.
    static let peakQuantile = 0.95
    /// The usual peak is at most so many times the latest one, so that a quiet day is not paid as a busy one.
    static let peakGrowthMax = 2.0
    /// How many times the loss of the latest peak the usual one may have. It need not be better: it only adds
    /// nodes, and the reactive rules still follow a load that is unusually high.
    static let peakLossRatioMax = 1.5
}
