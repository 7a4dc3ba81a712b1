import GraphKernels

/// How clustering counts the triangles of a directed graph.
public enum ClusteringDefinition: Sendable {
    /// Once for each choice of an edge on each side (Fagiolo).
    case networkx
    /// Once for each edge between the other two nodes.
    case graphalytics
    /// Once.
    case undirected
}

// Weights and loops do not count for these.
extension Graph {
    /// How many triangles each node is in. Directions are ignored.
    public func triangles() throws -> NodeValues<ID, Int> {
        NodeValues(ids, try triangles(by: .once).map { Int($0) })
    }

    /// The share of each node's possible triangles that exist.
    public func clustering(_ definition: ClusteringDefinition = .networkx) throws -> NodeValues<ID, Double> {
        let rule: TriangleRule =
            switch isDirected ? definition : .undirected {
            case .networkx: .allSides
            case .graphalytics: .oppositeSide
            case .undirected: .once
            }
        let possible = possibleTriangles(
            rows.forward.view, incoming: rows.backward.view, directed: isDirected, rule: rule)
        return NodeValues(ids, zip(try triangles(by: rule), possible).map { Double($0) / Double(max($1, 1)) })
    }

    /// For each node, the greatest k for which it is in a subgraph whose degrees are all k or more.
    public func coreNumbers() throws -> NodeValues<ID, Int> {
        let cores = try ids.run { watch throws(KernelError) in
            try GraphKernels.coreNumbers(
                rows.forward.view, incoming: rows.backward.view, directed: isDirected, watch: &watch)
        }
        return NodeValues(ids, cores.map { Int($0) })
    }

    private func triangles(by rule: TriangleRule) throws -> [Int64] {
        try ids.run { watch throws(KernelError) in
            try GraphKernels.triangles(
                rows.forward.view, incoming: rows.backward.view, directed: isDirected, rule: rule,
                watch: &watch)
        }
    }
}

// Communities ignore directions, so opposite edges add their weights, which must not be negative.
extension Graph {
    /// The community of each node: a number from 0, the largest. They are connected.
    ///
    /// A greater `resolution` gives smaller communities. Each of the `iterations` improves on the last.
    public func leiden(
        seed: Int = 0, resolution: Double = 1, iterations: Int = 2, weighted: Bool = true
    ) throws -> NodeValues<ID, Int> {
        guard iterations > 0 else { throw GraphError("iterations must be at least 1, not \(iterations)") }
        let edges = try joined(for: "Leiden", weighted: weighted)
        let labels = try ids.run { watch throws(KernelError) in
            try GraphKernels.leiden(
                edges.view, resolution: resolution, seed: seed, iterations: iterations, watch: &watch)
        }
        return NodeValues(ids, labels.map { Int($0) })
    }

    /// Like `leiden`, but a community need not be connected.
    public func louvain(seed: Int = 0, resolution: Double = 1, weighted: Bool = true) throws -> NodeValues<
        ID, Int
    > {
        let edges = try joined(for: "Louvain", weighted: weighted)
        let labels = try ids.run { watch throws(KernelError) in
            try GraphKernels.louvain(edges.view, resolution: resolution, seed: seed, watch: &watch)
        }
        return NodeValues(ids, labels.map { Int($0) })
    }

    /// Communities in which each node has joined what most of its neighbours belong to. 0 is the largest.
    public func labelPropagation(seed: Int = 0, weighted: Bool = true) throws -> NodeValues<ID, Int> {
        let edges = try joined(for: "label propagation", weighted: weighted)
        let labels = try ids.run { watch throws(KernelError) in
            try propagateLabels(edges.view, seed: seed, watch: &watch)
        }
        return NodeValues(ids, labels.map { Int($0) })
    }

    /// CDLP of Graphalytics: all nodes change at once, the smallest label wins a tie, and labels are ids.
    public func labelPropagation(iterations: Int) throws -> NodeValues<ID, ID> {
        guard iterations >= 0 else { throw GraphError("iterations cannot be negative: \(iterations)") }
        let edges = try joined(for: "label propagation", weighted: false)
        let labels = try ids.run { watch throws(KernelError) in
            try synchronousLabels(edges.view, rounds: iterations, watch: &watch)
        }
        return NodeValues(ids, labels.map { ids.all[Int($0)] })
    }

    /// The modularity of a partition, which has a label for each of `nodes`, like the `values` of `leiden`.
    public func modularity(
        of labels: [some Hashable], resolution: Double = 1, weighted: Bool = true
    ) throws -> Double {
        let firsts = Dictionary(zip(labels, Int32(0)...)) { first, _ in first }
        let (numbers, edges) = (
            labels.map { firsts[$0] ?? -1 }, try joined(for: "modularity", weighted: weighted)
        )
        return try ids.run { _ throws(KernelError) in
            try GraphKernels.modularity(edges.view, labels: numbers.span, resolution: resolution)
        }
    }

    /// The edges without their directions.
    func joined(for algorithm: String, weighted: Bool) throws -> CsrArrays {
        if weighted { try requireWeights(for: algorithm) }
        let rows = rows.with(weights: weighted)
        return isDirected ? CsrArrays(joining: rows.forward.view, rows.backward.view) : rows.forward
    }
}
