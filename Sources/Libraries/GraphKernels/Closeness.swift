/// What closeness and harmonic centrality need to know about the shortest paths from one node.
package struct DistanceSum: Sendable, Equatable {
    /// How many other nodes it reaches.
    package var reached = 0
    package var total = 0.0
    /// The sum of the reciprocals of the distances that are not 0.
    package var harmonic = 0.0
    package var farthest = 0.0

    /// Distances are added in ascending order.
    fileprivate mutating func add(_ nodes: Int, at distance: Double) {
        reached += nodes
        total += Double(nodes) * distance
        if distance > 0 { harmonic += Double(nodes) / distance }
        farthest = distance
    }
}

/// The sums for each source. They do not depend on the other sources.
package func distanceSums(
    _ graph: Csr, from sources: Span<Int32>, watch: inout Watch
) throws(KernelError) -> [DistanceSum] {
    try graph.requireNodes(sources)
    guard graph.isWeighted else { return try hopSums(graph, from: sources, watch: &watch) }
    try graph.requireWeights(for: "closeness")
    var sums = [DistanceSum](repeating: DistanceSum(), count: sources.count)
    var paths = ShortestPaths(nodes: graph.nodeCount)
    for index in sources.indices {
        try paths.search(graph, from: sources.extracting(index..<index + 1), watch: &watch)
        for node in paths.order.dropFirst() { sums[index].add(1, at: paths.distances[Int(node)]) }
        try watch.finished()
    }
    return sums
}

/// Searches from 64 sources at once, with a bit for each. Searches that are at the same node in the same
/// step share its edges, and in a small world most of them are (Then and others, "The More the Merrier").
private func hopSums(
    _ graph: Csr, from sources: Span<Int32>, watch: inout Watch
) throws(KernelError) -> [DistanceSum] {
    var sums = [DistanceSum](repeating: DistanceSum(), count: sources.count)
    var seenBits = [UInt64](repeating: 0, count: graph.nodeCount)
    var arrivingBits = seenBits
    var touchedNodes = [Int32](repeating: 0, count: graph.nodeCount + UInt64.bitWidth)
    var frontier: [(node: Int32, searches: UInt64)] = []
    var seen = seenBits.mutableSpan
    var arriving = arrivingBits.mutableSpan
    var touched = touchedNodes.mutableSpan
    for first in stride(from: 0, to: sources.count, by: UInt64.bitWidth) {
        let width = min(UInt64.bitWidth, sources.count - first)
        seen.update(repeating: 0)
        for bit in 0..<width {
            seen[Int(sources[first + bit])] |= 1 << bit
            frontier.append((sources[first + bit], 1 << bit))
        }
        var distance = 0.0
        while !frontier.isEmpty {
            var count = 0
            for (node, searches) in frontier {
                let targets = graph.neighbours(Int(node))
                for index in targets.indices {
                    let target = targets[index]
                    let before = arriving[Int(target)]
                    arriving[Int(target)] = before | searches
                    touched[count] = target
                    count &+= before == 0 ? 1 : 0
                }
                try watch.worked(targets.count)
            }
            frontier.removeAll(keepingCapacity: true)
            var found = InlineArray<64, Int>(repeating: 0)
            for index in 0..<count {
                let node = Int(touched[index])
                var new = arriving[node] & ~seen[node]
                arriving[node] = 0
                guard new != 0 else { continue }
                seen[node] |= new
                frontier.append((touched[index], new))
                repeat {
                    found[new.trailingZeroBitCount] &+= 1
                    new &= new &- 1
                } while new != 0
            }
            distance += 1
            for bit in 0..<width where found[bit] > 0 { sums[first + bit].add(found[bit], at: distance) }
        }
        try watch.finished(width)
    }
    return sums
}
