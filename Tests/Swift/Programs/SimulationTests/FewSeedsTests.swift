import Simulation
import Testing

/// Each simulated world with heavy faults, for as few seeds as an unoptimised build plays in seconds.
@Suite struct FewSeedsTests {
    @Test(arguments: UInt64(1)...2) func guaranteesHoldInEachWorld(_ seed: UInt64) throws {
        let options = SimulationOptions(seed: seed, nodes: 3, faults: .heavy)
        let result = Simulator.run(options)
        #expect(result.violation == nil, Comment(rawValue: result.report(commit: "this one")))
        var (failover, objects) = (FailoverCampaign(), ObjectCampaign())
        var (services, sharing) = (ServiceCampaign(), SharingCampaign())
        let failures = [
            failover.run(options, commit: "this one"), objects.run(options, commit: "this one"),
            services.run(options, commit: "this one"), sharing.run(options, commit: "this one"),
        ]
        for case let failure? in failures { Issue.record(Comment(rawValue: failure)) }
        try JournalSimulator.run(seed: seed)
    }
}
