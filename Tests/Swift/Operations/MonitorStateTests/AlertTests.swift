import MetricStore
import MonitorState
import SettingsFile
import TestTraits
import Testing

/// An engine that is judged once a second.
private struct Rig {
    var engine: AlertEngine
    var second: Int64 = 0

    init(_ file: String = "") throws {
        engine = AlertEngine(
            try AlertSettings(SettingsTable(text: file, name: "alerts.toml")), cluster: "lab")
    }

    init(when: String, _ more: String = "") throws {
        try self.init("group_wait = 0\n[[rule]]\nname = 'mine'\nmetric = 'rows'\nwhen = '\(when)'\n\(more)")
    }

    mutating func run(_ seconds: Int, _ metrics: (Int64) -> [Metric]) -> [AlertMessage] {
        (0..<seconds).flatMap { _ in
            second += 1
            return engine.judge(metrics(second), now: second * .second)
        }
    }

    mutating func run(_ seconds: Int, rows: MetricValue) -> [AlertMessage.Status] {
        run(seconds) { _ in [Metric("rows", [:], rows)] }.map(\.status)
    }
}

private func lost(_ count: Int64) -> [Metric] {
    (0..<count).map { Metric("isthmus_worker_lost", ["worker": "w\($0)"], .gauge(1)) }
}

@Suite(.clockless) struct AlertTests {
    @Test func aHundredLostWorkersAreOneMessage() throws {
        var rig = try Rig()
        let messages = rig.run(1_000) { lost(min(100, $0 * 25)) }
        #expect(messages.map(\.count) == [100])
        #expect(messages[0].text.contains("and 95 more"))
        #expect(rig.run(10) { _ in [] }.map(\.status) == [.resolved])
    }

    @Test func aLossThatIsOverAtOnceIsStillTold() throws {
        var rig = try Rig()
        #expect(rig.run(20) { lost($0 == 1 ? 1 : 0) }.map(\.status) == [.firing, .resolved])
    }

    @Test func flappingIsToldOnceInAnInterval() throws {
        var rig = try Rig()
        #expect(rig.run(600) { lost($0 % 2) }.map(\.status) == [.firing, .resolved, .firing, .resolved])
    }

    @Test func aLastingAlertIsRepeated() throws {
        var rig = try Rig("repeat_interval = '10m'")
        #expect(rig.run(1_300) { _ in lost(1) }.map(\.status) == [.firing, .firing, .firing])
    }

    @Test func aSilenceHoldsMessagesBackUntilItsEnd() throws {
        var rig = try Rig()
        let known = ["worker_lost", "other"].map { rig.engine.silence($0, until: .minute) }
        #expect(known == [true, false])
        #expect(rig.run(100) { _ in lost(1) }.map(\.atUs) == [65 * .second])
    }

    @Test func aConditionMustHoldWithoutABreak() throws {
        var rig = try Rig(when: "value >= 3", "for = '10s'")
        #expect(
            rig.run(9, rows: .gauge(3)) + rig.run(1, rows: .gauge(2)) + rig.run(10, rows: .gauge(3)) == [])
        #expect(rig.run(1, rows: .gauge(3)) == [.firing])
    }

    @Test func theFirstIncreaseOfANewCounterCounts() throws {
        var rig = try Rig(when: "increase > 0")
        #expect(rig.run(5) { _ in [] }.isEmpty)
        #expect(rig.run(55, rows: .counter(1)) == [.firing])
        #expect(rig.run(10, rows: .counter(1)) == [.resolved])
    }

    @Test func aLowRateNeedsAWholeWindow() throws {
        var rig = try Rig(when: "rate < 5")
        #expect(rig.run(100) { [Metric("rows", [:], .counter(Double($0 * 10)))] }.isEmpty)
        #expect(rig.run(28, rows: .counter(1_000)) == [])
        #expect(rig.run(5, rows: .counter(1_000)) == [.firing])
    }

    @Test func aQuantileLooksOnlyAtItsWindow() throws {
        var rig = try Rig(when: "p90 > 2")
        var times = Histogram(bounds: Histogram.secondsBounds)
        for _ in 0..<1_000 { times.record(0.1) }
        #expect(rig.run(100, rows: .histogram(times)) == [])
        times.record(7)
        #expect(rig.run(100, rows: .histogram(times)) == [.firing, .resolved])
    }

    @Test func aRuleThatCannotFireSaysSo() throws {
        var rig = try Rig(when: "p90 > 2")
        #expect(rig.engine.report(now: 0).rules.last?.state == .noData)
        _ = rig.run(1, rows: .gauge(5))
        #expect(rig.engine.report(now: 0).rules[0].why == "rows is a gauge: use rate, increase or value")
    }

    @Test func builtInRulesFitTheirMetrics() throws {
        let file = AlertRule.builtIn.map { "[[rule]]\nname = '\($0.name)'\n" }.joined()
        #expect(try Rig(file).engine.report(now: 0).rules.count == AlertRule.builtIn.count)
    }

    @Test(arguments: [
        (
            "metric = 'isthmus_workrs'\nwhen = 'value < 1'",
            ":9: there is no metric isthmus_workrs; did you mean"
        ),
        ("metric = 'rows'\nwhen = 'value > 1 0'", ":10: `when` must be like"),
        ("metric = 'isthmus_workers'\n\nwhen = 'p99 > 1'", ":11: isthmus_workers is a gauge"),
        ("metric = 'rows'\nwhen = 'value > 1'\nfor = [\n1,\n]", ":11: `for` must be a duration"),
        (
            "metric = 'isthmus_tasks'\nlabels.stat = 'x'\nwhen = 'value > 1'",
            ":10: isthmus_tasks has no label"
        ),
        ("metrik = 'rows'", ":9: `metrik` is unknown"), ("metric = 'rows'", ":7: `when` is missing"),
        ("metric = rows", ":9: this is not TOML"),
    ]) func aWrongRuleIsRefusedWithItsLine(rule: String, expected: String) {
        let text =
            "[[rule]]\nname = 'no_leader'\nadvice = '''\n[[rule]]\n'''\n\n[[rule]]\nname = 'b'\n" + rule
        for file in [text, "\u{FEFF}" + text.replacing("\n", with: "\r\n")] {
            let error = #expect(throws: SettingsError.self) { try Rig(file) }
            #expect(
                error?.description.hasPrefix("alerts.toml" + expected) == true, "\(error?.description ?? "")")
        }
    }
}
