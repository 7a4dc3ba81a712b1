// The entry points of graph/_kernels/building.py.

import GraphKernels

/// Makes rows from edges.
@_cdecl("isthmus_build")
public func buildEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        let edges = call.edges()
        let (directed, repeats) = (call.bool(), Repeats(rawValue: call.int())!)
        var rows = call.mutableCsr()
        call.give(try buildRows(edges, directed: directed, repeats: repeats, into: &rows, watch: &watch))
    }
}

/// Reverses all edges.
@_cdecl("isthmus_transpose")
public func transposeEntry(_ frame: UInt) {
    serve(frame) { call, _ in
        let graph = call.csr()
        var rows = call.mutableCsr()
        transpose(graph, into: &rows)
    }
}

/// Checks rows that come from outside.
@_cdecl("isthmus_validate")
public func validateEntry(_ frame: UInt) {
    serve(frame) { call, _ throws(KernelError) in
        try validate(call.csr(), columns: call.int(), symmetric: call.bool())
    }
}

/// Finds the nodes with loops.
@_cdecl("isthmus_loops")
public func loopsEntry(_ frame: UInt) {
    serve(frame) { call, _ in
        call.give(loops(call.csr()))
    }
}

/// Adds the weights of each row.
@_cdecl("isthmus_row_sums")
public func rowSumsEntry(_ frame: UInt) {
    serve(frame) { call, _ in
        call.give(rowSums(call.csr(), loopsTwice: call.bool()))
    }
}

/// Keeps the edges between some nodes.
@_cdecl("isthmus_subgraph")
public func subgraphEntry(_ frame: UInt) {
    serve(frame) { call, _ throws(KernelError) in
        call.give(try subgraph(call.csr(), of: call.input(Int32.self)))
    }
}
