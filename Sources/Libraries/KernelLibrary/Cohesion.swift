// The entry points of graph/_kernels/cohesion.py.

import GraphKernels

/// Counts triangles.
@_cdecl("isthmus_triangles")
public func trianglesEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        call.give(
            try triangles(
                call.csr(), incoming: call.csr(), directed: call.bool(),
                rule: TriangleRule(rawValue: call.int())!, part: call.int(), parts: call.int(), watch: &watch)
        )
    }
}

/// Counts the triangles that each node could be in.
@_cdecl("isthmus_possible_triangles")
public func possibleTrianglesEntry(_ frame: UInt) {
    serve(frame) { call, _ in
        call.give(
            possibleTriangles(
                call.csr(), incoming: call.csr(), directed: call.bool(),
                rule: TriangleRule(rawValue: call.int())!))
    }
}

/// Finds the k-cores.
@_cdecl("isthmus_core_numbers")
public func coreNumbersEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        call.give(try coreNumbers(call.csr(), incoming: call.csr(), directed: call.bool(), watch: &watch))
    }
}
