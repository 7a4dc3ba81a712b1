import Broker
import Foundation
import TestTraits
import Testing

/// Tests/Cluster/broker/test_time_zones.py compares all zones with Python's.
@Suite(.clockless, .needs(.timeZones)) struct ZoneTests {
    /// Foundation has the data with which earlier releases have stored these names.
    @Test func storedNamesKeepTheirMeaning() throws {
        let names = """
            ACT AET AGT ART AST BET BST CAT CNT CST CTT EAT ECT IET IST JST MIT NET NST PLT PNT PRT PST
            SST VST EST CET GMT+2 GMT-02:30 UTC+0530 SystemV/EST5 SystemV/PST8PDT
            US/Pacific-New Canada/East-Saskatchewan
            """
        let (start, end) = (try seconds("2024-01-01T00:00Z"), try seconds("2025-01-01T00:00Z"))
        for name in names.split(whereSeparator: \.isWhitespace).map(String.init) {
            let (zone, old) = (try ZoneData().zone(named: name), try #require(TimeZone(identifier: name)))
            let other = stride(from: start, to: end, by: 86_400).first {
                zone.offset(at: $0) != old.secondsFromGMT(for: Date(timeIntervalSince1970: Double($0)))
            }
            #expect(other == nil, "\(name)")
        }
    }

    @Test func theRuleGoesOnAfterTheListedChanges() throws {
        let (zone, change) = (try ZoneData().zone(named: "Europe/Berlin"), try seconds("2100-03-28T01:00Z"))
        #expect([zone.offset(at: change - 1), zone.offset(at: change)] == [3_600, 7_200])
    }

    @Test func aDamagedFileDoesNoHarm() throws {
        let bytes = Array(try Data(contentsOf: URL(filePath: "/usr/share/zoneinfo/Asia/Tokyo")))
        for place in bytes.indices {
            #expect(Zone(file: Array(bytes[..<place])) == nil)
            var changed = bytes
            changed[place] ^= 0xff
            #expect(abs(Zone(file: changed)?.offset(at: 0) ?? 0) < 86_400)
        }
    }
}
