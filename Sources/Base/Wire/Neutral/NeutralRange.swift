// `Codable` writes a range as the list of its bounds, which Python would take for its elements.

extension NeutralValue {
    /// The form of Python's `range`. Throws for the ranges that Python does not have.
    static func range(_ range: some Encodable, at path: [any CodingKey]) throws(NeutralError) -> NeutralValue
    {
        guard let parts = try (range as? any IntegerRange)?.parts() else {
            throw NeutralError(
                path: pathText(path),
                "Python has no \(type(of: range)): pass its bounds, or as an index a PythonSlice")
        }
        return .tagged("isthmus.range", .array(parts))
    }
}

private protocol IntegerRange {
    /// The bounds, and whether the upper one is included. Adding one to that could overflow.
    func parts() throws(NeutralError) -> [NeutralValue]
}

extension Range: IntegerRange where Bound: BinaryInteger & Encodable {
    fileprivate func parts() throws(NeutralError) -> [NeutralValue] {
        [try NeutralValue(encoding: lowerBound), try NeutralValue(encoding: upperBound), .bool(false)]
    }
}

extension ClosedRange: IntegerRange where Bound: BinaryInteger & Encodable {
    fileprivate func parts() throws(NeutralError) -> [NeutralValue] {
        [try NeutralValue(encoding: lowerBound), try NeutralValue(encoding: upperBound), .bool(true)]
    }
}
