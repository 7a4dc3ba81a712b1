// Louvain (Blondel and others, 2008) moves single nodes to the community where they add most modularity,
// contracts each community to one node, and repeats this on the smaller graph. Leiden (Traag, Waltman and
// van Eck, 2019) contracts only well-connected parts of each community, so later levels can still move these
// parts elsewhere. The graph is undirected, and has no negative weight.

/// The community of each node, 0 the largest.
package func louvain(
    _ graph: Csr, resolution: Double, seed: Int, watch: inout Watch
) throws(KernelError) -> [Int32] {
    var search = try CommunitySearch(graph, resolution: resolution, seed: seed, refines: false)
    var communities = try search.improve(Array(0..<Int32(graph.nodeCount)), of: graph, watch: &watch)
    rankLabels(&communities)
    return communities
}

/// The community of each node, 0 the largest. Each is connected.
///
/// Each iteration starts from the result of the one before. The progress is in iterations.
package func leiden(
    _ graph: Csr, resolution: Double, seed: Int, iterations: Int, watch: inout Watch
) throws(KernelError) -> [Int32] {
    var search = try CommunitySearch(graph, resolution: resolution, seed: seed, refines: true)
    var communities = Array(0..<Int32(graph.nodeCount))
    for _ in 0..<iterations {
        communities = try search.improve(communities, of: graph, watch: &watch)
        try watch.finished()
    }
    rankLabels(&communities)
    return communities
}

/// One level at a time of Louvain or Leiden.
private struct CommunitySearch {
    private let resolution: Double
    private let refines: Bool
    private let original: Strengths
    private var chance: Chance
    /// For each node of the graph: the node of this level that contains it.
    private var containers: [Int32] = []
    /// For each node of this level. Contracted graphs have no loops, whose weight is only kept here.
    private var strengths: Strengths
    /// For each node of this level.
    private var communities: [Int32] = []

    init(_ graph: Csr, resolution: Double, seed: Int, refines: Bool) throws(KernelError) {
        try requireResolution(resolution)
        self.resolution = resolution
        self.refines = refines
        original = try Strengths(graph)
        strengths = original
        chance = Chance(seed: seed)
    }

    mutating func improve(_ start: [Int32], of graph: Csr, watch: inout Watch) throws(KernelError) -> [Int32]
    {
        if original.total == 0 { return start }
        (containers, strengths, communities) = (Array(0..<Int32(graph.nodeCount)), original, start)
        var next = try contracted(graph, watch: &watch)
        while let level = next { next = try contracted(level.view, watch: &watch) }
        return containers
    }

    /// Improves the communities, and returns the next level. At the last, each node is a community.
    ///
    /// Leiden contracts only connected sets of nodes, and so its communities are connected.
    private mutating func contracted(_ graph: Csr, watch: inout Watch) throws(KernelError) -> CsrArrays? {
        let order = chance.order(graph.nodeCount)
        try moveNodes(graph, order: order, watch: &watch)
        if compactLabels(&communities) == graph.nodeCount { return nil }
        var parts = refines ? try refined(graph, order: order, watch: &watch) : communities
        var count = compactLabels(&parts)
        if count == graph.nodeCount {
            // No two nodes gain from being joined, so the next level would be this one again.
            parts = connectedParts(graph)
            count = compactLabels(&parts)
            if count == graph.nodeCount { return nil }
        }
        var above = [Int32](repeating: 0, count: count)
        for node in parts.indices { above[Int(parts[node])] = communities[node] }
        communities = above
        strengths.ofNodes = strengths.summed(by: parts.span, count: count)
        for node in containers.indices { containers[node] = parts[Int(containers[node])] }
        return try contract(graph, parts: parts.span, count: count, watch: &watch)
    }

    /// Moves each node to its best community, and visits the neighbours of a moved node again.
    private mutating func moveNodes(_ graph: Csr, order: [Int32], watch: inout Watch) throws(KernelError) {
        let count = graph.nodeCount
        var (communities, totals) = (communities, strengths.summed(by: communities.span, count: count))
        var sizes = [Int32](repeating: 0, count: count)
        for community in communities { sizes[Int(community)] += 1 }
        var unused = (0..<Int32(count)).filter { sizes[Int($0)] == 0 }
        var (order, isWaiting) = (order, [Bool](repeating: true, count: count))
        var agenda = Agenda(order: order.mutableSpan, isWaiting: isWaiting.mutableSpan)
        var (sums, seen) = ([Double](repeating: 0, count: count), [Int32](repeating: 0, count: count + 1))
        var tally = Tally(sums: sums.mutableSpan, labels: seen.mutableSpan)
        while let node = agenda.next(in: graph) {
            tally.add(edgesOf: node, in: graph, labels: communities.span)
            let (own, strength) = (communities[node], strengths.ofNodes[node])
            let share = strength / strengths.total * resolution
            let isAlone = sizes[Int(own)] == 1
            // A gain is relative to the node's being alone.
            let staying = isAlone ? 0 : tally.sum(of: own) - share * (totals[Int(own)] - strength)
            var (best, most) = (own, staying + leastRelativeGain * strength * max(1, resolution))
            if most < 0 { (best, most) = (unused[unused.count - 1], 0) }
            for index in 0..<tally.count {
                let community = tally.label(index)
                let gain = tally.sum(of: community) - share * totals[Int(community)]
                if gain > most { (best, most) = (community, gain) }
            }
            tally.clear()
            try watch.worked(graph.degree(node))
            if best == own { continue }
            if sizes[Int(best)] == 0 { unused.removeLast() }
            if isAlone { unused.append(own) }
            sizes[Int(own)] -= 1
            sizes[Int(best)] += 1
            totals[Int(own)] = isAlone ? 0 : totals[Int(own)] - strength
            totals[Int(best)] += strength
            communities[node] = best
            agenda.revisit(around: node, in: graph, labels: communities.span)
        }
        self.communities = communities
    }

    /// Divides the communities: a node that is still alone joins the best part that it has an edge to.
    ///
    /// Both must be well connected, that is, have at least the expected weight to the rest of the community.
    private func refined(_ graph: Csr, order: [Int32], watch: inout Watch) throws(KernelError) -> [Int32] {
        let count = graph.nodeCount
        let inside = try edgesInside(graph, watch: &watch)
        let edges = inside.view
        let totals = strengths.summed(by: communities.span, count: count)
        var parts = Array(0..<Int32(count))
        var (volumes, isAlone) = (strengths.ofNodes, [Bool](repeating: true, count: count))
        var cuts = try Strengths(edges).ofNodes
        var (sums, seen) = ([Double](repeating: 0, count: count), [Int32](repeating: 0, count: count + 1))
        var tally = Tally(sums: sums.mutableSpan, labels: seen.mutableSpan)
        for number in order where isAlone[Int(number)] {
            let node = Int(number)
            let (strength, total) = (volumes[node], totals[Int(communities[node])])
            let share = strength / strengths.total * resolution
            guard cuts[node] >= share * (total - strength) else { continue }
            tally.add(edgesOf: node, in: edges, labels: parts.span)
            var (best, most) = (node, 0.0)
            for index in 0..<tally.count {
                let part = Int(tally.label(index))
                let volume = volumes[part]
                let gain = tally.sum(of: Int32(part)) - share * volume
                if gain > most, cuts[part] >= volume / strengths.total * resolution * (total - volume) {
                    (best, most) = (part, gain)
                }
            }
            if best != node {
                parts[node] = Int32(best)
                volumes[best] += strength
                cuts[best] += cuts[node] - 2 * tally.sum(of: Int32(best))
                isAlone[best] = false
            }
            tally.clear()
            try watch.worked(edges.degree(node))
        }
        return parts
    }

    /// The edges that join two nodes of one community.
    private func edgesInside(_ graph: Csr, watch: inout Watch) throws(KernelError) -> CsrArrays {
        var inside = CsrArrays(
            nodes: graph.nodeCount, entries: graph.targets.count, weighted: graph.isWeighted)
        let communities = communities
        try inside.fill { rows throws(KernelError) in
            var kept = 0
            for node in 0..<graph.nodeCount {
                let own = communities[node]
                for position in graph.row(node) {
                    let target = graph.targets[position]
                    rows.targets[kept] = target
                    if graph.isWeighted { rows.weights[kept] = graph.weights[position] }
                    kept &+= (communities[Int(target)] == own ? 1 : 0) & (target == node ? 0 : 1)
                }
                rows.offsets[node + 1] = Int64(kept)
                try watch.worked(graph.degree(node))
            }
        }
        return inside
    }

    /// The connected components of each community.
    private func connectedParts(_ graph: Csr) -> [Int32] {
        var parts = [Int32](repeating: -1, count: graph.nodeCount)
        var reached: [Int] = []
        for first in parts.indices where parts[first] < 0 {
            parts[first] = Int32(first)
            reached.append(first)
            while let node = reached.popLast() {
                for position in graph.row(node) {
                    let other = Int(graph.targets[position])
                    guard parts[other] < 0, communities[other] == communities[first] else { continue }
                    parts[other] = Int32(first)
                    reached.append(other)
                }
            }
        }
        return parts
    }
}

/// The graph that has a node for each part, and no loops. Its rows are not sorted.
private func contract(
    _ graph: Csr, parts: Span<Int32>, count: Int, watch: inout Watch
) throws(KernelError) -> CsrArrays {
    let (steps, none) = (Array(0...Int64(parts.count)), [Double]())
    let members = CsrArrays(
        transposing: Csr(offsets: steps.span, targets: parts, weights: none.span), columns: count)
    var (offsets, targets, weights) = ([Int64(0)], [Int32](), [Double]())
    // Pages that are never written take no memory.
    targets.reserveCapacity(graph.targets.count)
    weights.reserveCapacity(graph.targets.count)
    var (sums, seen) = ([Double](repeating: 0, count: count), [Int32](repeating: 0, count: count + 1))
    var tally = Tally(sums: sums.mutableSpan, labels: seen.mutableSpan)
    for part in 0..<count {
        for position in Int(members.offsets[part])..<Int(members.offsets[part + 1]) {
            let node = Int(members.targets[position])
            tally.add(edgesOf: node, in: graph, labels: parts)
            try watch.worked(graph.degree(node))
        }
        for index in 0..<tally.count where tally.label(index) != part {
            targets.append(tally.label(index))
            weights.append(tally.sum(of: tally.label(index)))
        }
        tally.clear()
        offsets.append(Int64(targets.count))
    }
    return CsrArrays(offsets: offsets, targets: targets, weights: weights)
}
