/// Checks everything that kernels rely on. `columns` is the number of possible targets.
package func validate(_ graph: Csr, columns: Int, symmetric: Bool) throws(KernelError) {
    guard graph.nodeCount >= 0, graph.offsets[0] == 0, graph.offsets[graph.nodeCount] == graph.targets.count
    else { throw .refused("the offsets must begin with 0 and end with the number of targets") }
    guard !graph.isWeighted || graph.weights.count == graph.targets.count else {
        throw .refused("there are \(graph.weights.count) weights for \(graph.targets.count) targets")
    }
    for node in 0..<graph.nodeCount where graph.offsets[node] > graph.offsets[node + 1] {
        throw .refused("the offsets decrease after row \(node)")
    }
    for node in 0..<graph.nodeCount {
        var previous = -1
        for position in graph.row(node) {
            let target = Int(graph.targets[position])
            guard target >= 0, target < columns else {
                throw .refused("row \(node) has the target \(target), but there are \(columns) nodes")
            }
            guard target > previous else { throw .refused("row \(node) is not sorted, or repeats a target") }
            guard graph.weight(at: position).isFinite else {
                throw .edge(source: node, target: target, problem: "has a weight that is not a finite number")
            }
            previous = target
        }
    }
    if symmetric { try requireSymmetry(graph) }
}

private func requireSymmetry(_ graph: Csr) throws(KernelError) {
    for node in 0..<graph.nodeCount {
        for position in graph.row(node) {
            let target = Int(graph.targets[position])
            guard let back = graph.position(from: target, to: node),
                graph.weight(at: back) == graph.weight(at: position)
            else {
                throw .edge(source: node, target: target, problem: "has no reverse with the same weight")
            }
        }
    }
}

extension Csr {
    /// Where an edge is stored, if there is one.
    package func position(from source: Int, to target: Int) -> Int? {
        let row = row(source)
        var (low, high) = (row.lowerBound, row.upperBound)
        while low < high {
            let middle = (low &+ high) >> 1
            if targets[middle] < target { low = middle &+ 1 } else { high = middle }
        }
        return low < row.upperBound && targets[low] == target ? low : nil
    }

    /// Refuses negative weights, and 0 unless `zero` allows it. `algorithm` is the name for the message.
    package func requireWeights(for algorithm: String, zero: Bool = true) throws(KernelError) {
        let least = zero ? 0 : Double.leastNonzeroMagnitude
        for position in weights.indices where weights[position] < least {
            var source = 0
            while offsets[source + 1] <= position { source += 1 }
            throw .edge(
                source: source, target: Int(targets[position]),
                problem: "has the weight \(weights[position]), but \(algorithm) needs weights "
                    + (zero ? "that are not negative" : "above 0"))
        }
    }

    /// Refuses numbers that are not nodes.
    package func requireNodes(_ nodes: Span<Int32>) throws(KernelError) {
        for index in nodes.indices where nodes[index] < 0 || nodes[index] >= nodeCount {
            throw .refused("there is no node \(nodes[index]) among \(nodeCount) nodes")
        }
    }
}
