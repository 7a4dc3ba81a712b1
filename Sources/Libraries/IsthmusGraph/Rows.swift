import GraphKernels

/// The edges of a graph, between the numbers of its nodes.
struct Rows: Sendable {
    private(set) var forward: CsrArrays
    /// The edges by target. In an undirected graph, it shares the memory of `forward`.
    private(set) var backward: CsrArrays
    let isDirected: Bool

    init(_ forward: CsrArrays, backward: CsrArrays? = nil, directed: Bool) {
        self.forward = forward
        self.backward = backward ?? (directed ? CsrArrays(transposing: forward.view) : forward)
        isDirected = directed
    }

    var nodeCount: Int { forward.offsets.count - 1 }
    var reversed: Rows { Rows(backward, backward: forward, directed: isDirected) }

    func with(weights: Bool) -> Rows {
        var rows = self
        if !weights { (rows.forward.weights, rows.backward.weights) = ([], []) }
        return rows
    }

    func sums(_ direction: EdgeDirection) -> [Double] {
        let first = direction == .in ? backward : forward
        let sums = rowSums(first.view, loopsTwice: !isDirected)
        guard isDirected, direction == .all else { return sums }
        return zip(sums, rowSums(backward.view, loopsTwice: false)).map { $0 + $1 }
    }
}

/// Runs a kernel, which stops when the Swift task is cancelled. `name` describes a node for a message.
func runKernel<Value>(
    naming name: (Int) -> String = { "\($0)" }, _ kernel: (inout Watch) throws(KernelError) -> Value
) throws -> Value {
    var watch = Watch { _ in !Task.isCancelled }
    do throws(KernelError) {
        return try kernel(&watch)
    } catch {
        switch error {
        case .stopped: throw CancellationError()
        case .refused(let reason): throw GraphError(reason)
        case .edge(let source, let target, let problem):
            throw GraphError("the edge from \(name(source)) to \(name(target)) \(problem)")
        case .repeatedEdge(let source, let target, let first, let second):
            throw GraphError(
                "the edge from \(name(source)) to \(name(target)) has the weights \(first) and \(second): "
                    + "say which counts, with `repeats:` .sum, .min, .max, .first or .last")
        }
    }
}

extension NodeIDs {
    /// Runs a kernel. Its errors name nodes by these ids.
    func run<Value>(_ kernel: (inout Watch) throws(KernelError) -> Value) throws -> Value {
        try runKernel(naming: { String(reflecting: all[$0]) }, kernel)
    }
}
