// The modularity of a partition is the share of the weight that lies inside communities, minus `resolution`
// times the share that is expected there if edges are drawn at random between nodes of the same strengths.
// The graph is undirected, and has no negative weight.

/// The sum of the weights at each node, in which a loop counts twice.
struct Strengths {
    var ofNodes: [Double]
    let total: Double

    init(_ graph: Csr) throws(KernelError) {
        ofNodes = Array(repeating: 0, count: graph.nodeCount)
        for node in ofNodes.indices {
            var sum = Double(graph.degree(node))
            if graph.isWeighted {
                sum = 0
                for position in graph.row(node) { sum += graph.weights[position] }
            }
            if let loop = graph.position(from: node, to: node) { sum += graph.weight(at: loop) }
            ofNodes[node] = sum
        }
        total = ofNodes.reduce(0, +)
        guard total.isFinite else { throw .refused("the sum of the weights is too large: scale them down") }
    }

    /// The sums by label.
    func summed(by labels: Span<Int32>, count: Int) -> [Double] {
        var sums = [Double](repeating: 0, count: count)
        for node in labels.indices { sums[Int(labels[node])] += ofNodes[node] }
        return sums
    }
}

func requireResolution(_ resolution: Double) throws(KernelError) {
    guard resolution >= 0, resolution.isFinite else {
        throw .refused("the resolution must be a finite number that is not negative, not \(resolution)")
    }
}

/// The modularity of a label in `0..<nodeCount` for each node. It is 0 if there is no weight.
package func modularity(_ graph: Csr, labels: Span<Int32>, resolution: Double) throws(KernelError) -> Double {
    try requireResolution(resolution)
    guard labels.count == graph.nodeCount else {
        throw .refused("there are \(labels.count) labels for \(graph.nodeCount) nodes")
    }
    try graph.requireNodes(labels)
    let strengths = try Strengths(graph)
    if strengths.total == 0 { return 0 }
    var inside = 0.0
    for node in 0..<graph.nodeCount {
        for position in graph.row(node) where labels[Int(graph.targets[position])] == labels[node] {
            inside += graph.weight(at: position) * (graph.targets[position] == node ? 2 : 1)
        }
    }
    var expected = 0.0
    for sum in strengths.summed(by: labels, count: labels.count) {
        expected += (sum / strengths.total) * (sum / strengths.total)
    }
    return inside / strengths.total - resolution * expected
}
