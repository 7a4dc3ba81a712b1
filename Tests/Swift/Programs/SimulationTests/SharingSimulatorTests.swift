import Simulation
import Testing

/// Simulations of actors, threads and coroutines in the production cores.
@Suite struct SharingSimulatorTests {
    @Test(arguments: [(FaultLevel.none, UInt64(60)), (.heavy, 300)])
    func guaranteesHold(_ faults: FaultLevel, seeds: UInt64) {
        var campaign = SharingCampaign()
        for seed in 1...seeds {
            let failure = campaign.run(SimulationOptions(seed: seed, faults: faults), commit: "this one")
            guard let failure else { continue }
            Issue.record(Comment(rawValue: failure))
            return
        }
        #expect(campaign.missing(faults).isEmpty)
    }

    @Test func aSeedAlwaysGivesTheSameRun() {
        for seed in UInt64(1)...5 {
            let options = SimulationOptions(seed: seed)
            #expect(SharingCampaign.story(options) == SharingCampaign.story(options))
        }
    }
}
