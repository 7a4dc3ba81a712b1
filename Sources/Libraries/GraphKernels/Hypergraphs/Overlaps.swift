// A hypergraph is two sets of rows without weights: the nodes of each edge, and the edges of each node. Two
// edges are s-adjacent if they share at least s nodes.

/// Counts the nodes that one edge at a time shares with each other edge.
private struct Overlaps {
    /// Looking a node up in an edge costs about as much as counting this many incidences.
    private static var lookupCost: Int { 8 }
    /// Below this many incidences, counting them all is quicker than looking for hubs.
    private static var hubWorkMin: Int { 256 }

    /// For each edge. The caller sets those of `found` back to 0.
    var counts: [Int32]
    /// Begins with the edges that may be s-adjacent.
    private(set) var found: [Int32]
    private var hubs: [Int32] = []

    init(edges: Int) {
        counts = Array(repeating: 0, count: edges)
        found = Array(repeating: 0, count: edges + 1)
    }

    /// Returns how many edges it has found. The edge itself may be among them.
    @inline(__always)
    mutating func count(
        around edge: Int, s: Int, members: Csr, memberships: Csr, watch: inout Watch
    ) throws(KernelError) -> Int {
        let nodes = members.neighbours(edge)
        if nodes.count < s { return 0 }
        if s > 1 { chooseHubs(among: nodes, limit: s - 1, memberships: memberships) }
        var (total, nextHub) = (0, 0)
        for index in nodes.indices {
            if nextHub < hubs.count, hubs[nextHub] == nodes[index] {
                nextHub += 1
                continue
            }
            let edges = memberships.neighbours(Int(nodes[index]))
            Self.count(edges, in: &counts, found: &found, total: &total)
            try watch.worked(edges.count)
        }
        for hub in hubs {
            for index in 0..<total where members.position(from: Int(found[index]), to: Int(hub)) != nil {
                counts[Int(found[index])] += 1
            }
        }
        return total
    }

    @inline(__always)
    private static func count(
        _ edges: Span<Int32>, in all: inout [Int32], found: inout [Int32], total: inout Int
    ) {
        var counts = all.mutableSpan
        var found = found.mutableSpan
        for index in edges.indices {
            let edge = edges[index]
            found[total] = edge
            total &+= counts[Int(edge)] == 0 ? 1 : 0
            counts[Int(edge)] &+= 1
        }
    }

    /// An s-adjacent edge is still found if s - 1 nodes are left out. Leaving out those with very many edges
    /// keeps the time from growing with the square of their degree.
    private mutating func chooseHubs(among nodes: Span<Int32>, limit: Int, memberships: Csr) {
        hubs.removeAll(keepingCapacity: true)
        var (work, most) = (0, 0)
        for index in nodes.indices {
            let degree = memberships.degree(Int(nodes[index]))
            work += degree
            most = max(most, degree)
        }
        if most < Self.hubWorkMin { return }
        var byDegree: [(degree: Int, node: Int32)] = []
        for index in nodes.indices { byDegree.append((memberships.degree(Int(nodes[index])), nodes[index])) }
        byDegree.sort { $0.degree > $1.degree }
        var chosen = 0
        for index in 0..<limit {
            work -= byDegree[index].degree
            if byDegree[index].degree > Self.lookupCost * work { chosen = index + 1 }
        }
        hubs = byDegree[..<chosen].map(\.node).sorted()
    }
}

/// A set of numbers that gives them up in ascending order, much faster than they could be sorted.
///
/// It has a bit for each number, a bit for each word of those that is not 0, and one more such level.
private struct AscendingSet: ~Copyable, ~Escapable {
    private var words: MutableSpan<UInt64>
    /// Where the upper levels begin in `words`.
    private let middle: Int
    private let top: Int

    static func wordCount(below bound: Int) -> Int { bound >> 6 + bound >> 12 + bound >> 18 + 3 }

    @_lifetime(copy zeros)
    init(below bound: Int, zeros: consuming MutableSpan<UInt64>) {
        words = zeros
        middle = bound >> 6 + 1
        top = middle + bound >> 12 + 1
    }

    @inline(__always)
    mutating func insert(_ number: Int) {
        words[number >> 6] |= 1 &<< UInt64(truncatingIfNeeded: number)
        words[middle &+ number >> 12] |= 1 &<< UInt64(truncatingIfNeeded: number >> 6)
        words[top &+ number >> 18] |= 1 &<< UInt64(truncatingIfNeeded: number >> 12)
    }

    @inline(__always)
    mutating func drain(_ body: (Int) -> Void) {
        for high in 0..<words.count - top {
            var upper = take(top &+ high)
            while let block = Self.next(&upper, after: high) {
                var lower = take(middle &+ block)
                while let word = Self.next(&lower, after: block) {
                    var bits = take(word)
                    while let number = Self.next(&bits, after: word) { body(number) }
                }
            }
        }
    }

    @inline(__always)
    private mutating func take(_ index: Int) -> UInt64 {
        defer { words[index] = 0 }
        return words[index]
    }

    /// Removes the lowest bit, and returns its number in a level where `words` words precede these bits.
    @inline(__always)
    private static func next(_ bits: inout UInt64, after words: Int) -> Int? {
        if bits == 0 { return nil }
        defer { bits &= bits &- 1 }
        return words &<< 6 | bits.trailingZeroBitCount
    }
}

/// Some rows of the s-line graph, which joins s-adjacent edges. A weight is the number of shared nodes.
package func lineGraphRows(
    _ rows: Range<Int>, s: Int, weighted: Bool, members: Csr, memberships: Csr, watch: inout Watch
) throws(KernelError) -> CsrArrays {
    let edges = members.nodeCount
    var overlaps = Overlaps(edges: edges)
    var zeros = [UInt64](repeating: 0, count: AscendingSet.wordCount(below: edges))
    var adjacent = AscendingSet(below: edges, zeros: zeros.mutableSpan)
    var (offsets, targets, weights) = ([Int64(0)], [Int32](), [Double]())
    for edge in rows {
        let total = try overlaps.count(
            around: edge, s: s, members: members, memberships: memberships, watch: &watch)
        for index in 0..<total {
            let other = Int(overlaps.found[index])
            if overlaps.counts[other] >= s, other != edge {
                adjacent.insert(other)
            } else {
                overlaps.counts[other] = 0
            }
        }
        adjacent.drain { other in
            targets.append(Int32(truncatingIfNeeded: other))
            if weighted { weights.append(Double(overlaps.counts[other])) }
            overlaps.counts[other] = 0
        }
        offsets.append(Int64(targets.count))
    }
    return CsrArrays(offsets: offsets, targets: targets, weights: weights)
}

/// The component of each edge in the s-line graph, 0 the largest. That graph is not stored.
package func sComponents(
    s: Int, members: Csr, memberships: Csr, watch: inout Watch
) throws(KernelError) -> [Int32] {
    var parents = Array(0..<Int32(members.nodeCount))
    if s == 1 {
        for node in 0..<memberships.nodeCount {
            let edges = memberships.neighbours(node)
            for index in edges.indices.dropFirst() { join(edges[0], edges[index], in: &parents) }
            try watch.worked(edges.count)
        }
    } else {
        var overlaps = Overlaps(edges: members.nodeCount)
        for edge in 0..<members.nodeCount {
            let total = try overlaps.count(
                around: edge, s: s, members: members, memberships: memberships, watch: &watch)
            for index in 0..<total {
                let other = overlaps.found[index]
                if overlaps.counts[Int(other)] >= s, other < edge { join(Int32(edge), other, in: &parents) }
                overlaps.counts[Int(other)] = 0
            }
        }
    }
    // A parent is never greater than its child, so it already points to its root.
    for edge in parents.indices { parents[edge] = parents[Int(parents[edge])] }
    rankLabels(&parents)
    return parents
}

/// Unites two sets by Rem's algorithm, which shortens the paths as it goes.
private func join(_ first: Int32, _ second: Int32, in parents: inout [Int32]) {
    var (high, low) = (Int(first), Int(second))
    while parents[high] != parents[low] {
        if parents[high] < parents[low] { swap(&high, &low) }
        let above = Int(parents[high])
        parents[high] = parents[low]
        high = above
    }
}
