import GraphKernels

extension Graph {
    /// A position for each node at which neighbours are close, from a multilevel force-directed layout.
    ///
    /// Heavier edges are shorter, and weights must not be negative. Directions and loops are ignored. The
    /// largest component lies around the origin, and the others around it.
    public func layout(seed: Int = 0, weighted: Bool = true) throws -> NodeValues<ID, SIMD2<Double>> {
        let edges = try joined(for: "the layout", weighted: weighted)
        let places = try ids.run { watch throws(KernelError) in
            try forceLayout(edges.view, seed: seed, watch: &watch)
        }
        return NodeValues(ids, places)
    }
}
