// Rows are made by two counting sorts: by target, and then by source. Both are stable, so the repeats of an
// edge end up side by side in the order of the input.

/// What becomes of an edge that is given several times with weights.
package enum Repeats: Int, Sendable {
    /// It is kept once if the weights are equal.
    case refuse
    case sum, min, max, first, last
}

/// Writes the rows of `edges`, and returns how many entries of `rows` it has used.
///
/// `rows` has an offset more than there are nodes, and room for each edge: twice, unless `directed`.
package func buildRows(
    _ edges: EdgeList, directed: Bool, repeats: Repeats, into rows: inout MutableCsr, watch: inout Watch
) throws(KernelError) -> Int {
    let nodes = rows.offsets.count - 1
    try validate(edges, nodes: nodes)
    var byTarget = CsrArrays(nodes: nodes, entries: rows.targets.count, weighted: !edges.weights.isEmpty)
    byTarget.fill { sortByTarget(edges, directed: directed, into: &$0) }
    try watch.finished()
    transpose(byTarget.view, into: &rows)
    try watch.finished()
    return edges.weights.isEmpty ? dropRepeats(&rows) : try mergeRepeats(&rows, by: repeats)
}

/// Checks that the ends of all edges are nodes, and that their weights are finite.
package func validate(_ edges: EdgeList, nodes: Int) throws(KernelError) {
    for index in edges.sources.indices {
        let (source, target) = (Int(edges.sources[index]), Int(edges.targets[index]))
        guard UInt(bitPattern: source) < nodes, UInt(bitPattern: target) < nodes else {
            throw .refused("edge \(index) joins \(source) and \(target), but there are \(nodes) nodes")
        }
    }
    for index in edges.weights.indices where !edges.weights[index].isFinite {
        throw .edge(
            source: Int(edges.sources[index]), target: Int(edges.targets[index]),
            problem: "has the weight \(edges.weights[index]), which is not a finite number")
    }
}

/// Turns the length of each row, which is stored after it, into the row's beginning.
///
/// Filling the rows then advances each entry to the row's end, where it belongs.
private func beginnings(_ offsets: inout MutableSpan<Int64>) {
    var total: Int64 = 0
    for index in offsets.indices {
        (offsets[index], total) = (total, total &+ offsets[index])
    }
}

private func sortByTarget(_ edges: EdgeList, directed: Bool, into rows: inout MutableCsr) {
    for index in edges.sources.indices {
        let (source, target) = (Int(edges.sources[index]), Int(edges.targets[index]))
        rows.offsets[target &+ 1] &+= 1
        if !directed && source != target { rows.offsets[source &+ 1] &+= 1 }
    }
    beginnings(&rows.offsets)
    for index in edges.sources.indices {
        let (source, target) = (edges.sources[index], edges.targets[index])
        rows.append(source, to: target, weight: index, of: edges.weights)
        if !directed && source != target { rows.append(target, to: source, weight: index, of: edges.weights) }
    }
}

extension MutableCsr {
    @inline(__always)
    fileprivate mutating func append(_ target: Int32, to row: Int32, weight: Int, of all: Span<Double>) {
        let position = Int(offsets[Int(row) &+ 1])
        offsets[Int(row) &+ 1] &+= 1
        targets[position] = target
        if !all.isEmpty { weights[position] = all[weight] }
    }
}

/// Writes the rows of the reversed edges. They come out sorted even if those of `graph` are not.
///
/// `rows` may be for another number of nodes than `graph`, as for the incidences of a hypergraph.
package func transpose(_ graph: Csr, into rows: inout MutableCsr) {
    rows.offsets.update(repeating: 0)
    for position in 0..<Int(graph.offsets[graph.nodeCount]) {
        rows.offsets[Int(graph.targets[position]) &+ 1] &+= 1
    }
    beginnings(&rows.offsets)
    for node in 0..<graph.nodeCount {
        let source = Int32(node)
        for position in graph.row(node) {
            rows.append(source, to: graph.targets[position], weight: position, of: graph.weights)
        }
    }
}

private func dropRepeats(_ rows: inout MutableCsr) -> Int {
    var (kept, begin) = (0, 0)
    for node in 1..<rows.offsets.count {
        let end = Int(rows.offsets[node])
        var previous: Int32 = -1
        for position in begin..<end {
            let target = rows.targets[position]
            rows.targets[kept] = target
            kept &+= target == previous ? 0 : 1
            previous = target
        }
        rows.offsets[node] = Int64(kept)
        begin = end
    }
    return kept
}

private func mergeRepeats(_ rows: inout MutableCsr, by rule: Repeats) throws(KernelError) -> Int {
    var (kept, begin) = (0, 0)
    for node in 0..<rows.offsets.count - 1 {
        let end = Int(rows.offsets[node + 1])
        var previous: Int32 = -1
        for position in begin..<end {
            let (target, weight) = (rows.targets[position], rows.weights[position])
            if target == previous {
                rows.weights[kept - 1] = try rule.merge(rows.weights[kept - 1], weight, node, Int(target))
            } else {
                rows.targets[kept] = target
                rows.weights[kept] = weight
                kept += 1
            }
            previous = target
        }
        rows.offsets[node + 1] = Int64(kept)
        begin = end
    }
    return kept
}

extension Repeats {
    fileprivate func merge(
        _ old: Double, _ new: Double, _ source: Int, _ target: Int
    ) throws(KernelError) -> Double {
        switch self {
        case .refuse:
            if old == new { return old }
            throw .repeatedEdge(source: source, target: target, first: old, second: new)
        case .sum:
            if (old + new).isFinite { return old + new }
            throw .edge(source: source, target: target, problem: "has weights whose sum is too large")
        case .min: return Swift.min(old, new)
        case .max: return Swift.max(old, new)
        case .first: return old
        case .last: return new
        }
    }
}

extension CsrArrays {
    /// The rows of a list of edges.
    package init(
        _ edges: EdgeList, nodes: Int, directed: Bool, repeats: Repeats, watch: inout Watch
    ) throws(KernelError) {
        let room = edges.sources.count * (directed ? 1 : 2)
        self.init(nodes: nodes, entries: room, weighted: !edges.weights.isEmpty)
        let used = try fill { rows throws(KernelError) in
            try buildRows(edges, directed: directed, repeats: repeats, into: &rows, watch: &watch)
        }
        targets.removeLast(room - used)
        if !weights.isEmpty { weights.removeLast(room - used) }
    }

    /// The rows of the reversed edges. `columns` is their number, if that differs from the rows of `graph`.
    package init(transposing graph: Csr, columns: Int? = nil) {
        self.init(nodes: columns ?? graph.nodeCount, entries: graph.targets.count, weighted: graph.isWeighted)
        fill { transpose(graph, into: &$0) }
    }
}
