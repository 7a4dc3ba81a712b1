import Simulation
import TestTraits
import Testing

/// The journal on a disk that tears, loses, reorders and misdirects writes, fills up and fails.
@Suite(.clockless, .slowInDebug) struct JournalSimulatorTests {
    @Test func nothingConfirmedIsLost() throws {
        for seed in UInt64(1)...2_000 { try JournalSimulator.run(seed: seed) }
    }

    /// Seeds that have found a bug. After a change to the simulator, a seed gives another run.
    @Test(arguments: [UInt64(4_554), 12_917, 18_187, 20_140, 23_209])
    func nothingIsLostForSeedsThatFailed(_ seed: UInt64) throws { try JournalSimulator.run(seed: seed) }

    @Test func aCrashAtAnyOperationLosesNothing() throws {
        for seed in UInt64(1)...6 { #expect(try JournalSimulator.crashEverywhere(seed: seed) > 50) }
    }
}
