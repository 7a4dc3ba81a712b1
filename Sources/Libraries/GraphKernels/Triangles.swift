// Nodes are ranked by degree, and each edge is kept only at its end of lower rank. No node then has more than
// about the square root of all edges, and each triangle is found once, from its lowest node.

/// How a triangle of a directed graph counts for a node. Undirected graphs use `once`.
package enum TriangleRule: Int, Sendable {
    case once
    /// Once for each choice of an edge on each of its sides, as Fagiolo and networkx define it.
    case allSides
    /// Once for each edge between the other two nodes, as Graphalytics defines it.
    case oppositeSide
}

/// For each node, the triangles that it is in. The counts of the parts `0..<parts` add up to the whole.
package func triangles(
    _ graph: Csr, incoming: Csr, directed: Bool, rule: TriangleRule, part: Int = 0, parts: Int = 1,
    watch: inout Watch
) throws(KernelError) -> [Int64] {
    precondition(directed || rule == .once)
    let degrees = (0..<graph.nodeCount).map { node in
        Int32(clamping: graph.degree(node) + (directed ? incoming.degree(node) : 0))
    }
    let ranking = DegreeOrder(degrees)
    let (upward, edges) = orient(graph, incoming, directed: directed, by: ranking)
    // Neighbouring ranks cost about the same, so taking them in turns balances the parts.
    let lowest = stride(from: part, to: graph.nodeCount, by: parts)
    let counts =
        rule == .once
        ? try countOnce(upward.view, from: lowest, watch: &watch)
        : try countEdges(upward.view, edges: edges.span, rule: rule, from: lowest, watch: &watch)
    return ranking.places.map { counts[Int($0)] }
}

/// For each node, its count if all of its neighbours were joined in both directions.
package func possibleTriangles(_ graph: Csr, incoming: Csr, directed: Bool, rule: TriangleRule) -> [Int64] {
    var counts = [Int64](repeating: 0, count: graph.nodeCount)
    for node in counts.indices {
        var (neighbours, edges) = (0, 0)
        if directed {
            forEachNeighbour(of: node, graph, incoming) { _, count in
                neighbours += 1
                edges += Int(count)
            }
        } else {
            neighbours = graph.degree(node) - (graph.position(from: node, to: node) == nil ? 0 : 1)
        }
        switch rule {
        case .once: counts[node] = Int64(neighbours * (neighbours - 1) / 2)
        case .allSides: counts[node] = Int64(edges * (edges - 1) - 2 * (edges - neighbours))
        case .oppositeSide: counts[node] = Int64(neighbours * (neighbours - 1))
        }
    }
    return counts
}

/// Merges the two rows of a node, without its loop. `edges` is 2 for a neighbour in both.
@inline(__always)
private func forEachNeighbour(
    of node: Int, _ graph: Csr, _ incoming: Csr, _ body: (_ neighbour: Int, _ edges: UInt8) -> Void
) {
    let (targets, sources) = (graph.neighbours(node), incoming.neighbours(node))
    var (out, into) = (0, 0)
    while out < targets.count || into < sources.count {
        let target = out < targets.count ? targets[out] : .max
        let source = into < sources.count ? sources[into] : .max
        out &+= target <= source ? 1 : 0
        into &+= source <= target ? 1 : 0
        if min(target, source) != node { body(Int(min(target, source)), target == source ? 2 : 1) }
    }
}

/// The neighbours of higher rank, by rank and not sorted. If `directed`, also the edges to each: 1 or 2.
private func orient(
    _ graph: Csr, _ incoming: Csr, directed: Bool, by ranking: DegreeOrder
) -> (CsrArrays, edges: [UInt8]) {
    // Each neighbour is written before it is known to stay, so there is a spare place.
    let room = graph.targets.count / (directed ? 1 : 2) + 1
    var offsets = [Int64](repeating: 0, count: graph.nodeCount + 1)
    var targets = [Int32](repeating: 0, count: room)
    var edges = [UInt8](repeating: 0, count: directed ? room : 0)
    let (nodes, places) = (ranking.nodes, ranking.places)
    var kept = 0
    for rank in nodes.indices {
        if directed {
            forEachNeighbour(of: Int(nodes[rank]), graph, incoming) { neighbour, count in
                (targets[kept], edges[kept]) = (places[neighbour], count)
                kept &+= places[neighbour] > rank ? 1 : 0
            }
        } else {
            let neighbours = graph.neighbours(Int(nodes[rank]))
            var higher = targets.mutableSpan
            for index in neighbours.indices {
                let place = places[Int(neighbours[index])]
                higher[kept] = place
                kept &+= place > rank ? 1 : 0
            }
        }
        offsets[rank + 1] = Int64(kept)
    }
    return (CsrArrays(offsets: offsets, targets: targets), edges)
}

private func countOnce(
    _ upward: Csr, from lowest: StrideTo<Int>, watch: inout Watch
) throws(KernelError) -> [Int64] {
    var result = [Int64](repeating: 0, count: upward.nodeCount)
    var marks = [UInt8](repeating: 0, count: upward.nodeCount)
    var counts = result.mutableSpan
    var isNeighbour = marks.mutableSpan
    for low in lowest where upward.degree(low) > 1 {
        let middles = upward.neighbours(low)
        for index in middles.indices { isNeighbour[Int(middles[index])] = 1 }
        var work = 0
        for index in middles.indices {
            let highs = upward.neighbours(Int(middles[index]))
            var found: Int64 = 0
            for index in highs.indices {
                // Adding 0 is cheaper than a branch that cannot be predicted.
                let high = Int(highs[index])
                let hit = Int64(isNeighbour[high])
                counts[high] &+= hit
                found &+= hit
            }
            counts[Int(middles[index])] &+= found
            counts[low] &+= found
            work &+= highs.count
        }
        for index in middles.indices { isNeighbour[Int(middles[index])] = 0 }
        try watch.worked(work)
    }
    return result
}

private func countEdges(
    _ upward: Csr, edges: Span<UInt8>, rule: TriangleRule, from lowest: StrideTo<Int>, watch: inout Watch
) throws(KernelError) -> [Int64] {
    var result = [Int64](repeating: 0, count: upward.nodeCount)
    var marks = [UInt8](repeating: 0, count: upward.nodeCount)
    var counts = result.mutableSpan
    var edgesToLow = marks.mutableSpan
    for low in lowest where upward.degree(low) > 1 {
        for position in upward.row(low) { edgesToLow[Int(upward.targets[position])] = edges[position] }
        for position in upward.row(low) {
            let (middle, lowMiddle) = (Int(upward.targets[position]), Int64(edges[position]))
            var (forLow, forMiddle): (Int64, Int64) = (0, 0)
            for position in upward.row(middle) {
                let high = Int(upward.targets[position])
                let (lowHigh, middleHigh) = (Int64(edgesToLow[high]), Int64(edges[position]))
                if rule == .allSides {
                    let choices = lowMiddle &* lowHigh &* middleHigh
                    forLow &+= choices
                    counts[high] &+= choices
                } else {
                    let hit = (lowHigh &+ 1) >> 1
                    forLow &+= hit &* middleHigh
                    forMiddle &+= lowHigh
                    counts[high] &+= hit &* lowMiddle
                }
            }
            counts[low] &+= forLow
            counts[middle] &+= rule == .allSides ? forLow : forMiddle
            try watch.worked(upward.degree(middle))
        }
        for position in upward.row(low) { edgesToLow[Int(upward.targets[position])] = 0 }
    }
    return result
}
