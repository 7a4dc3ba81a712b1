import ScalingCore
import TestTraits
import Testing
import VirtualCloud

@Suite(.clockless, .slowInDebug) struct ScalingUsualPeakTests {
    @Test(arguments: [1, 2] as [UInt64]) func aNoisyDailyPatternWaitsLessAtEqualCost(seed: UInt64) {
        var dice = Dice(state: seed)
        // For eight days, the load jumps every five minutes to between 0.4 and 2 times the level of the hour.
        let arrivals = (0..<8 * 288).flatMap { row in
            let level = 10 + 2.5 * Double(abs(row / 12 % 24 - 12))
            let noise = 0.4 + 1.6 * Double(dice.below(101) * dice.below(101)) / 10_000
            return repeatElement(level * noise, count: 20)
        }
        let replay = Replay(arrivals: arrivals, startTime: 300)
        let predictive = replay.scaled(.predictive, urgency: 0.5)
        let reactive = replay.scaled(.reactive, urgency: 0.5)
        #expect(predictive.nodes < 1.01 * reactive.nodes)
        #expect(predictive.wait < 0.7 * reactive.wait)
    }

    /// Plays four seasons of 400 steps, in which up to 20 tasks run, or as many as `instead` says.
    /// - Returns: for each step, the usual peak if it is given as the reason for the size of the pool.
    private func usualPeaks(instead: (_ step: Int) -> Double?) -> [Int?] {
        var cloud = makeCloud(pool(0...99)) { ($0.policy, $0.season) = (.predictive, 4_000) }
        var (demand, dice) = (tasks(0, runTime: 5), Dice(state: 5))
        return (0..<1_600).map { step in
            if step % 3 == 0 { demand.running = instead(step) ?? Double(1 + dice.below(20)) }
            cloud.step(10, [demand])
            return cloud.reason.firstMatch(of: /^the usual peak at this time is (\d+)/).flatMap { Int($0.1) }
        }
    }

    @Test func oneBurstIsNotExpectedAgain() throws {
        let peaks = usualPeaks { (600..<630).contains($0) ? 60 : nil }
        let highest = try #require(peaks[800...].compactMap(\.self).max())
        #expect((15...20).contains(highest))
    }

    @Test func aLoadThatHasEndedIsNotExpectedForLong() {
        let peaks = usualPeaks { $0 >= 1_200 ? 0 : nil }
        #expect(peaks[1_210] != nil && peaks[1_240...].allSatisfy { $0 == nil })
    }

    @Test func levelsThatDoNotRepeatAreNotExpected() {
        var dice = Dice(state: 6)
        // The busy time of each season is the quiet time of the one before.
        let peaks = usualPeaks { ($0 / 200 + $0 / 400) % 2 == 0 ? Double(1 + dice.below(80)) : nil }
        #expect(peaks[800...].allSatisfy { $0 == nil })
    }
}
