// The elements of arrays of texts and times, and the columns of frames.

extension NeutralValue {
    private static let frameKey = "isthmus.frame"

    /// The form of columns that Python turns into a data frame.
    package static func frame(_ columns: [NeutralPair]) -> NeutralValue {
        .map([NeutralPair(.string(frameKey), .map(columns))])
    }

    /// The entries of a dictionary, or the columns of a frame; nil for other values.
    package var entries: [NeutralPair]? {
        guard case .map(let pairs) = self else { return nil }
        guard pairs.count == 1 else { return pairs }
        if NeutralDate(self) != nil || Duration(form: self) != nil { return nil }
        return frameColumns ?? otherEntries ?? pairs
    }

    var frameColumns: [NeutralPair]? {
        guard case .map(let pairs) = self, pairs.count == 1, case .map(let columns)? = self[Self.frameKey]
        else {
            return nil
        }
        return columns
    }

    /// NumPy pads each element of an array of texts or bytes with zeros.
    static func unpadded<Unit: FixedWidthInteger>(_ units: [Unit], width: Int) -> [ArraySlice<Unit>] {
        stride(from: 0, to: units.count, by: width).map { start in
            var element = units[start..<(start + width)]
            while element.last == 0 { element.removeLast() }
            return element
        }
    }

    static func texts(_ units: [UInt32], width: Int) throws(NeutralError) -> [NeutralValue] {
        var texts: [NeutralValue] = []
        for element in unpadded(units, width: width) {
            guard let text = String(validating: element, as: UTF32.self) else {
                throw NeutralError(path: "[\(texts.count)]", "a text that is not valid Unicode")
            }
            texts.append(.string(text))
        }
        return texts
    }
}

/// The unit of a `datetime64` or `timedelta64`, such as `[25s]`.
struct ArrayTimeUnit {
    private enum Base {
        case months(Int128)
        case days(Int128)
        /// So many microseconds, divided by `per`.
        case microseconds(Int128, per: Int128)
    }

    private static let bases: [Substring: Base] = [
        "Y": .months(12), "M": .months(1), "W": .days(7), "D": .days(1),
        "h": .microseconds(3_600_000_000, per: 1), "m": .microseconds(60_000_000, per: 1),
        "s": .microseconds(1_000_000, per: 1), "ms": .microseconds(1_000, per: 1),
        "us": .microseconds(1, per: 1), "ns": .microseconds(1, per: 1_000),
        "ps": .microseconds(1, per: 1_000_000), "fs": .microseconds(1, per: 1_000_000_000),
        "as": .microseconds(1, per: 1_000_000_000_000),
    ]

    private let dtype: String
    private let base: Base?
    /// It has at most 9 digits, so no product in `time` overflows.
    private let multiple: Int128

    /// `dtype` has been checked by `ArrayElementType`.
    init(_ dtype: String) {
        let unit = dtype.dropFirst("<M8[".count).dropLast()
        let digits = unit.prefix { $0.isNumber }
        self.dtype = dtype
        base = Self.bases[unit[digits.endIndex...]]
        multiple = Int128(Int(digits) ?? 1)
    }

    /// An element of a `datetime64`: a date if the unit is a day or longer, otherwise a point in time in UTC.
    func time(_ count: Int64) throws(NeutralError) -> NeutralValue {
        if count == .min { return .null }
        let units = Int128(count) * multiple
        let date: NeutralDate?
        switch base {
        case .months(let size):
            let months = Int(clamping: units * size + 1_970 * 12)
            date = NeutralDate(year: months / 12, month: months % 12 + 1, day: 1)
        case .days(let size): date = NeutralDate(daysSince1970: Int(clamping: units * size))
        case .microseconds(let size, let per):
            let (whole, rest) = (units * size).quotientAndRemainder(dividingBy: per)
            return .instant(try NeutralInstant(microseconds: Int64(clamping: rest < 0 ? whole - 1 : whole)))
        case nil: throw withoutLength
        }
        guard let date else { throw NeutralError("a date that is not in the years 1 to 9999") }
        return date.neutral
    }

    /// An element of a `timedelta64`; nil if it is missing.
    func duration(_ count: Int64) throws(NeutralError) -> Duration? {
        if count == .min { return nil }
        let microsecond: Int128 = 1_000_000_000_000
        let unit: Int128
        switch base {
        case .days(let size): unit = size * Int128(NeutralDate.microsecondsPerDay) * microsecond
        case .microseconds(let size, let per): unit = size * microsecond / per
        case .months, nil: throw withoutLength
        }
        let (attoseconds, overflows) = (Int128(count) * multiple).multipliedReportingOverflow(by: unit)
        if overflows { throw Duration.tooLong }
        return Duration(attoseconds: attoseconds)
    }

    private var withoutLength: NeutralError {
        NeutralError("the unit of dtype \"\(dtype)\" has no fixed length: convert it with astype in Python")
    }
}
