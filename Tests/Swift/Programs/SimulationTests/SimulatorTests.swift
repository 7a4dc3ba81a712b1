import Foundation
import Simulation
import TestTraits
import Testing

/// Simulations of production schedulers and workers. Fixed seeds ensure that everyone finds a regression, and
/// seeds that change with the cores find problems that nobody has thought of. A failure says how to repeat
/// it.
@Suite(.clockless, .slowInDebug) struct SimulatorTests {
    private static let everything = Set(WorkloadName.allCases)

    @discardableResult private func check(_ options: SimulationOptions) throws -> SimulationResult {
        let result = Simulator.run(options)
        try #require(result.violation == nil, Comment(rawValue: result.report(commit: "this one")))
        return result
    }

    /// What never occurs is not tested, so the seeds go on until everything has. `make simulate` runs more.
    @Test(arguments: WorkloadName.allCases) func guaranteesHold(_ workload: WorkloadName) throws {
        var campaign = Campaign()
        for seed in UInt64(1)...600 {
            for faults in seed <= 12 ? FaultLevel.allCases : [.heavy] {
                _ = campaign.add(
                    try check(SimulationOptions(seed: seed, faults: faults, workloads: [workload])))
            }
            if seed >= 80, campaign.coverage.missing(.heavy, of: workload).isEmpty { break }
        }
        #expect(campaign.coverage.missing(.heavy, of: workload) == [])
        #expect(campaign.tasks > 10 * campaign.seeds)
    }

    @Test func guaranteesHoldWhenAllWorkloadsShareACluster() throws {
        for seed in UInt64(1)...12 {
            #expect(try check(SimulationOptions(seed: seed, workloads: Self.everything)).tasks > 50)
        }
    }

    @Test func guaranteesHoldForEachPairOfWorkloads() throws {
        for (place, first) in WorkloadName.allCases.enumerated() {
            for second in WorkloadName.allCases[..<place] {
                try check(SimulationOptions(seed: 1, workloads: [first, second]))
            }
        }
    }

    /// The seeds change with the behaviour of the cores, so the same commit always gets the same verdict.
    @Test func guaranteesHoldForNewSeeds() throws {
        let first = try check(SimulationOptions(seed: 1, nodes: 8)).traceHash >> 16
        for seed in first..<(first + 25) { try check(SimulationOptions(seed: seed, nodes: 8)) }
    }

    /// Few seeds reach this. Tests/Mutants/README.md names one in the row `skipped-report-not-repeated`.
    @Test func aDrainIsReportedIfItBeginsWhileTheLinkIsFull() throws {
        try check(SimulationOptions(seed: 150, nodes: 8, faults: .none, workloads: [.objects]))
    }

    @Test func aFewHundredSeedsNeedNotCoverEverything() throws {
        let result = try check(SimulationOptions(seed: 1, nodes: 1))
        var campaign = Campaign()
        for _ in 0..<300 { _ = campaign.add(result) }
        #expect(!campaign.isLarge)
        // The smallest campaign of one workload in `make simulate` has this many seeds.
        for _ in 300..<3_000 { _ = campaign.add(result) }
        #expect(campaign.isLarge)
    }

    @Test func guaranteesHoldWithAHundredNodes() throws { try check(SimulationOptions(seed: 4, nodes: 100)) }

    /// Permits and the order of dictionaries differ between the two runs.
    @Test(arguments: WorkloadName.allCases.map { Set([$0]) } + [everything])
    func aSeedReplaysExactly(_ workloads: Set<WorkloadName>) {
        for seed in UInt64(1)...3 {
            let options = SimulationOptions(seed: seed, workloads: workloads)
            #expect(Simulator.run(options).traceHash == Simulator.run(options).traceHash)
        }
    }

    /// A scheduler that is not freed keeps its descriptors, and these runs would leave thousands.
    @Test(arguments: [WorkloadName.failover, .services]) func aRunFreesItsSchedulers(_ workload: WorkloadName)
        throws
    {
        func descriptors() throws -> Int {
            try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count
        }
        let before = try descriptors()
        for seed in UInt64(1)...12 { try check(SimulationOptions(seed: seed, workloads: [workload])) }
        #expect(try descriptors() < before + 500)
    }

    @Test func seedsDiffer() {
        let first = Simulator.run(SimulationOptions(seed: 1, nodes: 5, faults: .heavy))
        let second = Simulator.run(SimulationOptions(seed: 2, nodes: 5, faults: .heavy))
        #expect(first.traceHash != second.traceHash)
    }

    @Test func aTraceTellsWhatHappened() {
        let trace = Simulator.story(SimulationOptions(seed: 3, nodes: 3, faults: .none), of: nil)
        for words in ["begins session", "joins as", "submits", "admitted", "runs attempt 1"] {
            #expect(trace.contains { $0.contains(words) }, "\(words)")
        }
    }

    /// The trace is the same on every machine and in every build. It changes with the cores and the
    /// simulator. BLESS=1 in the environment updates the file.
    @Test func aSeedGivesTheSameTraceInEveryBuild() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "trace-hashes.txt")
        var lines: [String] = []
        for (seed, faults) in [(UInt64(1), FaultLevel.none), (2, .light), (3, .heavy), (4, .heavy)] {
            let result = Simulator.run(SimulationOptions(seed: seed, nodes: 5, faults: faults))
            lines.append("seed \(seed) faults \(faults.rawValue): \(result.traceHashText)")
        }
        let text = lines.joined(separator: "\n") + "\n"
        if ProcessInfo.processInfo.environment["BLESS"] == "1" {
            try text.write(to: file, atomically: true, encoding: .utf8)
        } else {
            let committed = try String(contentsOf: file, encoding: .utf8)
            #expect(text == committed, "run with BLESS=1 if the cores or the simulator have changed")
        }
    }
}
