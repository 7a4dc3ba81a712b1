// `Codable` writes a range as the list of its bounds, which Python would take for its elements. So a range of
// integers has the form of Python's `range`. Stored values may still have the list, which `Codable` reads.

let rangeTag = "isthmus.range"

protocol IntegerRange {
    func form() throws(NeutralError) -> NeutralValue
    /// Nil unless the value has the tag of a range.
    init?(form: NeutralValue) throws
}

extension Range: IntegerRange where Bound: BinaryInteger & Codable {
    func form() throws(NeutralError) -> NeutralValue { try .range(lowerBound, upperBound, isClosed: false) }

    init?(form: NeutralValue) throws {
        guard let (lower, end) = try form.rangeBounds() else { return nil }
        self = try Bound(rangeBound: lower)..<Bound(rangeBound: Swift.max(lower, end))
    }
}

extension ClosedRange: IntegerRange where Bound: BinaryInteger & Codable {
    func form() throws(NeutralError) -> NeutralValue { try .range(lowerBound, upperBound, isClosed: true) }

    init?(form: NeutralValue) throws {
        guard let (lower, end) = try form.rangeBounds() else { return nil }
        guard lower < end else { throw NeutralError("an empty range cannot be a ClosedRange: read a Range") }
        self = try Bound(rangeBound: lower)...Bound(rangeBound: end - 1)
    }
}

extension NeutralValue {
    /// The form says whether the upper bound is included, because adding one to it could overflow.
    fileprivate static func range(
        _ lower: some Encodable, _ upper: some Encodable, isClosed: Bool
    ) throws(NeutralError) -> NeutralValue {
        let bounds = [try NeutralValue(encoding: lower), try NeutralValue(encoding: upper)]
        return .tagged(rangeTag, .array(bounds + [.bool(isClosed)]))
    }

    /// The lower bound, and the first number behind the range.
    fileprivate func rangeBounds() throws -> (lower: Int128, end: Int128)? {
        guard let parts = list(tagged: rangeTag), parts.count == 3 else { return nil }
        let upper = try parts[1].decoded(as: Int128.self)
        let (end, overflows) = upper.addingReportingOverflow(parts[2] == .bool(true) ? 1 : 0)
        guard !overflows else { throw NeutralError("the range up to \(upper) is too wide: send its bounds") }
        return (try parts[0].decoded(as: Int128.self), end)
    }
}

extension BinaryInteger {
    fileprivate init(rangeBound bound: Int128) throws {
        guard let exact = Self(exactly: bound) else {
            throw NeutralError("the bound \(bound) of a range does not fit into \(Self.self)")
        }
        self = exact
    }
}
