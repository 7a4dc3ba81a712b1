/// The settings of PageRank. A vector has a number for each node and is scaled to the sum 1, or is empty.
package struct RankSettings {
    package var damping: Double
    /// The iteration ends when a round changes the ranks by less than this in all.
    package var tolerance: Double
    package var rounds: Int
    /// Where the walk restarts; uniform if empty.
    package var personalization: [Double] = []
    /// Where it goes from a node without edges; like `personalization` if empty.
    package var dangling: [Double] = []
    /// Where it begins; uniform if empty.
    package var start: [Double] = []
    /// Whether it may jump ahead. It then needs fewer rounds, but they are not those of plain iteration.
    package var extrapolates = false

    package init(damping: Double, tolerance: Double, rounds: Int) {
        self.damping = damping
        self.tolerance = tolerance
        self.rounds = rounds
    }
}

/// Power iteration, in which each node pulls from its sources. `change` is that of the last round.
package func pageRank(
    _ graph: Csr, incoming: Csr, settings: RankSettings, watch: inout Watch
) throws(KernelError) -> (ranks: [Double], rounds: Int, change: Double) {
    let (nodes, damping) = (graph.nodeCount, settings.damping)
    guard damping >= 0, damping <= 1 else {
        throw .refused("the damping must be from 0 to 1, not \(damping)")
    }
    guard settings.tolerance >= 0, settings.rounds >= 0 else {
        throw .refused("the tolerance and the number of rounds must be 0 or more")
    }
    guard nodes > 0 else { return ([], 0, 0) }
    try graph.requireWeights(for: "PageRank")
    let uniform = [Double](repeating: 1 / Double(nodes), count: nodes)
    let restart = try distribution(settings.personalization, "personalization", otherwise: uniform)
    let escape = try distribution(settings.dangling, "dangling", otherwise: restart)
    var ranks = try distribution(settings.start, "start", otherwise: uniform)
    let factors = rowSums(graph, loopsTwice: false).map { $0 == 0 ? -1 : 1 / $0 }
    guard factors.allSatisfy({ $0.isFinite && $0 != 0 }) else {
        throw .refused("the weights of a node are too large or too small to be added: scale them")
    }
    var shares = uniform
    var (rounds, change) = (0, Double.infinity)
    var extrapolation = Extrapolation(damping: damping)
    while rounds < settings.rounds && !(change < settings.tolerance) {
        if settings.extrapolates { extrapolation.consider(&ranks, change: change) }
        let stuck = share(ranks.span, factors: factors.span, into: &shares)
        let (sent, restart, escape) = (shares.span, restart.span, escape.span)
        var rank = ranks.mutableSpan
        change = 0
        for node in rank.indices {
            let received = incoming.pull(sent, to: node)
            let new = damping * (received + stuck * escape[node]) + (1 - damping) * restart[node]
            change += abs(new - rank[node])
            rank[node] = new
        }
        rounds += 1
        try watch.finished()
    }
    return (ranks, rounds, change)
}

/// Power extrapolation (Haveliwala and others, 2003). Small components and closed pairs of nodes leave an
/// error with the eigenvalues ±damping, which outlasts all others. Two vectors that are two rounds apart
/// tell how large it is.
private struct Extrapolation {
    let damping: Double
    private var recent: [[Double]] = []
    private var lastChange = Double.infinity
    private var pause = 0

    init(damping: Double) { self.damping = damping }

    /// Call it between rounds. It replaces the ranks only if that at least halves their change.
    mutating func consider(_ ranks: inout [Double], change: Double) {
        let isSlow = damping < 1 && change > 0.9 * damping * lastChange
        lastChange = change
        pause -= 1
        guard isSlow, pause < 0 else { return recent.removeAll() }
        recent.append(ranks)
        guard recent.count == 4 else { return }
        let (first, second, third, decay) = (recent[0], recent[1], recent[2], damping * damping)
        recent.removeAll()
        var remaining = 0.0
        for node in ranks.indices {
            remaining += abs(ranks[node] - third[node] - decay * (second[node] - first[node]))
        }
        guard remaining / (1 - decay) < change / 2 else {
            // Where it does not help, the copies should cost little.
            pause = 4
            return
        }
        for node in ranks.indices { ranks[node] = max(ranks[node] - decay * second[node], 0) }
        let sum = ranks.reduce(0, +)
        for node in ranks.indices { ranks[node] /= sum }
    }
}

/// Writes what each node sends along an edge of the weight 1. Returns the rank of the nodes without edges,
/// whose factor is negative.
private func share(_ ranks: Span<Double>, factors: Span<Double>, into shares: inout [Double]) -> Double {
    var sent = shares.mutableSpan
    var stuck = 0.0
    for node in sent.indices {
        // Without a branch, since nodes without edges are frequent and follow no pattern.
        let share = ranks[node] * factors[node]
        sent[node] = share > 0 ? share : 0
        stuck -= share < 0 ? share : 0
    }
    return stuck
}

extension Csr {
    /// The weighted sum over a row. With four sums in a fixed order, additions need not wait.
    @inline(__always)
    fileprivate func pull(_ values: Span<Double>, to node: Int) -> Double {
        let sources = neighbours(node)
        var (a, b, c, d, index) = (0.0, 0.0, 0.0, 0.0, 0)
        if isWeighted {
            let weights = weights.extracting(row(node))
            for index in sources.indices { a += values[Int(sources[index])] * weights[index] }
            return a
        }
        while index &+ 3 < sources.count {
            let four = sources.extracting(index..<index &+ 4)
            a += values[Int(four[0])]
            b += values[Int(four[1])]
            c += values[Int(four[2])]
            d += values[Int(four[3])]
            index &+= 4
        }
        for index in index..<sources.count { a += values[Int(sources[index])] }
        return (a + b) + (c + d)
    }
}

private func distribution(
    _ values: [Double], _ name: String, otherwise: [Double]
) throws(KernelError) -> [Double] {
    guard !values.isEmpty else { return otherwise }
    precondition(values.count == otherwise.count)
    let sum = values.reduce(0, +)
    guard sum > 0, sum.isFinite, values.allSatisfy({ $0 >= 0 }) else {
        throw .refused("the values of `\(name)` must be finite and not negative, and one must be above 0")
    }
    return values.map { $0 / sum }
}
