// The entry points of graph/_kernels/blocks.py.

import GraphKernels

/// Counts the ends of a block.
@_cdecl("isthmus_add_degrees")
public func addDegreesEntry(_ frame: UInt) {
    serve(frame) { call, _ throws(KernelError) in
        let ends = call.input(Int32.self)
        var counts = call.output(Int64.self)
        try addDegrees(ends, to: &counts)
    }
}

/// Adds the weights of a block.
@_cdecl("isthmus_add_strengths")
public func addStrengthsEntry(_ frame: UInt) {
    serve(frame) { call, _ throws(KernelError) in
        let edges = call.edges()
        var sums = call.output(Double.self)
        try addStrengths(edges, to: &sums)
    }
}

/// Joins the ends of a block in a forest.
@_cdecl("isthmus_join")
public func joinEntry(_ frame: UInt) {
    serve(frame) { call, _ throws(KernelError) in
        let edges = call.edges()
        var forest = call.output(Int32.self)
        try join(edges, in: &forest)
    }
}

/// Turns a forest into labels.
@_cdecl("isthmus_flatten")
public func flattenEntry(_ frame: UInt) {
    serve(frame) { call, _ in
        var forest = call.output(Int32.self)
        flatten(&forest)
    }
}

/// Sends ranks along a block.
@_cdecl("isthmus_spread_ranks")
public func spreadRanksEntry(_ frame: UInt) {
    serve(frame) { call, _ throws(KernelError) in
        let edges = call.edges()
        let directed = call.bool()
        let shares = call.input(Double.self)
        var received = call.output(Double.self)
        try spreadRanks(edges, directed: directed, shares: shares, to: &received)
    }
}
