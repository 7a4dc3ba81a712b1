import Broker
import Foundation
import TestTraits
import Testing

/// Seconds since 1970 of a text such as "2027-03-28T03:00+02:00" or "2027-03-28T01:00Z".
func seconds(_ text: String) throws -> Int64 {
    let whole = text.prefix(16) + ":00" + text.dropFirst(16)
    return Int64(try Date(String(whole), strategy: .iso8601).timeIntervalSince1970)
}

@Suite(.clockless, .needs(.timeZones)) struct CronTests {
    /// Expects that each time is the tick after the one before it.
    private func expect(
        _ text: String, in name: String = "UTC", _ times: String...,
        at place: SourceLocation = #_sourceLocation
    ) throws {
        let (cron, zone) = (try CronParser.parse(text), try ZoneData().zone(named: name))
        for (time, next) in zip(times, times.dropFirst()) {
            let found = cron.next(after: try seconds(time), in: zone)
            #expect(found == (try seconds(next)), "\(text) after \(time)", sourceLocation: place)
        }
    }

    @Test(arguments: [
        ("  0\t3 *   * *\n", "0 3 * * *"), ("00 03 * * *", "0 3 * * *"), ("*/20 * * * *", "0,20,40 * * * *"),
        ("5/20 * * * *", "5,25,45 * * * *"), ("1-10/4,30-31 * * * *", "1,5,9,30,31 * * * *"),
        ("0 0 * JAN-mar,December *", "0 0 * 1,2,3,12 *"), ("0 0 * * 7", "0 0 * * 0"),
        ("0 0 * * fri-sun", "0 0 * * 0,5,6"), ("0 0 * * 5-7", "0 0 * * 0,5,6"),
        ("0 0 * * 1/2", "0 0 * * Monday,wed,FRI"), ("0 0-23 * * *", "@hourly"), (" @Daily ", "0 0 * * *"),
        ("@weekly", "0 0 * * sun"), ("@monthly", "0 0 1 * *"), ("@yearly", "0 0 1 jan *"),
    ])
    func spellingsMeanTheSame(_ one: String, _ other: String) throws {
        #expect(try CronParser.parse(one) == CronParser.parse(other))
    }

    @Test(arguments: [
        ("", 1, "expected a minute from 0 to 59, but found the end"),
        ("60 * * * *", 1, "found \"60\""), ("-1 * * * *", 1, "found \"-\""),
        ("99999999999999999999 * * * *", 1, "a minute"), ("0 24 * * *", 3, "an hour from 0 to 23"),
        ("0 0 0 * *", 5, "a day of the month from 1 to 31"), ("0 0 ? * *", 5, "found \"?\""),
        ("0 0 * janu *", 7, "a month from 1 to 12, or a name such as feb"),
        ("0 0 * * 8", 9, "a day of the week"), ("0 0 * *", 8, "a day of the week"),
        ("0 0 0 * * *", 5, "a day of the month"), ("0 0 * * * 2030", 11, "expected the end"),
        ("*/0 * * * *", 3, "a step from 1 to 60"), ("*/90 * * * *", 3, "a step from 1 to 60"),
        ("1, 2 * * * *", 3, "found a blank"), ("0 22-2 * * *", 6, "wraps around"),
        ("*-5 * * * *", 2, "a comma or a blank"), ("0 0 * * mon#2", 12, "found \"#\""),
        ("٣ * * * *", 1, "a minute"), ("@reboot", 1, "@hourly"), ("@daily 3", 8, "expected the end"),
        ("0 0 30 2 *", 5, "never fires"), ("0 0 31 apr,jun */2", 5, "never fires"),
    ])
    func aWrongExpressionIsRefusedWithItsPosition(_ text: String, _ position: Int, _ problem: String) throws {
        let error = try #require(throws: CronError.self) { try CronParser.parse(text) }
        #expect(error.position == position)
        #expect(error.problem.contains(problem), "\(error)")
    }

    @Test func rareDaysAreFound() throws {
        try expect("0 0 31 * *", "2027-01-31T00:00Z", "2027-03-31T00:00Z", "2027-05-31T00:00Z")
        try expect("59 23 29 2 *", "2092-03-01T00:00Z", "2096-02-29T23:59Z", "2104-02-29T23:59Z")
        try expect("0 0 29 2 */7", "2088-02-29T00:00Z", "2128-02-29T00:00Z")
    }

    @Test func eitherDayIsEnoughUnlessOneBeginsWithAStar() throws {
        try expect("0 0 13 * fri", "2027-01-08T00:00Z", "2027-01-13T00:00Z", "2027-01-15T00:00Z")
        try expect("0 0 */2 * fri", "2027-01-01T00:00Z", "2027-01-15T00:00Z", "2027-01-29T00:00Z")
        try expect("0 0 30 2 mon", "2027-01-01T00:00Z", "2027-02-01T00:00Z")
    }

    @Test func fixedTimesInTheSkippedHourRunOnceAfterTheJump() throws {
        try expect(
            "15,45 2 * * *", in: "Europe/Berlin", "2027-03-27T02:45+01:00", "2027-03-28T03:00+02:00",
            "2027-03-29T02:15+02:00")
        try expect(
            "0 2,3 * * *", in: "Europe/Berlin", "2027-03-28T01:59+01:00", "2027-03-28T03:00+02:00",
            "2027-03-29T02:00+02:00")
        // Samoa left out 30 December 2011.
        try expect(
            "0 12 * * *", in: "Pacific/Apia", "2011-12-29T12:00-10:00", "2011-12-31T00:00+14:00",
            "2011-12-31T12:00+14:00")
    }

    @Test func aFixedTimeInTheRepeatedHourRunsOnce() throws {
        try expect(
            "30 2 * * *", in: "Europe/Berlin", "2027-10-30T02:30+02:00", "2027-10-31T02:30+02:00",
            "2027-11-01T02:30+01:00")
        try expect("30 2 * * *", in: "Europe/Berlin", "2027-10-31T02:10+01:00", "2027-11-01T02:30+01:00")
    }

    @Test func aWildcardHourFollowsRealTime() throws {
        try expect("30 * * * *", in: "Europe/Berlin", "2027-03-28T01:30+01:00", "2027-03-28T03:30+02:00")
        try expect(
            "30 * * * *", in: "Europe/Berlin", "2027-10-31T01:30+02:00", "2027-10-31T02:30+02:00",
            "2027-10-31T02:30+01:00", "2027-10-31T03:30+01:00")
    }

    @Test func anExpressionThatOnlyMatchesSkippedTimesHasNoTick() throws {
        let zone = try ZoneData().zone(named: "America/Havana")
        var cron = try CronParser.parse("0 */24 8-14 3 */7")
        #expect(cron.next(after: try seconds("2027-01-01T00:00Z"), in: zone) == nil)
        cron.followsRealTime = false
        #expect(cron.next(after: try seconds("2027-01-01T00:00Z"), in: zone) != nil)
    }

    @Test(arguments: ["", "Berlin", "Europe/Berlim", "../zoneinfo/UTC", "Europe", "localtime", "right/UTC"])
    func anUnknownZoneIsRefused(_ name: String) { #expect((try? ZoneData().zone(named: name)) == nil) }

    /// Compares with a clock that is read every quarter of an hour, by Foundation's calendar.
    @Test(arguments: ["America/Santiago", "Australia/Lord_Howe", "Asia/Kathmandu"])
    func ticksAgreeWithWatchingTheClock(_ name: String) throws {
        var calendar = Calendar(identifier: .gregorian)
        calendar.timeZone = .gmt
        let (zone, rules) = (try ZoneData().zone(named: name), try #require(TimeZone(identifier: name)))
        let (start, end) = (try seconds("2028-02-20T00:00Z"), try seconds("2028-10-10T00:00Z"))
        let readings = stride(from: start, through: end, by: 900).map { time in
            (time, time + Int64(rules.secondsFromGMT(for: Date(timeIntervalSince1970: Double(time)))))
        }
        for text in ["0,45 0-2,23 * * *", "15 */2 * * sat,sun", "30 1,23 1,29 2-9 sat"] {
            let cron = try CronParser.parse(text)
            func matches(_ local: Int64) -> Bool {
                guard cron.minutes >> (local / 60 % 60) & 1 == 1, cron.hours >> (local / 3_600 % 24) & 1 == 1
                else { return false }
                let date = Date(timeIntervalSince1970: Double(local))
                let day = cron.days >> calendar.component(.day, from: date) & 1
                let weekday = cron.weekdays >> (calendar.component(.weekday, from: date) - 1) & 1
                let month = cron.months >> calendar.component(.month, from: date) & 1
                return month & (cron.takesEitherDay ? day | weekday : day & weekday) == 1
            }
            var (watched, highest) = ([Int64](), readings[0].1)
            for (time, local) in readings.dropFirst() {
                let passed = stride(from: highest + 900, through: local, by: 900)
                if cron.followsRealTime ? matches(local) : passed.contains(where: matches) {
                    watched.append(time)
                }
                highest = max(highest, local)
            }
            let ticks = sequence(first: start) { cron.next(after: $0, in: zone) }.prefix { $0 <= end }
            #expect(Array(ticks.dropFirst()) == watched, "\(text)")
        }
    }
}
