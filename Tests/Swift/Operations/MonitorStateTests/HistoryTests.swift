import MetricStore
import MonitorState
import SettingsFile
import TaskModel
import TestTraits
import Testing

@Suite(.clockless) struct HistoryTests {
    @Test func aCounterIsKeptAsItsRateAtEachResolution() {
        var history = MetricHistory(now: 0)
        for second in Int64(1)...4_000 {
            history.add([Metric("rows", [:], .counter(Double(1_000 + second * 7)))], at: second * .second)
        }
        for (span, points) in [(Microseconds.minute, 60), (.hour, 360), (24 * .hour, 17)] {
            let values = history.report(of: ["rows"], over: span).curves[0].values.compactMap(\.self)
            #expect(values == Array(repeating: 7, count: points))
        }
    }

    @Test(arguments: [Microseconds.hour, 24 * .hour])
    func aLongStepHasTheQuantilesOfAllItsValues(span: Microseconds) {
        var history = MetricHistory(now: 0)
        var histogram = Histogram(bounds: Histogram.amountBounds)
        // One second in ten has most of the values. After four minutes, a new step has only small ones.
        for second in Int64(1)..<250 {
            let isBusy = second % 10 == 5 && second < 240
            for _ in 0..<(isBusy ? 20 : 1) { histogram.record(isBusy ? 64 : 1) }
            history.add([Metric("size", [:], .histogram(histogram))], at: second * .second)
        }
        let curves = history.report(of: ["size"], over: span).curves.filter { $0.statistic != .rate }
        #expect(curves.map { Array($0.values.suffix(2)) } == [[64, 1], [64, 1]])
    }

    @Test func aPauseLeavesAGapInsteadOfOldValues() {
        var history = MetricHistory(now: 0)
        for second in Array(Int64(1)...400) + [403] {
            history.add([Metric("depth", [:], .gauge(Double(second)))], at: second * .second)
        }
        #expect(history.report(of: ["depth"], over: 4 * .second).curves[0].values == [400, nil, nil, 403])
    }

    @Test func endedSeriesMakeRoomForNewOnes() {
        var history = MetricHistory(now: 0)
        for minute in Int64(1)...400 {
            history.add([Metric("cpu", ["worker": "\(minute)"], .gauge(1))], at: minute * .minute)
        }
        let curves = history.report(of: ["cpu"], over: .minute).curves
        #expect(curves.count <= Limits.historyCurvesPerMetricMax)
        #expect(curves.contains { $0.labels == ["worker": "400"] })
        #expect(history.report(of: ["cpu"], over: 24 * .hour).incomplete == ["cpu"])
    }

    @Test func aReportNamesTheMetricsThatLackCurvesInItsTime() {
        var history = MetricHistory(now: 0)
        let many = (0...Limits.historyCurvesPerMetricMax).map {
            Metric("rows", ["table": "\($0)"], .gauge(1))
        }
        let few = [Metric("depth", [:], .gauge(1))]
        history.add(many + few, at: .second)
        #expect(history.report(of: ["rows", "depth"], over: .minute).incomplete == ["rows"])
        #expect(history.report(of: ["rows"], over: .minute, without: "table").incomplete.isEmpty)
        history.add(many.dropLast() + few, at: 5 * .minute)
        #expect(history.report(of: ["rows"], over: .minute).incomplete.isEmpty)
        #expect(history.report(of: ["rows"], over: .hour).incomplete == ["rows"])
    }

    @Test func aMetricBeyondTheRoomOfTheHistoryIsNamedAndItsAlertFires() throws {
        let rule = "group_wait = 0\n[[rule]]\nname = 'mine'\nmetric = 'last'\nwhen = 'value > 0'"
        var engine = AlertEngine(
            try AlertSettings(SettingsTable(text: rule, name: "alerts.toml")), cluster: "lab")
        var history = MetricHistory(now: 0)
        let others = (0..<Limits.historyCurvesMax).map { Metric("m\($0)", [:], .gauge(1)) }
        let all = others + [Metric("last", [:], .gauge(1))]
        history.add(all, at: .second)
        let report = history.report(of: ["last"], over: .minute)
        #expect(report.curves.isEmpty && report.incomplete == ["last"])
        #expect(engine.judge(all, now: .second).map(\.rule) == ["mine"])
    }

    @Test func quantilesStayWithinTheValues() {
        var histogram = Histogram(bounds: Histogram.amountBounds)
        histogram.record(300)
        #expect(histogram.quantile(0.99) == 300)
        for value in 1..<1_000 { histogram.record(Double(value)) }
        #expect(abs((histogram.quantile(0.9) ?? 0) - 900) < 5)
    }

    @Test func theQuantileOfAWindowIsThatOfItsOwnValues() throws {
        var histogram = Histogram(bounds: Histogram.secondsBounds)
        for (step, tolerance) in [(10.0, 0.02), (1.01, 0.04)] {
            // The second round has more different values than a sketch keeps.
            for value in sequence(first: 1e-7, next: { $0 < 1e7 ? $0 * step : nil }) {
                histogram.record(value)
            }
            let earlier = MetricValue.histogram(histogram)
            for _ in 1...9 { histogram.record(0.11) }
            let median = try #require(
                MetricValue.histogram(histogram).since(earlier).histogram?.quantile(0.5))
            #expect(abs(median / 0.11 - 1) < tolerance)
        }
        #expect(histogram.sketch.counts.count <= QuantileSketch.binsMax)
    }

    @Test func labelsStayOnTheirLineInAScrape() {
        let text = PrometheusText.render([Metric("rows", ["a": "\"\u{301}\r\n\\"], .gauge(1))])
        #expect(text.hasSuffix("rows{a=\"\\\"\u{301}\r\\n\\\\\"} 1\n"))
    }
}
