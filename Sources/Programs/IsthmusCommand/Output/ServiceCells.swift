internal import FoundationEssentials
internal import Inspection

extension ServiceRow {
    /// A text or a number for a table; empty for null.
    subscript(_ key: String) -> String {
        number(key).map { "\($0)" } ?? Pretty.escaped(text(key) ?? "")
    }

    func bytes(_ key: String) -> String { Pretty.bytes(UInt64(clamping: number(key) ?? 0)) }

    /// A point in time for a table; empty for null.
    func time(_ key: String) -> String { number(key).map(Pretty.time(microseconds:)) ?? "" }
}

extension Pretty {
    /// For example "2026-03-01T03:00:00Z", for microseconds since 1970.
    static func time(microseconds: Int64) -> String {
        Date(timeIntervalSince1970: Double(microseconds / 1_000_000)).formatted(.iso8601)
    }
}
