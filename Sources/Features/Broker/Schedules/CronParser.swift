// Reads the syntax of crontab(5).

package struct CronError: Error, Equatable, CustomStringConvertible {
    /// Counts characters from 1.
    package let position: Int
    package let problem: String

    package var description: String { "at position \(position): \(problem)" }
}

package struct CronParser {
    private struct Field {
        let noun: String
        let values: ClosedRange<Int>
        /// From the first value on. Their first three letters are enough.
        var names: [String] = []

        var expectation: String {
            let numbers = "\(noun) from \(values.lowerBound) to \(values.upperBound)"
            return names.isEmpty ? numbers : "\(numbers), or a name such as \(names[1].prefix(3))"
        }
    }

    private static let minute = Field(noun: "a minute", values: 0...59)
    private static let hour = Field(noun: "an hour", values: 0...23)
    private static let day = Field(noun: "a day of the month", values: 1...31)
    private static let month = Field(
        noun: "a month", values: 1...12,
        names: [
            "january", "february", "march", "april", "may", "june", "july", "august", "september", "october",
            "november", "december",
        ])
    private static let weekday = Field(
        noun: "a day of the week", values: 0...7,
        names: ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"])
    private static let abbreviations = [
        "@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
        "@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
    ]
    private static let longestMonths = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]

    private let text: [Character]
    private var index = 0

    package static func parse(_ text: String) throws(CronError) -> Cron {
        var parser = CronParser(text: Array(text))
        parser.skipBlanks()
        let cron = parser.current == "@" ? try parser.abbreviation() : try parser.fields()
        parser.skipBlanks()
        guard parser.current == nil else {
            throw parser.expected(
                "the end (the five fields are minute, hour, day, month and day of the week)")
        }
        return cron
    }

    private mutating func abbreviation() throws(CronError) -> Cron {
        let word = text[index...].prefix { !$0.isWhitespace }
        guard let meaning = Self.abbreviations[String(word).lowercased()] else {
            throw expected("@hourly, @daily, @weekly, @monthly or @yearly")
        }
        index += word.count
        return try Self.parse(meaning)
    }

    private mutating func fields() throws(CronError) -> Cron {
        let (minutes, hours) = (try list(Self.minute), try list(Self.hour))
        let (days, months, weekdays) = (try list(Self.day), try list(Self.month), try list(Self.weekday))
        let (hasAnyDay, hasAnyWeekday) = (text[days.start] == "*", text[weekdays.start] == "*")
        let cron = Cron(
            minutes: minutes.bits, hours: hours.bits, days: days.bits, months: months.bits,
            weekdays: (weekdays.bits | weekdays.bits >> 7) & 0x7f,
            takesEitherDay: !hasAnyDay && !hasAnyWeekday,
            followsRealTime: text[hours.start] == "*" || hours.bits.nonzeroBitCount == 24)
        let first = days.bits.trailingZeroBitCount
        let exists = (1...12).contains { months.bits >> $0 & 1 == 1 && first <= Self.longestMonths[$0 - 1] }
        guard exists || cron.takesEitherDay else {
            throw CronError(
                position: days.start + 1,
                problem: "it never fires, because none of its months has \(first) days")
        }
        return cron
    }

    private mutating func list(_ field: Field) throws(CronError) -> (bits: UInt64, start: Int) {
        skipBlanks()
        let start = index
        var bits = try range(field)
        while take(",") { bits |= try range(field) }
        guard current?.isWhitespace ?? true else { throw expected("a comma or a blank") }
        return (bits, start)
    }

    private mutating func range(_ field: Field) throws(CronError) -> UInt64 {
        // Sunday is 7 only where that is written.
        let highest = field.values == Self.weekday.values ? 6 : field.values.upperBound
        var (first, last) = (field.values.lowerBound, highest)
        if !take("*") {
            first = try value(field)
            last = current == "/" ? max(first, highest) : first
            if take("-") { last = try end(ofRangeFrom: first, field) }
        }
        var step = 1
        if take("/") {
            let most = highest - field.values.lowerBound + 1
            step = try value(Field(noun: "a step", values: 1...most))
        }
        return stride(from: first, through: last, by: step).reduce(0) { $0 | 1 << $1 }
    }

    private mutating func end(ofRangeFrom first: Int, _ field: Field) throws(CronError) -> Int {
        let start = index
        let last = try value(field)
        if last >= first { return last }
        if last == 0, field.values == Self.weekday.values { return 7 }
        index = start
        throw expected("an end that is not before the start (write a range that wraps around as two)")
    }

    private mutating func value(_ field: Field) throws(CronError) -> Int {
        let word = word.lowercased()
        let named = field.names.firstIndex { $0 == word || $0.prefix(3) == word }
        guard let value = named.map({ $0 + field.values.lowerBound }) ?? Int(word),
            field.values.contains(value)
        else { throw expected(field.expectation) }
        index += self.word.count
        return value
    }

    // MARK: Characters

    private var current: Character? { index < text.count ? text[index] : nil }
    private var word: String { String(text[index...].prefix { $0.isLetter || $0.isNumber || $0 == "@" }) }

    private mutating func take(_ character: Character) -> Bool {
        guard current == character else { return false }
        index += 1
        return true
    }

    private mutating func skipBlanks() { while current?.isWhitespace == true { index += 1 } }

    private func expected(_ what: String) -> CronError {
        let found = current.map {
            $0.isWhitespace ? "a blank" : (word.isEmpty ? "\($0)" : word).debugDescription
        }
        return CronError(position: index + 1, problem: "expected \(what), but found \(found ?? "the end")")
    }
}
