// The entry point of graph/_kernels/layout.py.

import GraphKernels

/// Finds a position for each node, and gives their x and their y.
@_cdecl("isthmus_layout")
public func layoutEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        try withUndirected(call, for: "the layout") { graph throws(KernelError) in
            let places = try forceLayout(graph, seed: call.int(), watch: &watch)
            call.give(places.map { $0.x })
            call.give(places.map { $0.y })
        }
    }
}
