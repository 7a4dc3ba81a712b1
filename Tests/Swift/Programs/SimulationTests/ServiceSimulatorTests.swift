import Simulation
import Testing

/// Simulations of the services in production schedulers, with failovers and clients that repeat their calls.
@Suite struct ServiceSimulatorTests {
    @Test(arguments: [(FaultLevel.none, UInt64(20)), (.heavy, 120)])
    func guaranteesHold(_ faults: FaultLevel, seeds: UInt64) {
        var campaign = ServiceCampaign()
        for seed in 1...seeds {
            let failure = campaign.run(SimulationOptions(seed: seed, faults: faults), commit: "this one")
            guard let failure else { continue }
            Issue.record(Comment(rawValue: failure))
            return
        }
        // The rarer situations need the seeds of `make simulate`.
        let met = Set(campaign.table.filter { $0.count > 0 }.map(\.name))
        #expect(
            met.isSuperset(of: [
                "acknowledged", "served", "messageHeard", "lockOfAttempt", "tickRan", "jobRan",
            ]))
        #expect(faults == .none || met.isSuperset(of: ["callRepeated", "streamRepeated", "holdingLost"]))
    }

    /// The order of dictionaries differs between the two runs.
    @Test func aSeedAlwaysGivesTheSameRun() {
        for seed in UInt64(1)...10 {
            let options = SimulationOptions(seed: seed)
            #expect(ServiceCampaign.story(options) == ServiceCampaign.story(options))
        }
    }
}
