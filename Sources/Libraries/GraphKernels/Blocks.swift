// Steps for graphs whose edges do not fit into memory: a block of edges changes a vector over the nodes.
// Each step checks its block first, so a refused one changes nothing.

/// Counts each of `ends` for its node.
package func addDegrees(_ ends: Span<Int32>, to counts: inout MutableSpan<Int64>) throws(KernelError) {
    try validate(EdgeList(sources: ends, targets: ends, weights: Span()), nodes: counts.count)
    for index in ends.indices { counts[Int(ends[index])] += 1 }
}

/// Adds the weight of each edge to its source.
package func addStrengths(_ edges: EdgeList, to sums: inout MutableSpan<Double>) throws(KernelError) {
    try validate(edges, nodes: sums.count)
    for index in edges.weights.indices { sums[Int(edges.sources[index])] += edges.weights[index] }
}

/// Joins the ends of each edge in a union-find forest.
package func join(_ edges: EdgeList, in forest: inout MutableSpan<Int32>) throws(KernelError) {
    try validate(edges, nodes: forest.count)
    for index in edges.sources.indices { unite(edges.sources[index], edges.targets[index], in: &forest) }
}

/// Adds to each node what its edges carry in a round of PageRank.
package func spreadRanks(
    _ edges: EdgeList, directed: Bool, shares: Span<Double>, to received: inout MutableSpan<Double>
) throws(KernelError) {
    try validate(edges, nodes: received.count)
    for index in edges.weights.indices where edges.weights[index] < 0 {
        throw .edge(
            source: Int(edges.sources[index]), target: Int(edges.targets[index]),
            problem:
                "has the weight \(edges.weights[index]), but PageRank needs weights that are not negative")
    }
    for index in edges.sources.indices {
        let (source, target) = (Int(edges.sources[index]), Int(edges.targets[index]))
        let weight = edges.weights.isEmpty ? 1 : edges.weights[index]
        received[target] += shares[source] * weight
        if !directed && source != target { received[source] += shares[target] * weight }
    }
}
