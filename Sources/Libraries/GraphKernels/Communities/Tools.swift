// What the algorithms for communities share.

/// Adds up weights by label, in a time that depends only on how many are added.
struct Tally: ~Copyable, ~Escapable {
    private var sums: MutableSpan<Double>
    private var labels: MutableSpan<Int32>
    /// How many labels have a sum above 0.
    private(set) var count = 0

    /// `sums` has a zero for each label. `labels` is longer by one, because `add` writes a label before it
    /// knows whether that is new.
    @_lifetime(copy sums, copy labels)
    init(sums: consuming MutableSpan<Double>, labels: consuming MutableSpan<Int32>) {
        self.sums = sums
        self.labels = labels
    }

    /// The weight is not negative. There is no branch, since none could be predicted.
    @inline(__always)
    mutating func add(_ weight: Double, to label: Int32) {
        let old = sums[Int(label)]
        let new = old + weight
        labels[count] = label
        count &+= (old.bitPattern == 0 ? 1 : 0) & (new.bitPattern == 0 ? 0 : 1)
        sums[Int(label)] = new
    }

    @inline(__always)
    func sum(of label: Int32) -> Double { sums[Int(label)] }

    /// The labels are numbered in the order in which they were first added.
    @inline(__always)
    func label(_ index: Int) -> Int32 { labels[index] }

    @inline(__always)
    mutating func clear() {
        for index in 0..<count { sums[Int(labels[index])] = 0 }
        count = 0
    }
}

/// The nodes that have to be visited, each at most once at a time.
struct Agenda: ~Copyable, ~Escapable {
    /// Visits end when they have cost as much as this many passes over the graph. Most graphs need under 10.
    /// But along a path whose weights rise, each change causes the next, and the time would be quadratic.
    private static var passesMax: Int { 64 }

    private var ring: MutableSpan<Int32>
    private var isWaiting: MutableSpan<Bool>
    private var first = 0
    private var count: Int
    private var steps = 0

    /// At first all nodes wait: `order` has each of them, and `isWaiting` is true for each.
    @_lifetime(copy order, copy isWaiting)
    init(order: consuming MutableSpan<Int32>, isWaiting: consuming MutableSpan<Bool>) {
        count = order.count
        ring = order
        self.isWaiting = isWaiting
    }

    @inline(__always)
    mutating func next(in graph: Csr) -> Int? {
        if count == 0 || steps > Self.passesMax * (graph.nodeCount + graph.targets.count) { return nil }
        let node = Int(ring[first])
        steps &+= graph.degree(node) &+ 1
        first = first &+ 1 == ring.count ? 0 : first &+ 1
        count &-= 1
        isWaiting[node] = false
        return node
    }

    /// Adds the neighbours of a node that has just got a label, except those that have the same one.
    @inline(__always)
    mutating func revisit(around node: Int, in graph: Csr, labels: Span<Int32>) {
        let (neighbours, label) = (graph.neighbours(node), labels[node])
        for index in neighbours.indices {
            let other = Int(neighbours[index])
            guard !isWaiting[other], labels[other] != label else { continue }
            let end = first &+ count
            ring[end < ring.count ? end : end &- ring.count] = Int32(truncatingIfNeeded: other)
            count &+= 1
            isWaiting[other] = true
        }
    }
}

extension Tally {
    /// Adds the edges of a node, except its loop, by the label of their other end.
    @inline(__always)
    mutating func add(edgesOf node: Int, in graph: Csr, labels: Span<Int32>) {
        let neighbours = graph.neighbours(node)
        if graph.isWeighted {
            let weights = graph.weights.extracting(graph.row(node))
            for index in neighbours.indices where neighbours[index] != node {
                add(weights[index], to: labels[Int(neighbours[index])])
            }
        } else {
            for index in neighbours.indices where neighbours[index] != node {
                add(1, to: labels[Int(neighbours[index])])
            }
        }
    }
}

/// A node changes its label only for a gain above this share of its weights. Otherwise, errors of rounding
/// could move it back and forth for ever.
let leastRelativeGain = 1e-10

/// Numbers labels below `labels.count` from 0, in the order of their first nodes. Returns how many there are.
func compactLabels(_ labels: inout [Int32]) -> Int {
    var numbers = [Int32](repeating: -1, count: labels.count)
    var count: Int32 = 0
    for node in labels.indices {
        let label = Int(labels[node])
        if numbers[label] < 0 {
            numbers[label] = count
            count += 1
        }
        labels[node] = numbers[label]
    }
    return Int(count)
}

/// Numbers labels below `labels.count` from 0, the most frequent first; ties by their first nodes.
func rankLabels(_ labels: inout [Int32]) {
    var sizes = [Int32](repeating: 0, count: compactLabels(&labels))
    for label in labels { sizes[Int(label)] += 1 }
    var ranks = sizes
    let ranked = sizes.indices.sorted { (sizes[$0], $1) > (sizes[$1], $0) }
    for (rank, label) in ranked.enumerated() { ranks[label] = Int32(rank) }
    for node in labels.indices { labels[node] = ranks[Int(labels[node])] }
}

extension CsrArrays {
    /// A directed graph without its directions. The weights of two opposite edges are added.
    package init(joining forward: Csr, _ backward: Csr) {
        self.init(offsets: [0], targets: [])
        targets.reserveCapacity(2 * forward.targets.count)
        weights.reserveCapacity(2 * forward.targets.count)
        for node in 0..<forward.nodeCount {
            var (outgoing, incoming) = (forward.row(node), backward.row(node))
            while !outgoing.isEmpty || !incoming.isEmpty {
                let to = outgoing.isEmpty ? .max : forward.targets[outgoing.lowerBound]
                let from = incoming.isEmpty ? .max : backward.targets[incoming.lowerBound]
                let there = to <= from ? forward.weight(at: outgoing.removeFirst()) : 0
                let back = from <= to ? backward.weight(at: incoming.removeFirst()) : 0
                targets.append(min(to, from))
                // A loop is in both rows, but is one edge.
                weights.append(min(to, from) == node ? there : there + back)
            }
            offsets.append(Int64(targets.count))
        }
    }
}
