import Foundation
import Simulation
import Testing

/// Simulations of the production cores. A fixed set of seeds ensures that a regression is found by everyone,
/// and some new seeds in each run find problems that nobody has thought of. A failure says how to repeat it.
@Suite struct SimulatorTests {
    /// Later seeds whose settings lead to rare trials, such as each kind of contest. If a change to the
    /// settings leaves a trial out, `isthmus simulate --seed N` shows which seed has it now.
    private static let rareSeeds: [UInt64] = [
        128, 132, 162, 171, 183, 189, 214, 218, 219, 234, 237, 246, 249, 250, 255, 259, 286,
    ]

    /// Few seeds, to keep `make test-full` short. `make simulate` runs 10,000 at each level.
    @Test func guaranteesHold() {
        let levels: [(FaultLevel, [UInt64])] = [
            (.none, Array(1...30)), (.light, Array(1...30)), (.heavy, Array(1...120) + Self.rareSeeds),
        ]
        var campaign = Campaign()
        for (faults, seeds) in levels {
            let tasksBefore = campaign.tasks
            for seed in seeds {
                let result = Simulator.run(SimulationOptions(seed: seed, nodes: 5, faults: faults))
                guard campaign.add(result) else {
                    Issue.record(Comment(rawValue: result.report(commit: "this one")))
                    return
                }
                #expect(result.steps >= result.options.steps)
            }
            #expect(campaign.tasks - tasksBefore > 100 * seeds.count)
        }
        // Situations that never occur are not tested.
        #expect(campaign.coverage.missing(.heavy) == [])
    }

    /// Seeds that have found a bug. After a change to the simulator, a seed gives another run.
    @Test func guaranteesHoldForSeedsThatFailed() {
        var campaign = Campaign()
        for (seed, faults) in [(UInt64(644), FaultLevel.heavy), (1_040, .heavy), (127, .light)] {
            let result = Simulator.run(SimulationOptions(seed: seed, nodes: 5, faults: faults))
            if !campaign.add(result) { Issue.record(Comment(rawValue: result.report(commit: "this one"))) }
        }
    }

    /// The seeds change with the behaviour of the cores, so the same commit always gets the same verdict.
    @Test func guaranteesHoldForNewSeeds() {
        let first = Simulator.run(SimulationOptions(seed: 1, nodes: 8, faults: .heavy)).traceHash >> 16
        print("new seeds from \(first) on")
        var campaign = Campaign()
        for seed in first..<(first + 25) {
            let result = Simulator.run(SimulationOptions(seed: seed, nodes: 8, faults: .heavy))
            guard campaign.add(result) else {
                Issue.record(Comment(rawValue: result.report(commit: "this one")))
                return
            }
        }
    }

    /// Seeds that have found a bug. After a change to the simulator, a seed gives another run.
    @Test(arguments: [
        (UInt64(1_064), 5), (1_682, 5), (2_222, 8), (200_655, 8), (900_172, 8), (900_437, 8), (901_600, 8),
        (5_208, 5), (7_694, 5), (8_526, 5), (8_822, 5), (9_789, 5), (11_524, 8), (460_241_423_452_674, 8),
        (1_083, 8), (7_426, 8), (3_002_748, 8), (3_003_182, 8), (35, 8), (4_000_756, 8), (1_000_023, 5),
        (719, 5), (1_763, 5), (73, 8), (227, 8), (5_210, 8),
    ])
    func guaranteesHoldForSeedsThatFailed(_ seed: UInt64, nodes: Int) {
        let result = Simulator.run(SimulationOptions(seed: seed, nodes: nodes, faults: .heavy))
        #expect(result.violation == nil, Comment(rawValue: result.report(commit: "this one")))
    }

    @Test(arguments: [UInt64(111), 1_056, 1_764, 1_881])
    func guaranteesHoldForSeedsThatFailedWithLightFaults(_ seed: UInt64) {
        let result = Simulator.run(SimulationOptions(seed: seed, nodes: 8, faults: .light))
        #expect(result.violation == nil, Comment(rawValue: result.report(commit: "this one")))
    }

    @Test func guaranteesHoldWithAHundredNodes() {
        let result = Simulator.run(SimulationOptions(seed: 1, nodes: 100, faults: .heavy))
        #expect(result.violation == nil, Comment(rawValue: result.report(commit: "this one")))
    }

    @Test func aSeedReplaysExactly() {
        for seed in UInt64(1)...8 {
            let options = SimulationOptions(seed: seed, nodes: 5, faults: .heavy)
            let (first, second) = (Simulator.run(options), Simulator.run(options))
            #expect(first.traceHash == second.traceHash)
            #expect(first.steps == second.steps)
        }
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
