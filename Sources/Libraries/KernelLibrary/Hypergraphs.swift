// The entry points of graph/_kernels/hypergraphs.py.

import GraphKernels

/// Makes a range of rows of the s-line graph.
@_cdecl("isthmus_line_graph_rows")
public func lineGraphRowsEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        let (rows, s, weighted) = (call.int()..<call.int(), call.int(), call.bool())
        call.give(
            try lineGraphRows(
                rows, s: s, weighted: weighted, members: call.csr(), memberships: call.csr(), watch: &watch))
    }
}

/// Finds the components of the s-line graph.
@_cdecl("isthmus_s_components")
public func sComponentsEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        call.give(try sComponents(s: call.int(), members: call.csr(), memberships: call.csr(), watch: &watch))
    }
}
