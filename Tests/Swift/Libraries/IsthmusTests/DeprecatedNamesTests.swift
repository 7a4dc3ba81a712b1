import ArgumentParser
import Isthmus
import TestTraits
import Testing

/// A program as it was written for the first release.
private struct ReleasedProgram: ParsableArguments {
    /// This would not compile if the module had a type `Argument` too.
    @Argument var slots: Int

    @available(*, deprecated)
    func run() async throws {
        let client = try await Client.embedded(slots: slots, python: Build.python, binary: Build.binary)
        var retries = TaskOptions.Retries(2, backoff: .seconds(1), backoffMax: .seconds(4))
        #expect(retries == TaskOptions.Retries(2, backoff: .seconds(1), maxBackoff: .seconds(4)))
        retries.backoffMax = retries.backoffMax.map { $0 * 2 }
        #expect(retries.maxBackoff == .seconds(8))
        let function: Function = .python("math:hypot")
        let task = try await client.submit(
            function, 3.0, 4.0, as: Double.self, options: TaskOptions(retries: retries))
        let outcome: Outcome = try await task.outcome
        #expect(outcome.status == .value)
        #expect(try await task.value == 5)
        await client.shutdown()
    }
}

/// A call through a protocol is not warned about, and warnings are errors here.
private protocol Runnable {
    func run() async throws
}

extension ReleasedProgram: Runnable {}

@Suite(.exclusive, .needs(.cluster)) struct DeprecatedNamesTests {
    @Test func `A program with the names of the first release runs`() async throws {
        let program: any Runnable = try ReleasedProgram.parse(["1"])
        try await program.run()
    }
}
