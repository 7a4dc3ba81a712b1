// Quantities as people read and type them.

/// Formats a number that is stored in thousandths, without trailing zeros: "0.25", "2".
package func decimal(thousandths amount: UInt64) -> String {
    let (whole, rest) = amount.quotientAndRemainder(dividingBy: 1_000)
    if rest == 0 { return "\(whole)" }
    var digits = String(1_000 + rest).dropFirst()
    while digits.last == "0" { digits = digits.dropLast() }
    return "\(whole).\(digits)"
}

package enum SizeStyle {
    /// Rounded down, in powers of two: "1.5 GiB".
    case message
    /// Rounded down, in powers of ten, and always with a decimal, so that columns line up: "2.0 MB".
    case table
    /// As a user may have written it: "2 GiB" or "1.5 GB". It is in bytes if no unit fits.
    case exact
}

package func sizeText(_ count: some BinaryInteger, _ style: SizeStyle = .message) -> String {
    let bytes = UInt64(clamping: count)
    func units(_ base: UInt64, _ names: String...) -> [(name: String, size: UInt64)] {
        zip(names, sequence(first: base) { $0 * base }).filter { $1 <= bytes }
    }
    let binary = units(1_024, "KiB", "MiB", "GiB", "TiB")
    let metric = units(1_000, "kB", "MB", "GB", "TB")
    let unit =
        switch style {
        case .message: binary.last
        case .table: metric.last
        case .exact: binary.last { bytes % $0.size == 0 } ?? metric.last { bytes % ($0.size / 10) == 0 }
        }
    guard let (name, size) = unit else { return "\(count) \(style == .table ? "B" : "bytes")" }
    let tenth = bytes % size * 10 / size
    return tenth == 0 && style != .table ? "\(bytes / size) \(name)" : "\(bytes / size).\(tenth) \(name)"
}

/// Reads a duration such as "250ms" or "1.5 h"; a bare number means seconds. The caller checks the range.
package func typedSeconds(_ text: String) -> Double? {
    let milliseconds: [String: Double] = [
        "": 1_000, "ms": 1, "s": 1_000, "m": 60_000, "min": 60_000, "h": 3_600_000, "d": 86_400_000,
    ]
    let name = String(text.reversed().prefix(while: \.isLetter).reversed())
    var number = text.dropLast(name.count)
    while number.last == " " { number.removeLast() }
    guard let count = Double(number), let unit = milliseconds[name] else { return nil }
    return count * unit / 1_000
}
