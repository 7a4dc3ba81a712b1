/// Adds the rows of a table to cells of a grid, which has the channels of a cell side by side.
package struct GridTally: ~Copyable, ~Escapable {
    package enum Reduction: Int {
        /// The count, in `counts`.
        case count
        /// The count and the sum of the finite values, in `sums`.
        case values
        /// The count of each category, in `counts`.
        case categories
        /// The count and the sums of red, green and blue of the categories, in `sums`.
        case colors
    }

    private let reduction: Reduction
    private let channels: Int
    private let values: Span<Double>
    /// A row with a negative one is left out.
    private let categories: Span<Int32>
    /// Three bytes for each category.
    private let palette: Span<UInt8>
    private var counts: MutableSpan<Int32>
    private var sums: MutableSpan<Double>

    @_lifetime(copy values, copy categories, copy palette, copy counts, copy sums)
    package init(
        _ reduction: Reduction, values: Span<Double>, categories: Span<Int32>, palette: Span<UInt8>,
        counts: consuming MutableSpan<Int32>, sums: consuming MutableSpan<Double>
    ) {
        self.reduction = reduction
        switch reduction {
        case .count: channels = 1
        case .values: channels = 2
        case .categories: channels = palette.count / 3
        case .colors: channels = 4
        }
        self.values = values
        self.categories = categories
        self.palette = palette
        self.counts = counts
        self.sums = sums
    }

    func validate(rows: Int, cells: Int) throws(KernelError) {
        let room = reduction == .count || reduction == .categories ? counts.count : sums.count
        guard room == cells * channels else {
            throw .refused("the grid does not have the size of the canvas")
        }
        guard reduction == .count || rows == (reduction == .values ? values.count : categories.count) else {
            throw .refused("the columns have different lengths")
        }
        var highest: Int32 = -1
        for row in categories.indices { highest = max(highest, categories[row]) }
        guard highest < palette.count / 3 else { throw .refused("the category \(highest) has no colour") }
    }

    /// For each index below `count`, adds the row `first + index * step` to its cell, if that is 0 or more.
    @inline(__always)
    mutating func add(_ count: Int, first: Int, step: Int, to cell: (_ index: Int) -> Int) {
        switch reduction {
        case .count:
            for index in 0..<count {
                let cell = cell(index)
                if cell >= 0 { counts[cell] &+= 1 }
            }
        case .values:
            for index in 0..<count {
                let (at, value) = (2 &* cell(index), values[first &+ index &* step])
                guard at >= 0, value.isFinite else { continue }
                sums[at] += 1
                sums[at &+ 1] += value
            }
        case .categories:
            for index in 0..<count {
                let (cell, category) = (cell(index), Int(categories[first &+ index &* step]))
                if cell >= 0 && category >= 0 { counts[cell &* channels &+ category] &+= 1 }
            }
        case .colors:
            for index in 0..<count {
                let (at, color) = (4 &* cell(index), 3 &* Int(categories[first &+ index &* step]))
                guard at >= 0, color >= 0 else { continue }
                sums[at] += 1
                for channel in 0..<3 { sums[at &+ 1 &+ channel] += Double(palette[color &+ channel]) }
            }
        }
    }
}
