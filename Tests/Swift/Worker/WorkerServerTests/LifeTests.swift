import Foundation
import Posix
import SessionTransport
import TaskModel
import TestTraits
import Testing
import Wire
import WorkerServer

@Suite(.exclusive, .needs(.python)) struct LifeTests {
    /// Running attempts end, and waiting ones are returned. Then the worker says goodbye and exits.
    @Test func aDrainedWorkerLeaves() async throws {
        let harness = try Harness(slots: 1)
        try await harness.joined()
        harness.assign(1, "heed")
        harness.assign(2, "x")
        try await harness.wait("the start") { harness.started[1] != nil }
        harness.drain()
        try await harness.wait("the return") { harness.returned.contains(2) }
        #expect(!harness.saidGoodbye)
        harness.say(.stop, 1)
        #expect(try await harness.outcome(of: 1).text == "stopped")
        try await harness.wait("goodbye") { harness.saidGoodbye }
        try await harness.run.value
    }

    /// An attempt that crossed the goodbye would count as possibly started.
    @Test func aWorkerThatDrainsByItselfReturnsAttemptsUntilTheSchedulerConfirms() async throws {
        let harness = try Harness(slots: 1)
        try await harness.joined()
        harness.assign(1, "x")
        _ = try await harness.outcome(of: 1)
        await harness.terminate()
        // A later report shows that the worker stays although the first one is acknowledged.
        try await harness.wait("two reports") { harness.drainReports >= 2 }
        harness.assign(2, "x")
        harness.drain(flags: Record.confirmsDrain)
        try await harness.wait("goodbye") { harness.saidGoodbye }
        #expect(harness.returned == [2])
        try await harness.run.value
    }

    @Test func aStoppedWorkerKillsEverything() async throws {
        let harness = try Harness(slots: 1)
        try await harness.joined()
        harness.assign(1, "grandchild")
        let grandchild = Int32(try await harness.outcome(of: 1).text) ?? 0
        harness.assign(2, "sleep 60")
        try await harness.wait("the start") { harness.started[2] != nil }
        harness.run.cancel()
        try await harness.run.value
        try await harness.wait("the grandchild's end") { !isRunning(grandchild) }
    }

    @Test func theReasonOfAFailingExecutorIsReported() async throws {
        try await expectFailure("failing_executor.py", "pip install cloudpickle")
    }

    @Test func anExecutorThatCrashesAtItsStartIsReported() async throws {
        try await expectFailure("crashing_executor.py", "exited with code 5")
        try await expectFailure("crashing_executor.py", "no such library")
    }

    private func expectFailure(_ executor: String, _ words: String) async throws {
        let harness = try Harness(slots: 1, executor: executor)
        let error = await #expect(throws: WorkerError.self) { try await harness.run.value }
        #expect(error?.description.contains(words) == true, "\(error?.description ?? "")")
    }

    @Test func aMissingExecutableIsReported() async throws {
        let harness = try Harness(slots: 1, executor: "missing")
        let error = await #expect(throws: WorkerError.self) { try await harness.run.value }
        #expect(error?.description.contains("--swift") == true)
    }

    @Test func anInvalidPythonIsReported() async throws {
        let harness = try Harness(slots: 1) {
            $0.python = "/bin/true"
            $0.executor = "/bin/true"
        }
        let error = await #expect(throws: WorkerError.self) { try await harness.run.value }
        #expect(error?.description.contains("/bin/true") == true)
    }

    /// Executors that end leave no descriptors and no zombies behind.
    @Test func nothingLeaks() async throws {
        let harness = try Harness(slots: 1)
        try await harness.joined()
        harness.assign(1, "exit 1")
        harness.assign(2, "x")
        _ = try await harness.outcome(of: 2)
        let before = try executorDescriptors()
        for sequence in UInt64(3)...22 {
            harness.assign(sequence, "exit 1")
            _ = try await harness.outcome(of: sequence)
        }
        harness.assign(23, "x")
        _ = try await harness.outcome(of: 23)
        // Other tests in this process have executors as well. Their descriptors are closed at some time, but
        // leaked ones would stay.
        try await harness.wait("the descriptors to be closed") {
            ((try? executorDescriptors()) ?? .max) < before + 20
        }
    }

    /// The number of descriptors of this process that only executors have: journals, ends of pipes, and
    /// processes.
    private func executorDescriptors() throws -> Int {
        try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").count { descriptor in
            // A descriptor may be closed after it was listed.
            let target =
                (try? FileManager.default.destinationOfSymbolicLink(
                    atPath: "/proc/self/fd/" + descriptor)) ?? ""
            return target.hasPrefix("/memfd:") || target.hasPrefix("pipe:") || target.contains("pidfd")
        }
    }
}
