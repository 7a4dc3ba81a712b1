// Predicts the load for the time at which a node that is started now would serve.
//
// The load is averaged in steps, 1,440 to a season. A regression predicts its change from four inputs: the
// latest change (the trend), the distance from the recent mean, and the change at this time of earlier
// seasons (days) and of earlier runs of seven seasons (weeks). Each prediction is compared with what came.
// The forecast is trusted only while it clearly beats "nothing changes", which the reactive policy assumes,
// and "back to the recent mean", which is all that can be said of noise. Otherwise the usual peak stands in.

struct Forecast {
    private struct Prediction {
        let due: Int
        let inputs: Regression.Inputs
        let base, value: Double
    }

    private let step: Double
    private let period: Int
    private var history: [Double] = []
    private var steps = 0
    private var open = (work: 0.0, time: 0.0)
    private var regression = Regression()
    private var usualPeak: UsualPeak
    private var pending: [Prediction] = []
    /// Fading sums over the predictions that have become due.
    private var score = (
        count: 0.0, squared: 0.0, squaredOfNaive: SIMD2<Double>.zero, absolute: 0.0, load: 0.0
    )

    private static let weeks = 4

    init(season: Double) {
        period = max(1, min(1_440, Int(season)))
        step = season / Double(period)
        usualPeak = UsualPeak(period: period)
    }

    var value: Double? { pending.last?.value }

    /// The mean error as a share of the load; nil while there are too few predictions to tell.
    var error: Double? { score.count >= 20 && score.load > 1e-6 ? score.absolute / score.load : nil }

    var isTrusted: Bool { error ?? 1 < 0.2 && score.squared < 0.8 * score.squaredOfNaive.min() }

    /// The load for which nodes should be ready.
    var target: Double { (isTrusted ? value : usualPeak.value) ?? 0 }

    mutating func add(_ load: Double, lasting time: Double, lookingAhead lead: Double) {
        // Whole seasons of a pause are left out, which keeps the time of day.
        var left = time.truncatingRemainder(dividingBy: step * Double(period))
        while open.time + left >= step {
            let part = step - open.time
            close((open.work + load * part) / step, ahead: min(wholeNodes(lead / step) + 1, period))
            (open, left) = ((0, 0), left - part)
        }
        open = (open.work + load * left, open.time + left)
    }

    private mutating func close(_ load: Double, ahead: Int) {
        if history.count > (7 * Self.weeks + 1) * period { history.removeFirst(period - 1) }
        history.append(load)
        steps += 1
        while let first = pending.first, first.due <= steps { judge(pending.removeFirst(), by: load) }
        usualPeak.close(history, step: steps, ahead: ahead)
        let recent = history.suffix(4 * ahead)
        let inputs = Regression.Inputs(
            load - history[max(0, history.count - 1 - ahead)],
            recent.reduce(0, +) / Double(recent.count) - load,
            usualChange(within: ahead, every: period, times: 7),
            usualChange(within: ahead, every: 7 * period, times: Self.weeks))
        let value = max(0, load + regression.predict(inputs))
        pending.append(Prediction(due: steps + ahead, inputs: inputs, base: load, value: value))
    }

    private mutating func judge(_ prediction: Prediction, by load: Double) {
        let memory = Double(max(period, 60))
        let (miss, change, kept) = (load - prediction.value, load - prediction.base, 1 - 1 / memory)
        regression.learn(prediction.inputs, target: change, keeping: 1 - 1 / (7 * memory))
        score.count = score.count * kept + 1
        score.squared = score.squared * kept + miss * miss
        let naive = SIMD2(change, change - prediction.inputs[1])
        score.squaredOfNaive = score.squaredOfNaive * kept + naive * naive
        score.absolute = score.absolute * kept + abs(miss)
        score.load = score.load * kept + load
    }

    /// The median, so that one spike is not expected again on each following day.
    private func usualChange(within ahead: Int, every lag: Int, times: Int) -> Double {
        let starts = stride(from: history.count - 1 - lag, through: 0, by: -lag).prefix(times)
        let changes = starts.map { history[$0 + ahead] - history[$0] }.sorted()
        return changes.isEmpty ? 0 : (changes[changes.count / 2] + changes[(changes.count - 1) / 2]) / 2
    }
}
