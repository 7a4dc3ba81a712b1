/// The nodes in ascending order of a small number, by a counting sort.
struct DegreeOrder {
    var nodes: [Int32]
    /// The position of each node in `nodes`.
    var places: [Int32]
    /// Where the nodes of each degree begin.
    var beginnings: [Int32]

    init(_ degrees: [Int32]) {
        var next = [Int32](repeating: 0, count: Int(degrees.max() ?? 0) + 2)
        for degree in degrees { next[Int(degree) + 1] += 1 }
        for degree in 1..<next.count { next[degree] += next[degree - 1] }
        beginnings = next
        nodes = Array(repeating: 0, count: degrees.count)
        places = nodes
        for (node, degree) in degrees.enumerated() {
            places[node] = next[Int(degree)]
            nodes[Int(places[node])] = Int32(node)
            next[Int(degree)] += 1
        }
    }

    /// Moves a node from those with `degree` to those with one less.
    @inline(__always)
    fileprivate mutating func lower(_ node: Int32, from degree: Int32) {
        let (place, front) = (places[Int(node)], beginnings[Int(degree)])
        let other = nodes[Int(front)]
        (nodes[Int(place)], places[Int(other)]) = (other, place)
        (nodes[Int(front)], places[Int(node)]) = (node, front)
        beginnings[Int(degree)] &+= 1
    }
}

/// For each node, the greatest k of a k-core that has it (Batagelj and Zaversnik). Loops do not count. In a
/// directed graph, the edges in both directions do.
package func coreNumbers(
    _ graph: Csr, incoming: Csr, directed: Bool, watch: inout Watch
) throws(KernelError) -> [Int32] {
    var degrees = (0..<graph.nodeCount).map { Int32(graph.degree($0) + (directed ? incoming.degree($0) : 0)) }
    for node in loops(graph) { degrees[Int(node)] -= directed ? 2 : 1 }
    var order = DegreeOrder(degrees)
    for place in 0..<graph.nodeCount {
        let node = Int(order.nodes[place])
        let core = degrees[node]
        for side in 0..<(directed ? 2 : 1) {
            let neighbours = side == 0 ? graph.neighbours(node) : incoming.neighbours(node)
            for index in neighbours.indices where degrees[Int(neighbours[index])] > core {
                order.lower(neighbours[index], from: degrees[Int(neighbours[index])])
                degrees[Int(neighbours[index])] &-= 1
            }
            try watch.worked(neighbours.count)
        }
    }
    return degrees
}
