/// Python's `start:stop:step`. In a subscript, a range of integers does as well.
public struct PythonSlice: Sendable {
    let parts: [(any Sendable)?]

    /// Python's `:`, which takes everything.
    public static let all = PythonSlice()

    /// Makes a slice. `PythonSlice(by: -1)` is `::-1`, and `PythonSlice(from: 1, to: -1)` is `1:-1`.
    public init(from start: (any Sendable)? = nil, to stop: (any Sendable)? = nil, by step: Int? = nil) {
        parts = [start, stop, step]
    }

    /// Nil if it is no range of integers.
    init?(range: Any?) {
        // No index comes after -1, the last element.
        func after(_ last: Int) -> Int? { last == -1 || last == .max ? nil : last + 1 }
        switch range {
        case let range as Range<Int>: self.init(from: range.lowerBound, to: range.upperBound)
        case let range as ClosedRange<Int>: self.init(from: range.lowerBound, to: after(range.upperBound))
        case let range as PartialRangeFrom<Int>: self.init(from: range.lowerBound)
        case let range as PartialRangeUpTo<Int>: self.init(to: range.upperBound)
        case let range as PartialRangeThrough<Int>: self.init(to: after(range.upperBound))
        default: return nil
        }
    }
}
