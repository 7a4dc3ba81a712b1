// A cron expression, and the times at which it fires. Times are seconds since 1970. A *local* time is what a
// clock on the wall shows, counted in the same way.

package struct Cron: Equatable {
    /// A bit for each value that matches. Sunday is 0.
    package let minutes, hours, days, months, weekdays: UInt64
    /// Whether a day matches if its number or its weekday does. Otherwise both must.
    package let takesEitherDay: Bool
    /// Whether it fires whenever the clock shows a matching time, however often that is on a day on which the
    /// clock is changed. Otherwise it fires when the clock first reaches or passes that time.
    package var followsRealTime: Bool

    /// The rarest day is a 29 February on a given weekday, which may be 40 years away.
    private static let searchSeconds: Int64 = 41 * 366 * Zone.day

    /// The first tick after `time`; nil if there will never be one.
    package func next(after time: Int64, in zone: Zone) -> Int64? {
        let end = time + Self.searchSeconds
        var (position, offset) = (time, zone.offset(at: time))
        var earliest = time + offset + 1
        if !followsRealTime, let change = zone.firstChange(after: time - Zone.day, upTo: time) {
            // The clock may have shown later times before it was set back.
            earliest = max(earliest, change + zone.offset(at: change - 1))
        }
        while let local = firstLocalTime(from: earliest, before: end) {
            guard let change = zone.firstChange(after: position, upTo: local - offset) else {
                return local - offset
            }
            (position, offset) = (change, zone.offset(at: change))
            if followsRealTime {
                earliest = change + offset
            } else if local <= change + offset {
                return change
            }
        }
        return nil
    }

    private func firstLocalTime(from earliest: Int64, before end: Int64) -> Int64? {
        var (day, first) = (earliest + 59).quotientAndRemainder(dividingBy: Zone.day)
        first /= 60
        while day * Zone.day < end {
            if matches(day: day), let minute = firstMinute(from: first) {
                return day * Zone.day + minute * 60
            }
            (day, first) = (day + 1, 0)
        }
        return nil
    }

    private func firstMinute(from first: Int64) -> Int64? {
        for hour in first / 60..<24 where hours.has(hour) {
            let start = max(0, first - hour * 60)
            let later = minutes >> start
            if later != 0 { return hour * 60 + start + Int64(later.trailingZeroBitCount) }
        }
        return nil
    }

    private func matches(day: Int64) -> Bool {
        let date = Self.date(ofDay: day)
        // The first day of 1970 was a Thursday.
        let (hasNumber, hasWeekday) = (days.has(date.day), weekdays.has((day + 4) % 7))
        return months.has(date.month) && (takesEitherDay ? hasNumber || hasWeekday : hasNumber && hasWeekday)
    }

    /// Howard Hinnant's `civil_from_days`, whose years begin in March and repeat after 146,097 days.
    private static func date(ofDay day: Int64) -> (month: Int64, day: Int64) {
        let ofEra = (day + 719_468) % 146_097
        let year = (ofEra - ofEra / 1_460 + ofEra / 36_524 - ofEra / 146_096) / 365
        let ofYear = ofEra - (365 * year + year / 4 - year / 100)
        let month = (5 * ofYear + 2) / 153
        return ((month + 2) % 12 + 1, ofYear - (153 * month + 2) / 5 + 1)
    }
}

extension UInt64 {
    fileprivate func has(_ bit: Int64) -> Bool { self >> bit & 1 == 1 }
}
