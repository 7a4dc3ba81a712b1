// The entry points of viz/_grids.py and viz/_shading.py.

import GraphKernels

extension Call {
    /// Seven numbers: the bounds of x, those of y, the width, the height and the length of a row.
    fileprivate func canvas() throws(KernelError) -> Canvas {
        let (x0, x1, y0, y1) = (double(), double(), double(), double())
        return try Canvas(
            x: CanvasAxis(low: x0, high: x1, cells: int()), y: CanvasAxis(low: y0, high: y1, cells: int()),
            rowLength: int())
    }

    /// A reduction, three arrays to read and two to write.
    @_lifetime(borrow self)
    fileprivate func tally() -> GridTally {
        guard let reduction = GridTally.Reduction(rawValue: int()) else {
            fatalError("there is no such reduction")
        }
        return GridTally(
            reduction, values: input(Double.self), categories: input(Int32.self), palette: input(UInt8.self),
            counts: output(Int32.self), sums: output(Double.self))
    }
}

/// Adds points to a grid.
@_cdecl("isthmus_count_points")
public func countPointsEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        let x = call.input(Double.self)
        let y = call.input(Double.self)
        let canvas = try call.canvas()
        var tally = call.tally()
        try countPoints(x: x, y: y, on: canvas, into: &tally, watch: &watch)
    }
}

/// Adds lines to a grid.
@_cdecl("isthmus_count_lines")
public func countLinesEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        let lines = Segments(
            x0: call.input(Double.self), y0: call.input(Double.self),
            x1: call.input(Double.self), y1: call.input(Double.self))
        let canvas = try call.canvas()
        var tally = call.tally()
        try countLines(lines, on: canvas, into: &tally, watch: &watch)
    }
}

/// Paints discs on an image.
@_cdecl("isthmus_draw_discs")
public func drawDiscsEntry(_ frame: UInt) {
    serve(frame) { call, watch throws(KernelError) in
        let cells = call.input(Int64.self)
        let colors = call.input(UInt8.self)
        let (radius, width) = (call.double(), call.int())
        var image = call.output(UInt8.self)
        try drawDiscs(around: cells, colors: colors, radius: radius, width: width, on: &image, watch: &watch)
    }
}
