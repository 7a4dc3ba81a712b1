/// What the clocks of a zone do in every year, as in the variable TZ: "CET-1CEST,M3.5.0,M10.5.0/3".
struct ZoneRule {
    fileprivate enum Day {
        /// Week 5 is the last one, and Sunday is 0.
        case ofMonth(Int64, week: Int64, weekday: Int64)
        /// From 1, without 29 February.
        case julian(Int64)
        /// From 0.
        case ofYear(Int64)
    }

    fileprivate struct Moment {
        let day: Day
        /// By the clock before the change. It may lie days before or after that day.
        let seconds: Int64
    }

    private static let meanYear: Int64 = 31_556_952

    private let standard: Int64
    private var summer: (offset: Int64, start: Moment, end: Moment)?

    var isFixed: Bool { summer == nil }

    init(offset: Int64) { standard = offset }

    init?(_ text: ArraySlice<UInt8>) {
        var reader = RuleReader(rest: text)
        guard reader.name(), let offset = reader.offset() else { return nil }
        standard = offset
        if reader.rest.isEmpty { return }
        guard reader.name(),
            let other = reader.rest.first == UInt8(ascii: ",") ? offset + 3_600 : reader.offset(),
            let start = reader.moment(), let end = reader.moment(), reader.rest.isEmpty
        else { return nil }
        summer = (other, start, end)
    }

    func offset(at time: Int64) -> Int64 {
        guard let summer else { return standard }
        var (started, ended) = (Int64.min, Int64.min)
        let about = 1970 + time / Self.meanYear
        for year in about - 2...about + 1 {
            let start = Self.localTime(of: summer.start, in: year) - standard
            let end = Self.localTime(of: summer.end, in: year) - summer.offset
            if start <= time { started = start }
            if end <= time { ended = end }
        }
        // A summer time that lasts all year starts at the moment at which it ends.
        return started >= ended ? summer.offset : standard
    }

    private static func localTime(of moment: Moment, in year: Int64) -> Int64 {
        var day: Int64
        switch moment.day {
        case .ofYear(let number): day = firstDay(of: 1, in: year) + number
        case .julian(let number) where number < 60: day = firstDay(of: 1, in: year) + number - 1
        case .julian(let number): day = firstDay(of: 3, in: year) + number - 60
        case .ofMonth(let month, let week, let weekday):
            day = firstDay(of: month, in: year)
            // The first day of 1970 was a Thursday.
            let weekdayOfFirst = (day + 4) % 7
            day += (weekday - weekdayOfFirst + 7) % 7
            day += 7 * (week - 1)
            if day >= firstDay(of: month + 1, in: year) { day -= 7 }
        }
        return day * Zone.day + moment.seconds
    }

    /// Days since 1970. Years are counted from March, so month 13 is the next January.
    private static func firstDay(of month: Int64, in year: Int64) -> Int64 {
        let (years, months) = month < 3 ? (year - 1, month + 9) : (year, month - 3)
        let leapDays: Int64 = years / 4 - years / 100 + years / 400
        let ofYear: Int64 = (153 * months + 2) / 5
        return 365 * years + leapDays + ofYear - 719_468
    }
}

private struct RuleReader {
    var rest: ArraySlice<UInt8>

    mutating func name() -> Bool {
        guard take("<") else { return !take(while: \.isLetter).isEmpty }
        return !take { $0 != ">" }.isEmpty && take(">")
    }

    /// The text counts towards the west.
    mutating func offset() -> Int64? { seconds(hoursMax: 24).map { -$0 } }

    mutating func moment() -> ZoneRule.Moment? {
        guard take(","), let day = day(), let time = take("/") ? seconds(hoursMax: 167) : 7_200 else {
            return nil
        }
        return ZoneRule.Moment(day: day, seconds: time)
    }

    private mutating func day() -> ZoneRule.Day? {
        if take("J") { return number(1...365).map { .julian($0) } }
        guard take("M") else { return number(0...365).map { .ofYear($0) } }
        guard let month = number(1...12), take("."), let week = number(1...5), take(".") else { return nil }
        return number(0...6).map { .ofMonth(month, week: week, weekday: $0) }
    }

    private mutating func seconds(hoursMax: Int64) -> Int64? {
        let isNegative = !take("+") && take("-")
        guard let hours = number(0...hoursMax), let minutes = take(":") ? number(0...59) : 0,
            let seconds = take(":") ? number(0...59) : 0
        else { return nil }
        let sum = 3_600 * hours + 60 * minutes + seconds
        return isNegative ? -sum : sum
    }

    private mutating func number(_ range: ClosedRange<Int64>) -> Int64? {
        Int64(take(while: \.isNumber)).flatMap { range.contains($0) ? $0 : nil }
    }

    private mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard rest.first == UInt8(ascii: character) else { return false }
        rest.removeFirst()
        return true
    }

    private mutating func take(while fits: (Character) -> Bool) -> String {
        let taken = rest.prefix { fits(Character(Unicode.Scalar($0))) }
        rest.removeFirst(taken.count)
        return String(decoding: taken, as: UTF8.self)
    }
}
