import Simulation
import TestTraits
import Testing

/// Each workload with heavy faults, for as few seeds as an unoptimised build plays in seconds.
@Suite(.clockless) struct FewSeedsTests {
    @Test(arguments: WorkloadName.allCases) func guaranteesHold(_ workload: WorkloadName) {
        let result = Simulator.run(SimulationOptions(seed: 1, nodes: 3, workloads: [workload]))
        #expect(result.violation == nil, Comment(rawValue: result.report(commit: "this one")))
    }

    @Test(arguments: UInt64(1)...2) func theJournalLosesNothing(_ seed: UInt64) throws {
        try JournalSimulator.run(seed: seed)
    }
}
