// Each node takes the label that has the greatest weight among its neighbours. Loops are ignored. The graph
// is undirected, and has no negative weight.

/// Propagates labels until each node has one of the heaviest around it. Returns communities, 0 the largest.
///
/// Only nodes near a change are visited again (Traag and Šubelj, 2023). A node keeps its label in a tie, so
/// each change adds weight inside the communities, and the process ends. It is cut short after the work of
/// 64 passes over the graph.
package func propagateLabels(_ graph: Csr, seed: Int, watch: inout Watch) throws(KernelError) -> [Int32] {
    let count = graph.nodeCount
    var chance = Chance(seed: seed)
    var labels = Array(0..<Int32(count))
    var (order, isWaiting) = (chance.order(count), [Bool](repeating: true, count: count))
    var agenda = Agenda(order: order.mutableSpan, isWaiting: isWaiting.mutableSpan)
    var (sums, seen) = ([Double](repeating: 0, count: count), [Int32](repeating: 0, count: count + 1))
    var tally = Tally(sums: sums.mutableSpan, labels: seen.mutableSpan)
    while let node = agenda.next(in: graph) {
        tally.add(edgesOf: node, in: graph, labels: labels.span)
        var (best, most, ties) = (labels[node], 0.0, 0)
        for index in 0..<tally.count {
            let sum = tally.sum(of: tally.label(index))
            if sum < most { continue }
            ties = sum > most ? 1 : ties + 1
            most = sum
            if ties == 1 || chance.below(ties) == 0 { best = tally.label(index) }
        }
        if most > tally.sum(of: labels[node]) * (1 + leastRelativeGain) {
            labels[node] = best
            agenda.revisit(around: node, in: graph, labels: labels.span)
        }
        tally.clear()
        try watch.worked(graph.degree(node))
    }
    rankLabels(&labels)
    return labels
}

/// CDLP of LDBC Graphalytics: all nodes change at once, and the smallest label wins a tie.
///
/// A label is the node that had it at first. The progress is in rounds.
package func synchronousLabels(_ graph: Csr, rounds: Int, watch: inout Watch) throws(KernelError) -> [Int32] {
    let count = graph.nodeCount
    var labels = Array(0..<Int32(count))
    var next = labels
    var (sums, seen) = ([Double](repeating: 0, count: count), [Int32](repeating: 0, count: count + 1))
    var tally = Tally(sums: sums.mutableSpan, labels: seen.mutableSpan)
    for _ in 0..<rounds {
        for node in 0..<count {
            tally.add(edgesOf: node, in: graph, labels: labels.span)
            var (best, most) = (labels[node], 0.0)
            for index in 0..<tally.count {
                let label = tally.label(index)
                let sum = tally.sum(of: label)
                if sum > most || (sum == most && label < best) { (best, most) = (label, sum) }
            }
            next[node] = best
            tally.clear()
            try watch.worked(graph.degree(node))
        }
        if next == labels { break }
        swap(&labels, &next)
        try watch.finished()
    }
    return labels
}
