import Simulation
import Testing

/// Simulations of several production schedulers with one store, and of peers that return to the next leader.
@Suite struct FailoverSimulatorTests {
    @Test(arguments: [(FaultLevel.none, UInt64(50)), (.light, 50), (.heavy, 300)])
    func guaranteesHold(_ faults: FaultLevel, seeds: UInt64) {
        var campaign = FailoverCampaign()
        for seed in 1...seeds {
            let failure = campaign.run(SimulationOptions(seed: seed, faults: faults), commit: "this one")
            guard let failure else { continue }
            Issue.record(Comment(rawValue: failure))
            return
        }
        #expect(campaign.missing(faults) == [])
    }

    /// The order of dictionaries differs between the two runs.
    @Test func aSeedAlwaysGivesTheSameRun() {
        for seed in UInt64(1)...10 {
            let options = SimulationOptions(seed: seed)
            #expect(FailoverCampaign.story(options) == FailoverCampaign.story(options))
        }
    }
}
