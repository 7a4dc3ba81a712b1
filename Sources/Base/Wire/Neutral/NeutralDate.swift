/// A day of the Gregorian calendar, within the range of Python's `date`. Its neutral form is a map with one
/// entry, so that readers that do not know it can pass it on.
package struct NeutralDate: Hashable, Sendable {
    package static let microsecondsPerDay: Int64 = 86_400_000_000
    private static let key = "isthmus.date"
    /// From the first day of the year 1 to 1970.
    private static let daysBefore1970 = 719_162

    package let year: Int
    package let month: Int
    package let day: Int

    /// Nil if there is no such day in the years 1 to 9999.
    package init?(year: Int, month: Int, day: Int) {
        guard (1...9_999).contains(year), (1...12).contains(month),
            (1...Self.length(of: month, in: year)).contains(day)
        else { return nil }
        self.year = year
        self.month = month
        self.day = day
    }

    /// Nil outside of the years 1 to 9999.
    package init?(daysSince1970: Int) {
        guard (Self.start(of: 1)..<Self.start(of: 10_000)).contains(daysSince1970) else { return nil }
        // No year is longer, so this estimate is never too late.
        var year = (daysSince1970 + Self.daysBefore1970) / 366 + 1
        while Self.start(of: year + 1) <= daysSince1970 { year += 1 }
        var (month, rest) = (1, daysSince1970 - Self.start(of: year))
        while rest >= Self.length(of: month, in: year) {
            rest -= Self.length(of: month, in: year)
            month += 1
        }
        self.init(year: year, month: month, day: rest + 1)
    }

    /// Reads the form "2024-02-29", and no other.
    package init?(text: String) {
        let parts = text.split(separator: "-").compactMap { Int($0) }
        guard parts.count == 3, let made = Self(year: parts[0], month: parts[1], day: parts[2]),
            made.text == text
        else { return nil }
        self = made
    }

    /// Nil unless the value is the neutral form of a date.
    package init?(_ value: NeutralValue) {
        guard case .map(let pairs) = value, pairs.count == 1, let text = value[Self.key]?.string else {
            return nil
        }
        self.init(text: text)
    }

    package var neutral: NeutralValue { .map([NeutralPair(.string(Self.key), .string(text))]) }

    package var text: String {
        func padded(_ number: Int, _ digits: Int) -> String {
            let text = String(number)
            return String(repeating: "0", count: digits - text.utf8.count) + text
        }
        return "\(padded(year, 4))-\(padded(month, 2))-\(padded(day, 2))"
    }

    package var daysSince1970: Int {
        (1..<month).reduce(Self.start(of: year) + day - 1) { $0 + Self.length(of: $1, in: year) }
    }

    /// The first day of a year, in days since 1970.
    private static func start(of year: Int) -> Int {
        let past = year - 1
        let leapDays = past / 4 - past / 100 + past / 400
        return 365 * past + leapDays - daysBefore1970
    }

    private static func length(of month: Int, in year: Int) -> Int {
        switch month {
        case 2: year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 29 : 28
        case 4, 6, 9, 11: 30
        default: 31
        }
    }
}
