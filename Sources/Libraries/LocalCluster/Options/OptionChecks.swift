internal import ArgumentParser
package import TaskModel

/// Checks the text values of options. Rejecting an unclear value is better than misinterpreting it.
package enum OptionChecks {
    /// The maximum length of a name, which is shown in listings and logs.
    private static let nameBytesMax = 255

    package static func name(_ value: String?, _ option: String) throws {
        guard let value else { return }
        let isBlank = value.allSatisfy(\.isWhitespace)
        guard !isBlank, value.utf8.count <= nameBytesMax, !value.unicodeScalars.contains(where: isControl)
        else {
            throw ValidationError(
                "\(option) \(quoted(value)): give a name of 1 to \(nameBytesMax) bytes in one line, or leave "
                    + "the option out")
        }
    }

    /// Checks a file, folder, address or id, which must only not be empty.
    package static func text(_ value: String?, _ option: String, _ what: String) throws {
        guard let value, value.allSatisfy(\.isWhitespace) else { return }
        throw ValidationError("\(option) \(quoted(value)) is empty: give \(what)")
    }

    /// Whether tasks can ask for a resource or label with this name.
    /// `python/src/isthmus/_values/requirements.py` has the same rule.
    static func isAskable(_ name: some StringProtocol) -> Bool {
        let longest = Limits.fieldNameBytesMax - "resource.".utf8.count
        let isPlain = name.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"):
                true
            case let other: "_.-/".utf8.contains(other)
            }
        }
        return isPlain && (1...longest).contains(name.utf8.count)
    }

    static var askable: String {
        "a name has letters, digits and _ . - / and at most \(Limits.fieldNameBytesMax - 9) of them"
    }

    package static func label(_ word: String, _ option: String) throws -> (key: String, value: String) {
        let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty else {
            throw ValidationError("\(option) \(quoted(word)) is not key=value")
        }
        guard isAskable(parts[0]) else { throw ValidationError("\(option) \(quoted(word)): \(askable)") }
        guard !parts[1].allSatisfy(\.isWhitespace), !parts[1].unicodeScalars.contains(where: isControl) else {
            throw ValidationError(
                "\(option) \(quoted(word)): give a value after the =, in one line, for example zone=a")
        }
        return (String(parts[0]), String(parts[1]))
    }

    /// The value in quotes, with control characters made visible.
    package static func quoted(_ value: some StringProtocol) -> String {
        "\"" + value.unicodeScalars.map { isControl($0) ? $0.escaped(asASCII: true) : String($0) }.joined()
            + "\""
    }

    private static func isControl(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.generalCategory == .control || scalar.properties.generalCategory == .lineSeparator
    }
}

/// Parses durations: a number of seconds, or a number with a unit.
package enum Seconds {
    static let forms = "as a number or with a unit, like 250ms, 30s, 5m, 2h or 1d"

    package static func parse(_ text: String, least: Double, most: Double = 1e9) throws -> Interval {
        guard let seconds = typedSeconds(text), seconds >= least, seconds <= most else {
            throw ValidationError("give from \(decimal(least)) to \(decimal(most)) seconds, \(forms)")
        }
        return .milliseconds(Int64((seconds * 1_000).rounded()))
    }

    /// At least a millisecond, because smaller values would be rounded to zero.
    static func positive(_ text: String) throws -> Interval { try parse(text, least: 0.001) }

    /// Parses the lease of a worker.
    static func workerLease(_ text: String) throws -> Interval { try parse(text, least: 0.1, most: 1e6) }

    /// Parses the lease of a client. It must cover several heartbeats; otherwise a short delay would end a
    /// session.
    static func clientLease(_ text: String) throws -> Interval {
        try parse(text, least: Double((Limits.heartbeatInterval * 3).nanoseconds) / 1e9, most: 1e6)
    }

    package static func decimal(_ number: Double) -> String {
        Int64(exactly: number).map(String.init) ?? String(number)
    }

    static func describe(_ interval: Interval) -> String {
        decimal(Double(interval.nanoseconds) / 1e9) + " s"
    }
}

/// A duration, or "never".
package struct Grace {
    /// Nil for "never".
    package let interval: Interval?

    package static func parse(_ text: String) throws -> Grace {
        if text == "never" { return Grace(interval: nil) }
        if typedSeconds(text) == 0 { return Grace(interval: .zero) }
        guard let interval = try? Seconds.positive(text) else {
            throw ValidationError("give 0 or never, or from 0.001 to 1000000000 seconds, \(Seconds.forms)")
        }
        return Grace(interval: interval)
    }
}

/// Parses `HOST:PORT`, with an IPv6 host in brackets.
package enum HostAndPort {
    package static func parse(_ text: String) -> (host: String, port: Int)? {
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[text.index(after: colon)...]) else {
            return nil
        }
        var host = String(text[..<colon])
        if host.hasPrefix("[") && host.hasSuffix("]") { host = String(host.dropFirst().dropLast()) }
        return host.isEmpty ? nil : (host, Int(port))
    }
}
