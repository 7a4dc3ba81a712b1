import GraphKernels

extension Graph {
    /// PageRank, with the sum 1. Weights must not be negative.
    ///
    /// - Parameters:
    ///   - damping: the probability that the walk follows an edge instead of restarting.
    ///   - personalization: how likely the walk restarts at each node; nil: anywhere. It also restarts at a
    ///     node that no edge leaves.
    ///   - weighted: whether weights count, if the graph has some.
    ///   - tolerance: it ends when an iteration changes the ranks by less than this in all. With 0, it makes
    ///     exactly `iterations`.
    ///   - iterations: the most that it makes.
    /// - Returns: the rank of each node.
    /// - Throws: `GraphError`, also if it has not reached the tolerance.
    public func pageRank(
        damping: Double = 0.85, personalization: [ID: Double]? = nil, weighted: Bool = true,
        tolerance: Double = 1e-9, iterations: Int = 1000
    ) throws -> NodeValues<ID, Double> {
        var settings = RankSettings(damping: damping, tolerance: tolerance, rounds: iterations)
        settings.extrapolates = tolerance > 0
        if let personalization {
            settings.personalization = Array(repeating: 0, count: nodeCount)
            for (node, share) in zip(try ids.numbers(of: personalization.keys), personalization.values) {
                settings.personalization[Int(node)] = share
            }
        }
        let rows = rows.with(weights: weighted)
        let result = try ids.run { watch throws(KernelError) in
            try GraphKernels.pageRank(
                rows.forward.view, incoming: rows.backward.view, settings: settings, watch: &watch)
        }
        guard tolerance == 0 || result.change < tolerance else {
            throw GraphError(
                "after \(result.rounds) iterations, PageRank still changes by \(result.change): allow more "
                    + "`iterations` or a larger `tolerance`, or lower `damping`")
        }
        return NodeValues(ids, result.ranks)
    }

    /// The share of the shortest paths between other nodes that pass through each node, as in networkx.
    ///
    /// - Parameters:
    ///   - samples: estimates it from this many sources; nil: it is exact.
    ///   - seed: chooses the sources.
    ///   - weighted: weights are lengths, and must be above 0.
    ///   - normalized: false for the number of paths instead of their share.
    ///   - endpoints: a path also counts for its two ends.
    /// - Returns: the betweenness of each node.
    /// - Throws: `GraphError` or `CancellationError`.
    public func betweenness(
        samples: Int? = nil, seed: Int = 0, weighted: Bool = false, normalized: Bool = true,
        endpoints: Bool = false
    ) throws -> NodeValues<ID, Double> {
        let search = try betweennessSearch(
            samples: samples, seed: seed, weighted: weighted, endpoints: endpoints)
        var sums: [Double] = []
        for chunk in search.chunks(of: rows) { search.add(try chunk.run(on: rows), to: &sums) }
        return scaled(sums, of: search, normalized: normalized)
    }

    /// For each node, 1 by the mean distance from the nodes that reach it, times their share of all nodes.
    ///
    /// - Parameters:
    ///   - nodes: only these get a value; nil: all.
    ///   - weighted: weights are lengths, and must not be negative.
    ///   - harmonic: the sum of the reciprocals of the distances instead.
    ///   - outgoing: uses the paths that begin at a node.
    /// - Returns: the closeness of each of `nodes`.
    /// - Throws: `GraphError` or `CancellationError`.
    public func closeness(
        of nodes: [ID]? = nil, weighted: Bool = false, harmonic: Bool = false, outgoing: Bool = false
    ) throws -> NodeValues<ID, Double> {
        let search = try closenessSearch(
            of: nodes, weighted: weighted, harmonic: harmonic, outgoing: outgoing)
        return NodeValues(ids.keeping(search.sources), try search.run(on: rows))
    }

    func betweennessSearch(samples: Int?, seed: Int, weighted: Bool, endpoints: Bool) throws -> Search {
        if weighted { try requireWeights(for: "betweenness", zero: false) }
        var sources = Array(0..<Int32(nodeCount))
        if let samples, samples < nodeCount {
            guard samples > 0 else { throw GraphError("samples must be at least 1, not \(samples)") }
            var chance = Chance(seed: seed)
            for place in 0..<samples {
                sources.swapAt(place, place + Int(chance.next() % UInt64(nodeCount - place)))
            }
            sources = sources.prefix(samples).sorted()
        }
        let measure: Search.Measure = endpoints ? .betweennessWithEndpoints : .betweenness
        return Search(
            measure: measure, sources: sources, isWeighted: weighted && isWeighted, isReversed: false)
    }

    func closenessSearch(of nodes: [ID]?, weighted: Bool, harmonic: Bool, outgoing: Bool) throws -> Search {
        if weighted { try requireWeights(for: "closeness") }
        let sources = try nodes.map { Set(try ids.numbers(of: $0)).sorted() } ?? Array(0..<Int32(nodeCount))
        return Search(
            measure: harmonic ? .harmonic : .closeness, sources: sources, isWeighted: weighted && isWeighted,
            isReversed: !outgoing)
    }

    func scaled(_ sums: [Double], of search: Search, normalized: Bool) -> NodeValues<ID, Double> {
        // Without the endpoints, no node is a source or target of the paths that count for it.
        let own = search.measure == .betweenness ? 1 : 0
        let (ends, used) = (Double(nodeCount - own), search.sources.count)
        guard ends >= 2 else { return NodeValues(ids, sums) }
        let factor = normalized ? 1 / (ends - 1) : ends / (isDirected ? 1 : 2)
        var values = sums.map { $0 * factor / Double(used) }
        for source in search.sources {
            values[Int(source)] = sums[Int(source)] * factor / Double(max(used - own, 1))
        }
        return NodeValues(ids, values)
    }
}
