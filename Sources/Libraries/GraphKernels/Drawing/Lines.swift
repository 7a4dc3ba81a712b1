/// The straight lines from (`x0`, `y0`) to (`x1`, `y1`).
package struct Segments: ~Escapable {
    let x0: Span<Double>
    let y0: Span<Double>
    let x1: Span<Double>
    let y1: Span<Double>

    @_lifetime(copy x0, copy y0, copy x1, copy y1)
    package init(x0: Span<Double>, y0: Span<Double>, x1: Span<Double>, y1: Span<Double>) {
        self.x0 = x0
        self.y0 = y0
        self.x1 = x1
        self.y1 = y1
    }
}

/// Adds each line to the cells that Bresenham's algorithm gives it, with those of both ends.
///
/// The ends are not moved to the bounds, so a line takes the same cells in each tile that it crosses.
package func countLines(
    _ lines: Segments, on canvas: Canvas, into tally: inout GridTally, watch: inout Watch
) throws(KernelError) {
    let rows = lines.x0.count
    guard lines.y0.count == rows, lines.x1.count == rows, lines.y1.count == rows else {
        throw .refused("the columns have different lengths")
    }
    try tally.validate(rows: rows, cells: canvas.cells)
    for row in 0..<rows {
        let walks = walks(x: (lines.x0[row], lines.x1[row]), y: (lines.y0[row], lines.y1[row]), on: canvas)
        let stroke = walks.flatMap { x, y in x.length >= y.length ? Stroke(x, y) : Stroke(y, x) }
        if let stroke { add(stroke, row: row, to: &tally) }
        try watch.worked(stroke?.count ?? 0)
    }
}

/// On its own, this loop keeps all that it needs in registers.
@inline(never)
private func add(_ stroke: Stroke, row: Int, to tally: inout GridTally) {
    let stroke = stroke
    tally.add(stroke.count, first: row, step: 0) { stroke.cell(at: $0) }
}

/// The way of a line along one axis, in cells. It may begin and end outside the grid.
private struct Walk {
    let start: Int
    let length: Int
    let direction: Int
    let cells: Int
    /// The difference between the numbers of neighbouring cells.
    let stride: Int

    init(from start: Int, to end: Int, cells: Int, stride: Int) {
        (self.start, self.cells, self.stride) = (start, cells, stride)
        (length, direction) = (abs(end - start), end < start ? -1 : 1)
    }

    /// Its share of the number of a cell.
    func number(after steps: Int) -> Int { (start + steps * direction) * stride }

    /// The first and the last step that is on the grid.
    var visible: (first: Int, last: Int) {
        let entry = direction > 0 ? -start : start - (cells - 1)
        return (max(entry, 0), min(entry + cells - 1, length))
    }
}

/// A line that reaches further than so many cells is shortened first, so that its steps fit into integers.
private let reachMax = 0x1p48

@inline(__always)
private func walks(x: (Double, Double), y: (Double, Double), on canvas: Canvas) -> (Walk, Walk)? {
    guard x.0.isFinite, x.1.isFinite, y.0.isFinite, y.1.isFinite,
        max(x.0, x.1) >= canvas.x.low, min(x.0, x.1) <= canvas.x.high,
        max(y.0, y.1) >= canvas.y.low, min(y.0, y.1) <= canvas.y.high
    else { return nil }
    var (start, end) = (SIMD2(x.0, y.0), SIMD2(x.1, y.1))
    if !(isInReach(start, of: canvas) && isInReach(end, of: canvas)) {
        start = shortened(start, towards: end, on: canvas)
        end = shortened(end, towards: start, on: canvas)
        guard isInReach(start, of: canvas), isInReach(end, of: canvas) else { return nil }
    }
    let (across, up) = (canvas.x, canvas.y)
    return (
        Walk(from: cell(start.x, across), to: cell(end.x, across), cells: across.cells, stride: 1),
        Walk(from: cell(start.y, up), to: cell(end.y, up), cells: up.cells, stride: canvas.rowLength)
    )
}

@inline(__always)
private func isInReach(_ point: SIMD2<Double>, of canvas: Canvas) -> Bool {
    abs(canvas.x.position(point.x)) <= reachMax && abs(canvas.y.position(point.y)) <= reachMax
}

/// Moves an end along its line until it is well within reach, if the line comes that near.
private func shortened(_ end: SIMD2<Double>, towards other: SIMD2<Double>, on canvas: Canvas) -> SIMD2<Double>
{
    var end = end
    for (index, axis) in [canvas.x, canvas.y].enumerated() {
        let reach = (axis.high - axis.low) / Double(axis.cells) * (reachMax / 4)
        let edge = min(max(end[index], axis.low - reach), axis.high + reach)
        guard edge != end[index] else { continue }
        // Halves cannot overflow. The other end is the nearer one, or no worse, so it is the origin.
        let half = end / 2 - other / 2
        end = other + (edge - other[index]) * (half / half[index])
        end[index] = edge
    }
    return end
}

@inline(__always)
private func cell(_ coordinate: Double, _ axis: CanvasAxis) -> Int {
    if coordinate >= axis.low && coordinate <= axis.high { return Int(axis.cell(coordinate)) }
    let outside = Int(axis.position(coordinate).rounded(.down))
    return coordinate < axis.low ? min(outside, -1) : max(outside, axis.cells)
}

/// The steps of a line along its longer axis that are on the grid.
///
/// After k steps, the line has gone (2k × minor + major - tie) / (2 × major) cells along the shorter axis. So
/// it can begin at any step, and no step waits for the one before. A tie goes the same way from both ends.
private struct Stroke {
    private static var fractionBits: Int { 40 }

    let count: Int
    private let start: Int
    private let forward: Int
    private let sideways: Int
    /// Of the shorter axis, in fixed point.
    private let offset: Int
    private let slope: Int
    /// On a line of many million cells, rounding might lead one cell further than this, and off the grid.
    private let asideMax: Int

    @inline(__always)
    init?(_ major: Walk, _ minor: Walk) {
        var (first, last) = major.visible
        let (entry, exit) = minor.visible
        guard first <= last, entry <= exit else { return nil }
        let (rise, run) = (2 * minor.length, max(2 * major.length, 1))
        let bias = major.length - (major.direction > 0 ? 0 : 1)
        if entry > 0 {
            first = max(first, divide(entry, times: run, plus: rise - 1 - bias, by: rise).quotient)
        }
        if exit < minor.length {
            last = min(last, divide(exit + 1, times: run, plus: -1 - bias, by: rise).quotient)
        }
        guard first <= last else { return nil }
        let (aside, rest) = first == 0 ? (0, bias) : divide(first, times: rise, plus: bias, by: run)
        count = last - first + 1
        (forward, sideways) = (major.direction * major.stride, minor.direction * minor.stride)
        start = major.number(after: first) + minor.number(after: aside)
        // The half keeps a position that is a whole number from being rounded below it.
        let unit = Double(1 << Self.fractionBits) / Double(run)
        (offset, slope) = (Int((Double(rest) + 0.5) * unit), Int(Double(rise) * unit))
        asideMax = exit - aside
    }

    @inline(__always)
    func cell(at index: Int) -> Int {
        start &+ index &* forward &+ min((offset &+ index &* slope) &>> Self.fractionBits, asideMax)
            &* sideways
    }
}

private func divide(
    _ number: Int, times factor: Int, plus summand: Int, by divisor: Int
) -> (quotient: Int, remainder: Int) {
    let dividend = Int128(number) * Int128(factor) + Int128(summand)
    let (quotient, remainder) = dividend.quotientAndRemainder(dividingBy: Int128(divisor))
    return (Int(quotient), Int(remainder))
}
