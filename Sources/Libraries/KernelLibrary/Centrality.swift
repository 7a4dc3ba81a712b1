// The entry points of graph/_kernels/centrality.py.

import GraphKernels

/// Computes PageRank.
@_cdecl("isthmus_pagerank")
public func pagerankEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        let graph = call.csr()
        let incoming = call.csr()
        var settings = RankSettings(damping: call.double(), tolerance: call.double(), rounds: call.int())
        settings.extrapolates = call.bool()
        settings.personalization = call.copy(Double.self)
        settings.dangling = call.copy(Double.self)
        settings.start = call.copy(Double.self)
        let result = try pageRank(graph, incoming: incoming, settings: settings, watch: &watch)
        call.give(result.ranks)
        call.give(result.rounds)
        call.give(result.change)
    }
}

/// Adds the shares of the shortest paths from some sources.
@_cdecl("isthmus_betweenness")
public func betweennessEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        var steps = call.output(PathStep.self)
        call.give(
            try betweenness(
                call.csr(), incoming: call.csr(), from: call.input(Int32.self), endpoints: call.bool(),
                steps: &steps, watch: &watch))
    }
}

/// Adds the distances from some sources.
@_cdecl("isthmus_distance_sums")
public func distanceSumsEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        let sums = try distanceSums(call.csr(), from: call.input(Int32.self), watch: &watch)
        call.give(sums.map { Int64($0.reached) })
        call.give(sums.map(\.total))
        call.give(sums.map(\.harmonic))
        call.give(sums.map(\.farthest))
    }
}
