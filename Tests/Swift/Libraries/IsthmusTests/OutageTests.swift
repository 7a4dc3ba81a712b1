import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// How long a client tries to reach a lost scheduler, and which errors it then reports.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct OutageTests {
    /// Starts `isthmus up` as a separate process.
    private static func launch(_ folder: String) throws -> Process {
        let cluster = Process()
        cluster.executableURL = URL(fileURLWithPath: try Build.binary ?? Build.product("isthmus"))
        cluster.arguments = ["up", "--directory", folder, "--no-state", "--slots", "1", "--drain-timeout=1s"]
        if let python = Build.python { cluster.arguments! += ["--python", python] }
        let output = Pipe()
        cluster.standardOutput = output
        cluster.standardError = FileHandle.nullDevice
        try cluster.run()
        #expect(!output.fileHandleForReading.availableData.isEmpty)
        return cluster
    }

    /// Starts a cluster, and connects a client to it.
    private static func start(
        reconnectTimeout: Duration?, in name: String = "outage-\(UUID())"
    ) async throws -> (cluster: Process, client: Client) {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent(name).path
        let cluster = try launch(folder)
        let client = try await Client(
            connecting: "ipc://\(folder)/scheduler.ipc", reconnectTimeout: reconnectTimeout)
        return (cluster, client)
    }

    @Test func `Tasks end with what is known about them if the scheduler does not return`() async throws {
        let (cluster, client) = try await Self.start(reconnectTimeout: .seconds(2))
        let marker = FileManager.default.temporaryDirectory.appendingPathComponent("began-\(UUID())").path
        let source = """
            def begin(path):
                import time
                open(path, "w").close()
                time.sleep(60)
            """
        let running = try await client.submit(
            .python(source: source, name: "begin"), marker, as: Int?.self)
        let waiting = try await client.submit(.python("builtins:abs"), running, as: Int.self)
        // A task that was never sent is known not to have run.
        try await client.flush()
        try await eventually("the task runs") { FileManager.default.fileExists(atPath: marker) }
        defer { try? FileManager.default.removeItem(atPath: marker) }
        kill(cluster.processIdentifier, SIGKILL)
        for task in [running.id, waiting.id] {
            let error = await #expect(throws: IsthmusError.self) {
                if task == running.id { _ = try await running.value } else { _ = try await waiting.value }
            }
            guard case .sessionLost(let text, mayHaveRun: true)? = error else {
                Issue.record("\(String(describing: error))")
                continue
            }
            #expect(text.contains("no connection to the scheduler") && text.contains("may have run"))
        }
        await client.close()
        cluster.waitUntilExit()
    }

    @Test func `A restarted scheduler ends the session, as in Python`() async throws {
        let name = "outage-\(UUID())"
        let (first, client) = try await Self.start(reconnectTimeout: nil, in: name)
        let marker = Marker()
        let running = try await client.submit(Marker.pythonSleep, 60, marker.path, as: NoValue.self)
        try await eventually("the task runs") { marker.isThere }
        kill(first.processIdentifier, SIGKILL)
        first.waitUntilExit()
        let (second, other) = try await Self.start(reconnectTimeout: nil, in: name)
        let error = await #expect(throws: IsthmusError.self) { try await running.value }
        #expect("\(try #require(error))".contains("started anew") && error?.mayHaveRun == true)
        let later = await #expect(throws: IsthmusError.self) {
            try await client.submit(.python("builtins:abs"), 1, as: Int.self)
        }
        #expect("\(try #require(later))".contains("make a new Client") && later?.mayHaveRun == false)
        #expect(try await other.submit(.python("builtins:abs"), -1, as: Int.self).value == 1)
        await client.close()
        await other.close()
        second.terminate()
        second.waitUntilExit()
    }

    @Test func `A client waits for a suspended scheduler`() async throws {
        let (cluster, client) = try await Self.start(reconnectTimeout: .seconds(60))
        let task = try await client.submit(.python("time:sleep"), 0.5, as: Int?.self)
        let large = try await client.submit(.python("builtins:bytes"), 8 << 20, as: Data.self)
        _ = try await large.outcome
        kill(cluster.processIdentifier, SIGSTOP)
        async let value = large.value
        // This is longer than a client tolerates silence.
        try await Task.sleep(for: .seconds(7))
        kill(cluster.processIdentifier, SIGCONT)
        #expect(try await task.value == nil)
        #expect(try await value.count == 8 << 20)
        await client.close()
        cluster.terminate()
        cluster.waitUntilExit()
    }

    @Test func `A scheduler that shuts down ends all tasks immediately`() async throws {
        let (cluster, client) = try await Self.start(reconnectTimeout: nil)
        let marker = Marker()
        let running = try await client.submit(Marker.pythonSleep, 60, marker.path, as: NoValue.self)
        try await eventually("the task runs") { marker.isThere }
        cluster.terminate()
        cluster.waitUntilExit()
        let error = await #expect(throws: IsthmusError.self) { try await running.value }
        #expect("\(try #require(error))".contains("was stopped") && error?.mayHaveRun == true)
        let later = await #expect(throws: IsthmusError.self) {
            try await client.submit(.python("builtins:abs"), 1, as: Int.self)
        }
        #expect("\(try #require(later))".contains("make a new Client") && later?.mayHaveRun == false)
        await client.close()
    }
}
