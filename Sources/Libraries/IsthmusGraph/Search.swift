import GraphKernels

/// The nodes and edges that the searches of one chunk visit at least: some 50 ms, against 1 ms for a task.
private let stepsPerChunk = 1 << 23
/// Enough for a thousand slots. Each chunk of betweenness sends a number for each node to the client.
private let chunksMax = 1 << 12
/// A task first copies the arrays of the graph, which costs about as much as one search.
private let sourcesPerChunkMin = 8
/// Without weights, the kernel of closeness searches from this many sources at once.
private let sourcesPerSearch = 64

/// Searches from many sources: the work that is divided among tasks.
struct Search: Codable, Sendable {
    enum Measure: String, Codable {
        case betweenness, betweennessWithEndpoints, closeness, harmonic
    }

    let measure: Measure
    var sources: [Int32]
    let isWeighted: Bool
    let isReversed: Bool

    private var isBetweenness: Bool { measure == .betweenness || measure == .betweennessWithEndpoints }

    /// They depend on the input alone, so sums have the same bits here and on any cluster.
    func chunks(of rows: Rows) -> [Search] {
        let unit = isBetweenness || isWeighted ? sourcesPerChunkMin : sourcesPerSearch
        let steps = sourcesPerChunkMin * (rows.nodeCount + rows.forward.targets.count + 1)
        let size = unit * max(stepsPerChunk / steps, sources.count / (unit * chunksMax) + 1)
        return stride(from: 0, to: sources.count, by: size).map { first in
            let part = Array(sources[first..<min(first + size, sources.count)])
            return Search(measure: measure, sources: part, isWeighted: isWeighted, isReversed: isReversed)
        }
    }

    /// Betweenness gives a sum for each node, and closeness a value for each source.
    func run(on whole: Rows) throws -> [Double] {
        let rows = (isReversed ? whole.reversed : whole).with(weights: isWeighted)
        return try runKernel { watch throws(KernelError) in
            if isBetweenness {
                return try betweenness(
                    rows.forward.view, incoming: rows.backward.view, directed: rows.isDirected,
                    from: sources.span, endpoints: measure == .betweennessWithEndpoints, watch: &watch)
            }
            let sums = try distanceSums(rows.forward.view, from: sources.span, watch: &watch)
            if measure == .harmonic { return sums.map(\.harmonic) }
            return sums.map { sum in
                let reached = Double(sum.reached)
                return sum.total > 0 ? reached / sum.total * (reached / Double(rows.nodeCount - 1)) : 0
            }
        }
    }

    /// Combines the results of the chunks, which must come in their order.
    func add(_ part: [Double], to whole: inout [Double]) {
        guard isBetweenness, !whole.isEmpty else { return whole += part }
        for node in whole.indices { whole[node] += part[node] }
    }
}
