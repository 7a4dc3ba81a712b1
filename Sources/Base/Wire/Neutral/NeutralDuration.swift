// A duration is whole seconds and attoseconds, so that it is exact between Swift programs too.

extension Duration: NeutralRepresentable, NeutralInitializable {
    private static let tag = "isthmus.duration"
    private static let attosecondsPerSecond: Int128 = 1_000_000_000_000_000_000

    /// Nil unless the value is the neutral form of a duration.
    package init?(form value: NeutralValue) {
        guard let parts = value.list(tagged: Self.tag), parts.count == 2, case .int(let seconds) = parts[0],
            case .int(let rest) = parts[1]
        else { return nil }
        self.init(attoseconds: Int128(seconds) * Self.attosecondsPerSecond + Int128(rest))
    }

    package init(_ value: NeutralValue) throws {
        if let duration = Duration(form: value) {
            self = duration
        } else if case .array(let halves) = value, halves.count == 2,
            let high = try? halves[0].decoded(as: Int64.self),
            let low = try? halves[1].decoded(as: UInt64.self)
        {
            // Release 7a726401 wrote the two halves of `Codable`, which may still be in a queue or a batch.
            self.init(attoseconds: Int128(high) << 64 | Int128(low))
        } else {
            throw NeutralError("\(value.kind) where a duration is expected")
        }
    }

    package func neutralValue(_ dependencies: NeutralDependencies) throws -> NeutralValue { try form() }

    func form() throws(NeutralError) -> NeutralValue {
        let (whole, rest) = attoseconds.quotientAndRemainder(dividingBy: Self.attosecondsPerSecond)
        guard let seconds = Int64(exactly: whole) else { throw Self.tooLong }
        return .tagged(Self.tag, .array([.int(seconds), .int(Int64(rest))]))
    }

    static var tooLong: NeutralError { NeutralError("a duration whose seconds do not fit into 64 bits") }

    /// Decimal zeros are cancelled first, so that 1,100 ms are the `Double` that is written 1.1.
    var inSeconds: Double {
        var (units, perSecond) = (attoseconds, Self.attosecondsPerSecond)
        while perSecond > 1, units.isMultiple(of: 1_000) {
            (units, perSecond) = (units / 1_000, perSecond / 1_000)
        }
        return Double(units) / Double(perSecond)
    }
}
