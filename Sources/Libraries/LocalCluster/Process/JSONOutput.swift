internal import FoundationEssentials

/// The output of `--json`. Names are in snake_case as in the control API, times are in microseconds, and all
/// fields are included.
package enum JSONOutput {
    /// - Parameter keepsKeys: whether the value contains data of users, whose keys must not be changed.
    package static func show(_ value: some Encodable, keepsKeys: Bool = false) throws {
        try Screen.show(text(value, on: .many, keepsKeys: keepsKeys) + "\n")
    }

    package enum Lines { case one, many }

    package static func text(_ value: some Encodable, on lines: Lines, keepsKeys: Bool = false) throws
        -> String
    {
        let encoder = JSONEncoder()
        if !keepsKeys { encoder.keyEncodingStrategy = .convertToSnakeCase }
        encoder.dateEncodingStrategy = .iso8601
        encoder.nonConformingFloatEncodingStrategy = .convertToString(
            positiveInfinity: "Infinity", negativeInfinity: "-Infinity", nan: "NaN")
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        if lines == .many { encoder.outputFormatting.insert(.prettyPrinted) }
        // JSON allows some characters in strings on which terminals act.
        return String(decoding: try encoder.encode(value), as: UTF8.self)
            .replacingControls(keepsLines: true, with: \.escapedForJSON)
    }
}
