import Simulation
import Testing

/// The journal on a disk that tears, loses, reorders and misdirects writes, fills up and fails.
@Suite struct JournalSimulatorTests {
    @Test func nothingConfirmedIsLost() throws {
        for seed in UInt64(1)...2_000 { try JournalSimulator.run(seed: seed) }
    }

    @Test func aCrashAtAnyOperationLosesNothing() throws {
        for seed in UInt64(1)...6 { #expect(try JournalSimulator.crashEverywhere(seed: seed) > 50) }
    }
}
