/// A graph in compressed sparse rows, in memory that belongs to someone else.
///
/// The nodes are `0..<nodeCount`. Each row is sorted and has no repeats. An undirected graph has both
/// directions of each edge, and a loop once. Kernels rely on this; `validate` checks it.
package struct Csr: ~Escapable {
    /// Where each row begins in `targets`, followed by the end of the last one.
    package let offsets: Span<Int64>
    package let targets: Span<Int32>
    /// One for each target. Empty if every edge counts as 1.
    package let weights: Span<Double>

    @_lifetime(copy offsets, copy targets, copy weights)
    package init(offsets: Span<Int64>, targets: Span<Int32>, weights: Span<Double>) {
        self.offsets = offsets
        self.targets = targets
        self.weights = weights
    }

    package var nodeCount: Int { offsets.count - 1 }
    package var isWeighted: Bool { !weights.isEmpty }

    /// The positions of a node's edges in `targets` and `weights`.
    @inline(__always)
    package func row(_ node: Int) -> Range<Int> { Int(offsets[node])..<Int(offsets[node &+ 1]) }

    /// The length of a node's row.
    @inline(__always)
    package func degree(_ node: Int) -> Int { Int(offsets[node &+ 1] &- offsets[node]) }

    /// The targets of a node's edges. A loop over its indices needs no further bounds checks.
    @inline(__always)
    @_lifetime(copy self)
    package func neighbours(_ node: Int) -> Span<Int32> { targets.extracting(row(node)) }

    /// The weight of the edge at a position.
    @inline(__always)
    package func weight(at position: Int) -> Double { weights.isEmpty ? 1 : weights[position] }
}

/// Compressed sparse rows that own their memory.
package struct CsrArrays: Sendable, Equatable {
    package var offsets: [Int64]
    package var targets: [Int32]
    package var weights: [Double]

    package init(offsets: [Int64], targets: [Int32], weights: [Double] = []) {
        self.offsets = offsets
        self.targets = targets
        self.weights = weights
    }

    /// Zeros, for a kernel to fill.
    package init(nodes: Int, entries: Int, weighted: Bool) {
        offsets = Array(repeating: 0, count: nodes + 1)
        targets = Array(repeating: 0, count: entries)
        weights = Array(repeating: 0, count: weighted ? entries : 0)
    }

    /// What kernels read.
    package var view: Csr {
        @_lifetime(borrow self)
        borrowing get { Csr(offsets: offsets.span, targets: targets.span, weights: weights.span) }
    }

    /// Lets a kernel write the arrays.
    package mutating func fill<Value, Failure>(
        _ body: (inout MutableCsr) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        // A span of one field would lock all of `self`.
        var (offsets, targets, weights) = (offsets, targets, weights)
        self = CsrArrays(offsets: [], targets: [])
        defer { self = CsrArrays(offsets: offsets, targets: targets, weights: weights) }
        var rows = MutableCsr(
            offsets: offsets.mutableSpan, targets: targets.mutableSpan, weights: weights.mutableSpan)
        return try body(&rows)
    }
}

/// Memory for compressed sparse rows that a kernel writes.
package struct MutableCsr: ~Copyable, ~Escapable {
    package var offsets: MutableSpan<Int64>
    package var targets: MutableSpan<Int32>
    package var weights: MutableSpan<Double>

    @_lifetime(copy offsets, copy targets, copy weights)
    package init(
        offsets: consuming MutableSpan<Int64>, targets: consuming MutableSpan<Int32>,
        weights: consuming MutableSpan<Double>
    ) {
        self.offsets = offsets
        self.targets = targets
        self.weights = weights
    }
}

/// Edges in any order, possibly with repeats.
package struct EdgeList: ~Escapable {
    package let sources: Span<Int32>
    package let targets: Span<Int32>
    /// Empty if every edge counts as 1.
    package let weights: Span<Double>

    @_lifetime(copy sources, copy targets, copy weights)
    package init(sources: Span<Int32>, targets: Span<Int32>, weights: Span<Double>) {
        precondition(sources.count == targets.count && (weights.isEmpty || weights.count == sources.count))
        self.sources = sources
        self.targets = targets
        self.weights = weights
    }
}
