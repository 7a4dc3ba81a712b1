// A coarser graph has a node for each pair of nodes. Its layout is found sooner, and untangles the finer one.

extension Springs {
    /// A free neighbour is passed over if it fits less than this share as well as the best one.
    private static var partnerShareMin: Double { 0.5 }

    /// A graph of about half the size, and the node in it that stands for each node of this one.
    func coarsened(
        chance: inout Chance, watch: inout Watch
    ) throws(KernelError) -> (coarse: Springs, parents: [Int32]) {
        let partners = try partners(chance: &chance, watch: &watch)
        var parents = partners.indices.map { min(Int32($0), partners[$0]) }
        let size = compactLabels(&parents)
        var coarse = Springs(edges: CsrArrays(offsets: [0], targets: []), charges: [])
        var (sums, seen) = ([Double](repeating: 0, count: size), [Int32](repeating: 0, count: size + 1))
        var tally = Tally(sums: sums.mutableSpan, labels: seen.mutableSpan)
        for node in 0..<count where partners[node] >= node {
            let partner = Int(partners[node])
            tally.add(edgesOf: node, in: edges.view, labels: parents.span)
            if partner != node { tally.add(edgesOf: partner, in: edges.view, labels: parents.span) }
            for index in 0..<tally.count where tally.label(index) != parents[node] {
                coarse.edges.targets.append(tally.label(index))
                coarse.edges.weights.append(tally.sum(of: tally.label(index)))
            }
            coarse.edges.offsets.append(Int64(coarse.edges.targets.count))
            coarse.charges.append(charges[node] + (partner == node ? 0 : charges[partner]))
            try watch.worked(tally.count)
            tally.clear()
        }
        return (coarse, parents)
    }

    /// The node that each is merged with, or itself.
    ///
    /// Strong edges to light nodes come first. Nodes whose neighbours are taken pair up with another that
    /// hangs on the same neighbour; otherwise a star would lose only one node on each level.
    private func partners(chance: inout Chance, watch: inout Watch) throws(KernelError) -> [Int32] {
        let graph = edges.view
        var partners = Array(0..<Int32(count))
        var waiting = [Int32](repeating: -1, count: count)
        for next in chance.order(count) where partners[Int(next)] == next {
            let node = Int(next)
            var (free, freeScore, anchor, anchorScore) = (Int32(-1), 0.0, 0, 0.0)
            for position in graph.row(node) {
                let other = graph.targets[position]
                let score = graph.weights[position] / charges[Int(other)]
                if score > anchorScore { (anchor, anchorScore) = (Int(other), score) }
                if score > freeScore, partners[Int(other)] == other { (free, freeScore) = (other, score) }
            }
            if freeScore < Self.partnerShareMin * anchorScore {
                free = waiting[anchor]
                if free < 0 || partners[Int(free)] != free { (free, waiting[anchor]) = (next, next) }
            }
            (partners[node], partners[Int(free)]) = (free, next)
            try watch.worked(graph.degree(node))
        }
        return partners
    }
}
