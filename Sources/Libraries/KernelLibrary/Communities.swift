// The entry points of graph/_kernels/communities.py.

import GraphKernels

/// Reads a graph as its rows by source and by target, and whether it is directed. Drops the directions.
func withUndirected(
    _ call: Call, for algorithm: String, _ body: (Csr) throws(KernelError) -> Void
) throws(KernelError) {
    let forward = call.csr()
    let backward = call.csr()
    try forward.requireWeights(for: algorithm)
    guard call.bool() else { return try body(forward) }
    let joined = CsrArrays(joining: forward, backward)
    try body(joined.view)
}

/// Finds communities by the Leiden method.
@_cdecl("isthmus_leiden")
public func leidenEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        try withUndirected(call, for: "Leiden") { graph throws(KernelError) in
            let (resolution, seed, count) = (call.double(), call.int(), call.int())
            call.give(try leiden(graph, resolution: resolution, seed: seed, iterations: count, watch: &watch))
        }
    }
}

/// Finds communities by the Louvain method.
@_cdecl("isthmus_louvain")
public func louvainEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        try withUndirected(call, for: "Louvain") { graph throws(KernelError) in
            call.give(try louvain(graph, resolution: call.double(), seed: call.int(), watch: &watch))
        }
    }
}

/// Propagates labels in a random order.
@_cdecl("isthmus_label_propagation")
public func labelPropagationEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        try withUndirected(call, for: "label propagation") { graph throws(KernelError) in
            call.give(try propagateLabels(graph, seed: call.int(), watch: &watch))
        }
    }
}

/// Propagates labels in rounds.
@_cdecl("isthmus_synchronous_labels")
public func synchronousLabelsEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        try withUndirected(call, for: "label propagation") { graph throws(KernelError) in
            call.give(try synchronousLabels(graph, rounds: call.int(), watch: &watch))
        }
    }
}

/// Rates a partition.
@_cdecl("isthmus_modularity")
public func modularityEntry(_ frame: UInt) {
    serve(frame) { call, _ throws(KernelError) in
        try withUndirected(call, for: "modularity") { graph throws(KernelError) in
            call.give(try modularity(graph, labels: call.input(Int32.self), resolution: call.double()))
        }
    }
}
