/// The cells of so many points are computed before any is counted. The first loop then has no branches, and
/// the second so few instructions that the processor waits for many cells of the grid at once.
private let pointsPerBlock = 1024

/// Adds each point within the bounds to its cell. One on an upper bound is in the last cell.
package func countPoints(
    x: Span<Double>, y: Span<Double>, on canvas: Canvas, into tally: inout GridTally, watch: inout Watch
) throws(KernelError) {
    guard x.count == y.count else { throw .refused("the columns have different lengths") }
    try tally.validate(rows: x.count, cells: canvas.cells)
    var block = [Int32](repeating: 0, count: pointsPerBlock)
    for first in stride(from: 0, to: x.count, by: pointsPerBlock) {
        let rows = first..<min(first + pointsPerBlock, x.count)
        var cells = block.mutableSpan
        findCells(x: x.extracting(rows), y: y.extracting(rows), on: canvas, into: &cells)
        let found = cells.span
        tally.add(rows.count, first: first, step: 1) { Int(found[$0]) }
        try watch.worked(rows.count)
    }
}

@inline(never)
private func findCells(
    x: Span<Double>, y: Span<Double>, on canvas: Canvas, into cells: inout MutableSpan<Int32>
) {
    let canvas = canvas
    for index in 0..<min(x.count, y.count, cells.count) {
        cells[index] = canvas.cell(x: x[index], y: y[index])
    }
}
