public import FoundationEssentials
package import Wire

/// A day without a time and a time zone, which is a `datetime.date` in Python.
///
///     registry.register("nextDay") { (day: CalendarDate) in day.adding(days: 1) }
///
/// A `Date` accepts a Python date too, as its start in UTC, but returns to Python as a `datetime`.
public struct CalendarDate: Hashable, Sendable {
    private static let secondsPerDay = 86_400.0

    private let date: NeutralDate

    /// From 1 to 9999, in the Gregorian calendar.
    public var year: Int { date.year }
    /// From 1 to 12.
    public var month: Int { date.month }
    /// The day of the month, from 1.
    public var day: Int { date.day }
    /// The start of the day in UTC.
    public var start: Date { Date(timeIntervalSince1970: Double(date.daysSince1970) * Self.secondsPerDay) }

    init(date: NeutralDate) { self.date = date }

    /// Nil if there is no such day in the years 1 to 9999.
    public init?(year: Int, month: Int, day: Int) {
        guard let date = NeutralDate(year: year, month: month, day: day) else { return nil }
        self.date = date
    }

    /// The day of a point in time in UTC; nil outside of the years 1 to 9999.
    public init?(containing time: Date) {
        guard let days = Int(exactly: (time.timeIntervalSince1970 / Self.secondsPerDay).rounded(.down)),
            let date = NeutralDate(daysSince1970: days)
        else { return nil }
        self.date = date
    }

    /// A later day, or for a negative number an earlier one; nil outside of the years 1 to 9999.
    public func adding(days: Int) -> CalendarDate? {
        let (sum, overflow) = date.daysSince1970.addingReportingOverflow(days)
        return overflow ? nil : NeutralDate(daysSince1970: sum).map { CalendarDate(date: $0) }
    }
}

extension CalendarDate: Comparable, CustomStringConvertible, Codable {
    /// Whether the first day is the earlier one.
    public static func < (first: CalendarDate, second: CalendarDate) -> Bool {
        (first.year, first.month, first.day) < (second.year, second.month, second.day)
    }

    /// As in "2024-02-29".
    public var description: String { date.text }

    /// Decodes the text of `description`, from formats that have no dates, such as JSON.
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let text = try container.decode(String.self)
        guard let date = NeutralDate(text: text) else {
            throw DecodingError.dataCorruptedError(
                in: container, debugDescription: "\"\(text)\" is not a date such as 2024-02-29")
        }
        self.date = date
    }

    /// Encodes the text of `description`, for formats that have no dates.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(date.text)
    }
}

extension CalendarDate: NeutralRepresentable, NeutralInitializable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue { date.neutral }

    /// Also accepts the text form, and midnight in UTC, which is how pandas keeps dates.
    package init(_ value: NeutralValue) throws {
        var found = NeutralDate(value) ?? value.string.flatMap { NeutralDate(text: $0) }
        if case .instant(let instant) = value {
            let (days, rest) = instant.microseconds.quotientAndRemainder(
                dividingBy: NeutralDate.microsecondsPerDay)
            guard rest == 0 else {
                throw NeutralError("a time of day where a date is expected: take a Date, or pass its date()")
            }
            found = NeutralDate(daysSince1970: Int(days))
        }
        guard let found else { throw NeutralError("\(value.kind) where a date is expected") }
        self.date = found
    }
}
