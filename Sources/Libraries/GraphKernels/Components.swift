// A component is labelled by its smallest node. In a union-find forest, a parent is therefore never greater
// than its child.

/// Joins the trees of two nodes, and shortens their paths on the way (Rem's algorithm).
@inline(__always)
package func unite(_ first: Int32, _ second: Int32, in forest: inout MutableSpan<Int32>) {
    var (high, low) = (Int(first), Int(second))
    while forest[high] != forest[low] {
        if forest[high] < forest[low] { swap(&high, &low) }
        let parent = Int(forest[high])
        forest[high] = forest[low]
        if parent == high { return }
        high = parent
    }
}

/// Makes each node a child of its root.
package func flatten(_ forest: inout MutableSpan<Int32>) {
    for node in forest.indices { forest[node] = forest[Int(forest[node])] }
}

/// Two edges of each node are enough to form most of a giant component.
private let sampledEdges = 2
/// How many nodes are asked for the most frequent component.
private let sampledNodes = 255

/// The label of each node, when directions are ignored.
///
/// This is Afforest: once a few edges have formed the largest component, its other edges need no visit,
/// since each edge that leaves it is also seen from its other end.
package func weakComponents(_ graph: Csr, incoming: Csr, directed: Bool) -> [Int32] {
    guard graph.nodeCount > 0 else { return [] }
    var labels = Array(0..<Int32(graph.nodeCount))
    var forest = labels.mutableSpan
    for node in forest.indices {
        let first = graph.neighbours(node).extracting(first: sampledEdges)
        for index in first.indices { unite(Int32(truncatingIfNeeded: node), first[index], in: &forest) }
    }
    flatten(&forest)
    var (votes, giant): ([Int32: Int], Int32) = ([:], 0)
    for sample in 0..<sampledNodes {
        let label = forest[sample * forest.count / sampledNodes]
        votes[label, default: 0] += 1
        if votes[label, default: 0] > votes[giant, default: 0] { giant = label }
    }
    for node in forest.indices where forest[node] != forest[Int(giant)] {
        let rest = graph.neighbours(node).extracting(droppingFirst: sampledEdges)
        for index in rest.indices { unite(Int32(truncatingIfNeeded: node), rest[index], in: &forest) }
        guard directed else { continue }
        let sources = incoming.neighbours(node)
        for index in sources.indices { unite(Int32(truncatingIfNeeded: node), sources[index], in: &forest) }
    }
    flatten(&forest)
    return labels
}

/// The label of each node's strong component. This is Tarjan's algorithm, with a stack of its own.
package func strongComponents(_ graph: Csr, watch: inout Watch) throws(KernelError) -> [Int32] {
    // The number of a node is -1 before its visit, and `Int32.max` once it has its label.
    var numbers = [Int32](repeating: -1, count: graph.nodeCount)
    var labels = numbers
    var open: [Int32] = []
    var path: [(node: Int32, lowest: Int32, position: Int)] = []
    for root in 0..<graph.nodeCount where numbers[root] < 0 {
        var entering: Int32? = Int32(root)
        repeat {
            if let node = entering {
                // Its place among the open nodes orders it as well as the time of its visit.
                numbers[Int(node)] = Int32(open.count)
                path.append((node, Int32(open.count), graph.row(Int(node)).lowerBound))
                open.append(node)
                entering = nil
                try watch.worked(graph.degree(Int(node)))
            }
            var (node, lowest, position) = path.removeLast()
            let end = graph.row(Int(node)).upperBound
            while position < end && entering == nil {
                let target = graph.targets[position]
                let number = numbers[Int(target)]
                if number < 0 { entering = target } else { lowest = min(lowest, number) }
                position += 1
            }
            if entering != nil {
                path.append((node, lowest, position))
            } else if lowest < numbers[Int(node)] {
                path[path.count - 1].lowest = min(path[path.count - 1].lowest, lowest)
            } else {
                let label = open[Int(lowest)...].min()!
                while open.count > lowest {
                    let member = Int(open.removeLast())
                    (labels[member], numbers[member]) = (label, .max)
                }
            }
        } while !path.isEmpty
    }
    return labels
}
