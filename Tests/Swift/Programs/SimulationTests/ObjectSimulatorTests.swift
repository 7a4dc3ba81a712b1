import Simulation
import Testing

/// Simulations of large values: the production scheduler and stores, with real bytes.
@Suite struct ObjectSimulatorTests {
    @Test(arguments: [(FaultLevel.none, UInt64(50)), (.light, 100), (.heavy, 300)])
    func guaranteesHold(_ faults: FaultLevel, seeds: UInt64) {
        var campaign = ObjectCampaign()
        for seed in 1...seeds {
            guard
                let failure = campaign.run(SimulationOptions(seed: seed, faults: faults), commit: "this one")
            else { continue }
            Issue.record(Comment(rawValue: failure))
            return
        }
        #expect(campaign.missing(faults) == [])
    }

    /// Seeds that have found a bug. After a change to the simulator, a seed gives another run.
    @Test(arguments: [
        UInt64(38), 97, 124, 153, 293, 423, 1_068, 1_089, 2_828, 20_507, 507_888, 601_599, 657_698,
        16_003_224,
        16_004_682, 16_008_605,
    ])
    func guaranteesHoldForSeedsThatFailed(_ seed: UInt64) {
        var campaign = ObjectCampaign()
        let failure = campaign.run(SimulationOptions(seed: seed), commit: "this one")
        #expect(failure == nil)
    }

    /// Permits and the order of dictionaries differ between the two runs.
    @Test func aSeedAlwaysGivesTheSameRun() {
        for seed in UInt64(1)...10 {
            let options = SimulationOptions(seed: seed)
            #expect(ObjectCampaign.story(options) == ObjectCampaign.story(options))
        }
    }
}
