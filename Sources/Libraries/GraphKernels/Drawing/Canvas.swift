/// Maps coordinates to the cells along one side of a grid.
package struct CanvasAxis {
    /// Far more than a picture has. It leaves 40 bits for the fraction of a position on a line.
    private static var cellsMax: Int { 1 << 22 }

    let low: Double
    let high: Double
    let cells: Int
    private let scale: Double
    private let shift: Double

    package init(low: Double, high: Double, cells: Int) throws(KernelError) {
        (self.low, self.high, self.cells) = (low, high, cells)
        // This is datashader's arithmetic, so that a point on the edge of a cell falls on the same side.
        let length = high - low
        scale = length.isFinite ? Double(cells) / length : Double(cells) / 2 / (high / 2 - low / 2)
        shift = -low * scale
        guard cells > 0, cells <= Self.cellsMax, low < high, scale > 0, scale.isFinite, shift.isFinite else {
            throw .refused("the range from \(low) to \(high) cannot be divided into \(cells) cells")
        }
    }

    /// The distance from the lower bound, in cells.
    @inline(__always)
    func position(_ coordinate: Double) -> Double { coordinate * scale + shift }

    /// The cell of a coordinate within the bounds. The position of `low` is exactly 0, so none is negative.
    @inline(__always)
    func cell(_ coordinate: Double) -> Double {
        let (position, last) = (position(coordinate), Double(cells &- 1))
        let clamped = position < last ? position : last
        let nearest = (clamped + roundingOffset) - roundingOffset
        return nearest - (nearest > clamped ? 1 : 0)
    }
}

/// Adding this leaves a small number as an integer in the low bits. Unlike a conversion, which may trap, and
/// `rounded`, which is a call on older processors, that lets the compiler use vector instructions.
let roundingOffset = 0x1.8p52

/// A rectangle that is divided into cells. They are numbered by rows, from the lowest y.
package struct Canvas {
    let x: CanvasAxis
    let y: CanvasAxis
    /// The cells of a row in memory, of which the last may be unused.
    let rowLength: Int

    package init(x: CanvasAxis, y: CanvasAxis, rowLength: Int) throws(KernelError) {
        guard rowLength >= x.cells, rowLength <= Int(Int32.max) / y.cells else {
            throw .refused("a grid cannot have \(y.cells) rows of \(rowLength) cells")
        }
        (self.x, self.y, self.rowLength) = (x, y, rowLength)
    }

    var cells: Int { rowLength * y.cells }

    /// The number of a point's cell, or -1 if it lies outside.
    @inline(__always)
    func cell(x pointX: Double, y pointY: Double) -> Int32 {
        var number = y.cell(pointY) * Double(rowLength) + x.cell(pointX)
        number = pointX >= x.low ? number : -1
        number = pointX <= x.high ? number : -1
        number = pointY >= y.low ? number : -1
        number = pointY <= y.high ? number : -1
        return Int32(truncatingIfNeeded: (number + roundingOffset).bitPattern)
    }
}
