import FoundationEssentials

/// A time zone. Foundation knows those with names only in a program that links
/// `FoundationInternationalization`, whose data is so large that the simulator does without.
package struct Zone: Sendable {
    static let day: Int64 = 86_400

    /// Nil for UTC, so that the data is not loaded for it.
    private let rules: TimeZone?

    static let utc = Zone(rules: nil)

    private init(rules: TimeZone?) { self.rules = rules }

    package init?(named name: String) {
        rules = name == "UTC" ? nil : TimeZone(identifier: name)
        if rules == nil, name != "UTC" { return nil }
    }

    /// How many seconds the clocks are ahead of UTC.
    func offset(at time: Int64) -> Int64 {
        Int64(rules?.secondsFromGMT(for: Date(timeIntervalSince1970: Double(time))) ?? 0)
    }

    /// The first second with another offset. Foundation only promises to find changes of daylight saving
    /// time, so this searches: no zone changes twice in a day.
    func firstChange(after start: Int64, upTo end: Int64) -> Int64? {
        guard rules != nil else { return nil }
        let first = offset(at: start)
        for var before in stride(from: start, to: end, by: Int(Self.day)) {
            var after = min(before + Self.day, end)
            if offset(at: after) == first { continue }
            while after - before > 1 {
                let middle = before + (after - before) / 2
                if offset(at: middle) == first { before = middle } else { after = middle }
            }
            return after
        }
        return nil
    }
}
