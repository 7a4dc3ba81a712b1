// Brandes' algorithm, in two steps for each source. A search lists the edges that lie on shortest paths, so
// that all edges into a node come before those out of it. Counting the paths is then one pass over that
// list, and handing back their shares is one pass in reverse. No other edge is visited again.

/// An edge on a shortest path.
package struct PathStep: BitwiseCopyable {
    fileprivate let from, to: Int32
}

/// For each node, the sum of its shares of the shortest paths from `sources`. The sums are not scaled.
package func betweenness(
    _ graph: Csr, incoming: Csr, directed: Bool, from sources: Span<Int32>, endpoints: Bool,
    watch: inout Watch
) throws(KernelError) -> [Double] {
    var room = Array(repeating: PathStep(from: 0, to: 0), count: graph.targets.count / (directed ? 1 : 2) + 1)
    var steps = room.mutableSpan
    return try betweenness(
        graph, incoming: incoming, from: sources, endpoints: endpoints, steps: &steps, watch: &watch)
}

/// The same with the caller's memory for the list, which need not be cleared. For a single source, clearing
/// costs as much as the search. `steps` has a place for each edge, and one more.
package func betweenness(
    _ graph: Csr, incoming: Csr, from sources: Span<Int32>, endpoints: Bool,
    steps: inout MutableSpan<PathStep>, watch: inout Watch
) throws(KernelError) -> [Double] {
    try graph.requireNodes(sources)
    try graph.requireWeights(for: "betweenness", zero: false)
    let nodes = graph.nodeCount
    var sums = [Double](repeating: 0, count: nodes)
    // The searches write each candidate before they know whether to keep it, so the lists have a spare place.
    var order = [Int32](repeating: 0, count: nodes + 1)
    var unseen = [UInt8](repeating: 1, count: nodes)
    var tallies = [PathCount](repeating: PathCount(), count: nodes)
    var paths = ShortestPaths(nodes: graph.isWeighted ? nodes : 0)
    for index in sources.indices {
        order[0] = sources[index]
        let found: (nodes: Int, steps: Int)
        if graph.isWeighted {
            try paths.search(graph, from: sources.extracting(index..<index + 1), watch: &watch)
            found = listSteps(graph, of: paths, order: &order, unseen: &unseen, steps: &steps)
        } else {
            found = try searchLevels(graph, incoming, order: &order, unseen: &unseen, steps: &steps, &watch)
        }
        let reached = order.span.extracting(first: found.nodes)
        addShares(steps.span.extracting(first: found.steps), reached, tallies: &tallies, to: &sums)
        for index in reached.indices { unseen[Int(reached[index])] = 1 }
        if endpoints {
            sums[Int(reached[0])] += Double(reached.count - 1)
            for index in 1..<reached.count { sums[Int(reached[index])] += 1 }
        }
        try watch.finished()
    }
    return sums
}

/// Searches from `order[0]`. Each level is found from the side that has fewer edges: the frontier, or the
/// nodes that remain. The loops over edges have no branch that depends on the data.
private func searchLevels(
    _ graph: Csr, _ incoming: Csr, order: inout [Int32], unseen: inout [UInt8],
    steps: inout MutableSpan<PathStep>,
    _ watch: inout Watch
) throws(KernelError) -> (nodes: Int, steps: Int) {
    var queue = order.mutableSpan
    var isUnseen = unseen.mutableSpan
    var (begin, end, listed, unseenEdges) = (0, 1, 0, graph.targets.count)
    isUnseen[Int(queue[0])] = 0
    while begin < end {
        let (frontier, first) = (begin..<end, listed)
        var edges = 0
        for index in frontier {
            edges &+= graph.degree(Int(queue[index]))
            unseenEdges &-= incoming.degree(Int(queue[index]))
        }
        try watch.worked(edges)
        if edges > unseenEdges + graph.nodeCount {
            for node in isUnseen.indices where isUnseen[node] != 0 {
                let parents = incoming.neighbours(node)
                for index in parents.indices {
                    // A parent that was seen is in the frontier, or this node would have been seen too.
                    let parent = parents[index]
                    steps[listed] = PathStep(from: parent, to: Int32(truncatingIfNeeded: node))
                    listed &+= Int(isUnseen[Int(parent)] ^ 1)
                }
            }
        } else {
            for index in frontier {
                let node = queue[index]
                let children = graph.neighbours(Int(node))
                for index in children.indices {
                    let child = children[index]
                    steps[listed] = PathStep(from: node, to: child)
                    listed &+= Int(isUnseen[Int(child)])
                }
            }
        }
        for index in first..<listed {
            let child = steps[index].to
            queue[end] = child
            end &+= Int(isUnseen[Int(child)])
            isUnseen[Int(child)] = 0
        }
        begin = frontier.upperBound
    }
    return (end, listed)
}

private func listSteps(
    _ graph: Csr, of paths: borrowing ShortestPaths, order: inout [Int32], unseen: inout [UInt8],
    steps: inout MutableSpan<PathStep>
) -> (nodes: Int, steps: Int) {
    let (distances, reached) = (paths.distances, paths.order)
    var listed = 0
    for (index, node) in reached.enumerated() {
        order[index] = node
        unseen[Int(node)] = 0
        let here = distances[Int(node)]
        for position in graph.row(Int(node)) {
            let target = Int(graph.targets[position])
            // A tiny weight can vanish in the sum. Only steps to later nodes count, so there is no cycle.
            guard here + graph.weights[position] == distances[target], unseen[target] != 0,
                distances[target] < .infinity
            else { continue }
            steps[listed] = PathStep(from: node, to: Int32(target))
            listed += 1
        }
    }
    return (reached.count, listed)
}

private struct PathCount {
    /// The number of shortest paths to the node; on the way back, its reciprocal.
    var paths = 0.0
    /// The node's share of the paths that go on from it, divided by `paths`.
    var share = 0.0
}

/// Above this, the reciprocal of a number of paths would lose digits. A grid of 500 by 500 nodes has more.
private let plainPathsMax = 0x1p900

/// `tallies` are zero before and after.
private func addShares(
    _ steps: Span<PathStep>, _ reached: Span<Int32>, tallies: inout [PathCount], to sums: inout [Double]
) {
    var tally = tallies.mutableSpan
    tally[Int(reached[0])].paths = 1
    for index in steps.indices { tally[Int(steps[index].to)].paths += tally[Int(steps[index].from)].paths }
    var most = 0.0
    for index in reached.indices {
        let paths = tally[Int(reached[index])].paths
        most = paths > most ? paths : most
        tally[Int(reached[index])].paths = 1 / paths
    }
    if most > plainPathsMax {
        addScaledShares(steps, reached, to: &sums)
    } else {
        for index in steps.indices.reversed() {
            let next = tally[Int(steps[index].to)]
            tally[Int(steps[index].from)].share += next.paths + next.share
        }
        var sum = sums.mutableSpan
        for index in 1..<reached.count {
            let node = Int(reached[index])
            sum[node] += tally[node].share / tally[node].paths
        }
    }
    for index in reached.indices { tally[Int(reached[index])] = PathCount() }
}

/// The same for numbers of paths that no `Double` holds. Each is `digits * unit ^ scale`.
private func addScaledShares(_ steps: Span<PathStep>, _ reached: Span<Int32>, to sums: inout [Double]) {
    let unit = 0x1p400
    func value(_ number: (digits: Double, scale: Int), atScale scale: Int) -> Double {
        switch scale - number.scale {
        case 0: number.digits
        case 1: number.digits / unit
        default: 0
        }
    }
    var paths = [(digits: Double, scale: Int)](repeating: (0, 0), count: sums.count)
    paths[Int(reached[0])].digits = 1
    for index in steps.indices {
        let (from, to) = (paths[Int(steps[index].from)], paths[Int(steps[index].to)])
        let scale = max(from.scale, to.scale)
        let sum = value(from, atScale: scale) + value(to, atScale: scale)
        paths[Int(steps[index].to)] = sum < unit ? (sum, scale) : (sum / unit, scale + 1)
    }
    var shares = [Double](repeating: 0, count: sums.count)
    for index in steps.indices.reversed() {
        let (from, to) = (Int(steps[index].from), Int(steps[index].to))
        shares[from] += value(paths[from], atScale: paths[to].scale) / paths[to].digits * (1 + shares[to])
    }
    for index in 1..<reached.count { sums[Int(reached[index])] += shares[Int(reached[index])] }
}
