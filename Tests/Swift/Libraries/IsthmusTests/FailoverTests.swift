import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Programs with a log each, in a folder of their own. All are killed at the end.
final class Programs {
    let folder = NSTemporaryDirectory() + "/failover-\(UUID().uuidString.prefix(8))"
    private var processes: [String: Process] = [:]

    init() throws {
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    }

    deinit {
        for name in processes.keys { kill(name) }
        try? FileManager.default.removeItem(atPath: folder)
    }

    /// Waits until the log has the sign. Returns false if the program has ended instead.
    @discardableResult
    func start(_ name: String, _ program: String, _ arguments: [String], until sign: String) async throws
        -> Bool
    {
        let (process, file) = (Process(), URL(fileURLWithPath: "\(folder)/\(name).log"))
        try Data().write(to: file)
        let output = try FileHandle(forWritingTo: file)
        process.executableURL = URL(fileURLWithPath: program)
        process.currentDirectoryURL = URL(fileURLWithPath: folder)
        process.arguments = arguments
        process.standardOutput = output
        process.standardError = output
        try process.run()
        processes[name] = process
        try await eventually("\(name) logs \(sign)") { try !process.isRunning || log(name).contains(sign) }
        return try log(name).contains(sign)
    }

    /// Returns the address of the server.
    func startRedis() async throws -> String {
        let program = try #require(Machine.redisServer)
        var port = 0
        // These ports are below those that the system gives out. If one is taken, the server ends.
        try await eventually("a free port") {
            port = Int.random(in: 20_000..<32_000)
            let arguments = ["--port", "\(port)", "--bind", "127.0.0.1", "--save", ""]
            return try await start("redis", program, arguments, until: "Ready to accept")
        }
        return "redis://127.0.0.1:\(port)?allow_loss=yes"
    }

    func log(_ name: String) throws -> String {
        String(decoding: try Data(contentsOf: URL(fileURLWithPath: "\(folder)/\(name).log")), as: UTF8.self)
    }

    func kill(_ name: String) {
        guard let process = processes.removeValue(forKey: name), process.isRunning else { return }
        Foundation.kill(process.processIdentifier, SIGKILL)
        process.waitUntilExit()
    }
}

@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.redis), .needs(.cluster)) struct FailoverTests {
    /// Notes each start in a file, and returns 7 when the gate exists.
    private static let gated = TaskFunction.python(
        source: """
            import os, time
            def gated(starts, gate):
                with open(starts, "a") as file:
                    file.write("run")
                while not os.path.exists(gate):
                    time.sleep(0.01)
                return 7
            """, name: "gated")

    @Test func `A standby takes over the tasks of a leader that is killed`() async throws {
        let (programs, starts, gate) = (try Programs(), Marker(), Marker())
        let (isthmus, keys) = (try Build.binary ?? Build.product("isthmus"), programs.folder + "/keys")
        let redis = try await programs.startRedis()
        try await programs.start("keys", isthmus, ["keys", "--directory", keys], until: "\0")
        var addresses: [String] = []
        for (name, sign) in [("leader", "scheduler leads"), ("standby", "scheduler listens")] {
            let options = [
                "--directory", name, "--listen", "tcp://127.0.0.1:0", "--keys", keys, "--state", redis,
            ]
            try await programs.start(name, isthmus, ["scheduler"] + options, until: sign)
            let address = try programs.log(name).firstMatch(of: /tcp:\/\/127\.0\.0\.1:\d+/)
            // The standby comes first.
            addresses.insert(String(try #require(address).output), at: 0)
        }
        let both = addresses.joined(separator: ",")
        let options = [
            "--connect", both, "--keys", keys + "/worker.key", "--python", Build.python ?? "python3",
        ]
        try await programs.start("worker", isthmus, ["worker", "--slots", "2"] + options, until: "{")

        let client = try await Client(connecting: both, keys: keys + "/client.key", durability: .redis)
        let running = try await client.submit(Self.gated, starts.path, gate.path, as: Int.self)
        let waiting = try await client.submit(.python("operator:neg"), running, as: Int.self)
        try await client.flush()
        try await eventually("the task runs") { starts.isThere }
        programs.kill("leader")
        let late = try await client.submit(.python("operator:mul"), waiting, 2, as: Int.self)
        try await client.flush()
        try Data().write(to: URL(fileURLWithPath: gate.path))

        #expect(try await [running.value, waiting.value, late.value] == [7, -7, -14])
        #expect(try String(contentsOfFile: starts.path, encoding: .utf8) == "run")
        await client.close()
        #expect(try programs.log("standby").contains("scheduler leads"))
    }

    @Test func `A value that was read is lost if its recomputation differs`() async throws {
        let programs = try Programs()
        let isthmus = try Build.binary ?? Build.product("isthmus")
        let scheduler = ["scheduler", "--directory=\(programs.folder)/run", "--no-state", "--worker-lease=1"]
        try await programs.start("scheduler", isthmus, scheduler, until: "scheduler listens")
        let address = String(
            try #require(try programs.log("scheduler").firstMatch(of: /ipc:\S+\.ipc/)).output)
        let worker = ["worker", "--slots", "1", "--connect", address, "--python", Build.python ?? "python3"]
        try await programs.start("first", isthmus, worker, until: "{")
        let client = try await Client(connecting: address)
        let source = "import os\ndef draw(): return os.urandom(2 << 20)"
        let value = try await client.submit(.python(source: source, name: "draw"), as: Data.self)
        #expect(try await value.value.count == 2 << 20)
        programs.kill("first")
        try await programs.start("second", isthmus, worker, until: "{")
        try await eventually("the worker is lost") { try programs.log("scheduler").contains("worker lost") }
        let error = await #expect(throws: IsthmusError.self) {
            try await client.submit(.python("builtins:len"), value, as: Int.self).value
        }
        #expect(error?.description.contains("its result differs") == true)
        await client.close()
    }
}
