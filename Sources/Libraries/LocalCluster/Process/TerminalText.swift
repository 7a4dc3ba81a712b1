// Names are chosen by others. They must not move the cursor, change colours, or reorder what stands beside
// them. So all text is escaped where it leaves the process: in results, in errors and in the log.

extension Unicode.Scalar {
    /// Whether a terminal or a pager would act on it, instead of showing it.
    package var controlsTerminal: Bool {
        switch value {
        // After the control characters come the separators of lines, and the overrides of their direction.
        case 0..<0x20, 0x7F...0x9F, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }

    var escapedForJSON: String {
        let digits = String(value, radix: 16)
        return "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
    }
}

extension String {
    /// Spells out what would control a terminal, as in `\r`.
    package func escapingControls(keepsLines: Bool = false) -> String {
        replacingControls(keepsLines: keepsLines) { $0.escaped(asASCII: true) }
    }

    package func replacingControls(keepsLines: Bool = false, with spell: (Unicode.Scalar) -> String) -> String
    {
        func isReplaced(_ scalar: Unicode.Scalar) -> Bool {
            scalar.controlsTerminal && !(keepsLines && scalar == "\n")
        }
        guard unicodeScalars.contains(where: isReplaced) else { return self }
        return unicodeScalars.map { isReplaced($0) ? spell($0) : String($0) }.joined()
    }
}
