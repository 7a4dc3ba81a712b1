// What both the tests and the benchmark measure, at different sizes.

package import GossipCore

extension GossipPolicy {
    package init(lifeguard: Bool, verifies: Bool) {
        self.init()
        (usesLifeguard, verifiesDeaths) = (lifeguard, verifies)
    }
}

extension GossipNetwork {
    /// The failed probes so far, beside the analytic value: a probe of a live member fails if one of its two
    /// packets is lost, and one of the four packets of each helper.
    package func failedProbes(helpers: Int = 3) -> (
        probes: Int, failed: Int, expected: Double, sigmas: Double
    ) {
        let probes = members.reduce(0) { $0 + $1.counts.probes }
        let failed = members.reduce(0) { $0 + $1.counts.failedProbes }
        let arrival = 1 - Double(lossPercent) / 100
        let roundTrip = arrival * arrival
        let chance = repeatElement(1 - roundTrip * roundTrip, count: helpers).reduce(1 - roundTrip, *)
        let expected = Double(probes) * chance
        return (
            probes, failed, expected, (Double(failed) - expected) / (expected * (1 - chance)).squareRoot()
        )
    }

    /// The seconds until all know that the first member leads in this epoch.
    package mutating func spreadNews(epoch: UInt64) -> Double? {
        tell(0, .epochChanged(epoch))
        return run(seconds: 30) { $0[Self.id(0)]?.profile.epoch == epoch }
    }

    /// Stalls the first members again and again, with a tenth of a second in between.
    package mutating func stall(_ count: Int, seconds: Double, times: Int) {
        for _ in 0..<times {
            set(0..<count, .stalled)
            run(seconds: seconds)
            set(0..<count, .healthy)
            run(seconds: 0.1)
        }
        run(seconds: 15)
    }
}
