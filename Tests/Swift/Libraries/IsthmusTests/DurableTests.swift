import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// `isthmus up --state`, which a test can kill and start again.
final class DurableCluster {
    let folder = NSTemporaryDirectory() + "/durable-\(UUID().uuidString.prefix(8))"
    private var process: Process?

    init() throws { try start() }

    deinit {
        kill()
        try? FileManager.default.removeItem(atPath: folder)
    }

    var address: String { "ipc://\(folder)/scheduler.ipc" }

    func start(state: String = "state", options: [String] = []) throws {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: try Build.binary ?? Build.product("isthmus"))
        process.arguments = ["up", "--directory", folder, "--slots", "2", "--state", "\(folder)/\(state)"]
        process.arguments! += options
        if let python = Build.python { process.arguments! += ["--python", python] }
        let output = Pipe()
        process.standardOutput = output
        process.standardError = FileHandle.nullDevice
        try process.run()
        self.process = process
        try #require(!output.fileHandleForReading.availableData.isEmpty)
    }

    func kill() {
        guard let process = process.take() else { return }
        Foundation.kill(process.processIdentifier, SIGKILL)
        process.waitUntilExit()
    }

    /// Afterwards, nothing is accepted any more.
    func pause() { if let process { Foundation.kill(process.processIdentifier, SIGSTOP) } }
}

/// Tasks that outlive their scheduler, and tasks that outlive their client.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct DurableTests {
    private static let negate = TaskFunction.python("operator:neg")
    /// Returns its second argument when the file exists.
    private static let gated = TaskFunction.python(
        source: """
            import os, time
            def gated(path, value):
                while not os.path.exists(path):
                    time.sleep(0.01)
                return value
            """, name: "gated")

    private func open(_ gate: Marker) throws { try Data().write(to: URL(fileURLWithPath: gate.path)) }

    @Test func `Nothing is confirmed after the state folder was removed`() async throws {
        let cluster = try DurableCluster()
        let client = try await Client(connecting: cluster.address)
        let folder = "\(cluster.folder)/state"
        try FileManager.default.removeItem(atPath: folder)
        _ = try await client.submit(Self.negate, 1, as: Int.self)
        let flushing = await #expect(throws: IsthmusError.self) { try await client.flush() }
        #expect(flushing?.description.contains("the state folder \(folder)") == true)
        let orders = client.queue("orders", of: Int.self)
        let putting = await #expect(throws: ServiceError.self) { _ = try await orders.put(1).value }
        #expect(putting?.message.contains("the state folder \(folder)") == true)
        await client.close()
    }

    @Test func `Everything that is pending goes on after the scheduler was killed`() async throws {
        let (cluster, gate, never) = (try DurableCluster(), Marker(), Marker())
        let client = try await Client(
            connecting: "ipc://\(cluster.folder)/nobody.ipc,\(cluster.address)",
            initializer: TaskInitializer(.python("sys:setrecursionlimit"), 1234))
        #expect(client.durability == .journal)
        let large = try await client.submit(.python("builtins:bytes"), 2 << 20, as: Data.self)
        _ = try await large.outcome
        let seven = try await client.put(7)
        let running = try await client.submit(Self.gated, gate.path, seven, as: Int.self)
        let inner = try TaskNode(Self.negate, running, as: Int.self)
        let graph = try await client.compute(TaskNode(.python("operator:mul"), inner, 2, as: Int.self))
        let cancelled = try await client.submit(Self.gated, never.path, 0, as: Int.self)
        // The store has no trace of a refused task, so its number is a gap.
        let refused = try await client.submit(.swift("unknown"), as: Int.self)
        #expect(try await refused.outcome.status == .refused)
        try await client.flush()

        cluster.pause()
        let unaccepted = try await client.submit(Self.negate, running, as: Int.self)
        cancelled.cancel()
        async let value = large.value
        async let stores = client.memory()
        cluster.kill()
        let inGap = try await client.submit(.python("sys:getrecursionlimit"), as: Int.self)
        try cluster.start()
        try open(gate)

        #expect(try await [running.value, graph.value, unaccepted.value, inGap.value] == [7, -14, -7, 1234])
        #expect(try await cancelled.outcome.status == .cancelled)
        #expect(try await value.count == 2 << 20)
        #expect(try await !stores.isEmpty)
        await client.close()
    }

    @Test func `A map returns each value once while the scheduler is killed twice`() async throws {
        let cluster = try DurableCluster()
        let client = try await Client(connecting: cluster.address)
        var values: [Int] = []
        for try await value in client.map(Self.negate, over: 0..<600, as: Int.self, chunkSize: 3) {
            values.append(-value)
            guard values.count == 100 || values.count == 400 else { continue }
            cluster.kill()
            try cluster.start()
        }
        #expect(values == Array(0..<600))
        await client.close()
    }

    @Test func `A scheduler with another state ends the session`() async throws {
        let (cluster, never) = (try DurableCluster(), Marker())
        let client = try await Client(connecting: cluster.address)
        let task = try await client.submit(Self.gated, never.path, 0, as: Int.self)
        try await client.flush()
        cluster.kill()
        try cluster.start(state: "other")
        let error = await #expect(throws: IsthmusError.self) { try await task.value }
        #expect("\(try #require(error))".contains("started anew") && error?.mayHaveRun == true)
        await client.close()
    }

    @Test func `A batch is found by its name after its client and its scheduler have gone`() async throws {
        let (cluster, gate) = (try DurableCluster(), Marker())
        let first = try await Client(connecting: cluster.address)
        let detached = try await first.detached(name: "night")
        _ = try await detached.submit(Self.gated, gate.path, 1, as: Int.self)
        _ = try await detached.submit(Self.negate, 2, as: Int.self, options: TaskOptions(result: .pickle))
        _ = try await detached.submit(Self.negate, "text", as: Int.self)
        _ = try await detached.submit(
            .python("builtins:object"), as: Int.self, options: .init(result: .pickle))
        await detached.close()
        await first.close()
        cluster.kill()
        try cluster.start()

        let client = try await Client(connecting: cluster.address)
        let batch = try #require(try await client.batches().first)
        #expect(batch.name == "night" && !batch.isConnected && batch.unfinished + batch.finished == 4)
        let tasks = try await client.attach("night", as: Int.self)
        try #require(tasks.count == 4)
        let dependent = try await client.submit(Self.negate, tasks[0], as: Int.self)
        try open(gate)
        #expect(try await [tasks[0].value, tasks[1].value, dependent.value] == [1, -2, -1])
        let raised = await #expect(throws: IsthmusError.self) { try await tasks[2].value }
        #expect(raised?.pythonException?.type == "TypeError")
        let unreadable = await #expect(throws: IsthmusError.self) { try await tasks[3].value }
        #expect("\(try #require(unreadable))".contains("pickled"))

        try await client.forget("night")
        let unknown = await #expect(throws: IsthmusError.self) {
            try await client.attach("night", as: Int.self)
        }
        #expect("\(try #require(unknown))".contains("no batch \"night\""))
        await client.close()
    }

    @Test func `Attaching to a batch that has dropped a result throws`() async throws {
        let cluster = try DurableCluster()
        cluster.kill()
        try cluster.start(options: ["--results-retention", "0.1"])
        let client = try await Client(connecting: cluster.address)
        try await client.detached(name: "gaps").run { batch in
            for number in 0..<2 { _ = try await batch.submit(Self.negate, number, as: Int.self) }
        }
        // This task keeps the batch.
        let never = Marker()
        try await client.detached(name: "gaps").run { batch in
            _ = try await batch.submit(Self.gated, never.path, 1, as: Int.self)
        }
        for task in try await client.attach("gaps", as: Int.self).prefix(2) { _ = try await task.value }
        try await eventually("the results are dropped") { try await client.batches().first?.finished == 0 }
        #expect(try await serviceCode { _ = try await client.attach("gaps", as: Int.self) } == .missed)
        #expect(try await client.attach("gaps", as: Int.self, skipMissing: true).count == 1)
        try await client.forget("gaps")
        await client.close()
    }

    @Test func `Detached tasks outlive their client without a store`() async throws {
        let client = try await SharedCluster.client
        let detached = try await client.detached()
        #expect(detached.durability == .memory)
        let error = await #expect(throws: IsthmusError.self) {
            for try await _ in detached.map(Self.negate, over: [1], as: Int.self) {}
        }
        #expect("\(try #require(error))".contains("call submit"))
        try await detached.run { client in
            for number in 0..<50 { _ = try await client.submit(Self.negate, number, as: Int.self) }
        }
        var values: [Int] = []
        for task in try await client.attach(detached.name, as: Int.self) {
            values.append(-(try await task.value))
        }
        #expect(values == Array(0..<50))
        try await client.forget(detached.name)
    }

    @Test func `A batch that discards its results only has its unfinished tasks`() async throws {
        let (client, gate) = (try await SharedCluster.client, Marker())
        let detached = try await client.detached(discardResults: true)
        #expect(try await detached.submit(Self.negate, 2, as: Int.self).value == -2)
        _ = try await detached.submit(Self.gated, gate.path, 1, as: Int.self)
        await detached.close()
        try await eventually("only the second task is kept") {
            let batch = try await client.batches().first { $0.name == detached.name }
            return batch?.unfinished == 1 && batch?.finished == 0
        }
        try open(gate)
        try await eventually("the batch is gone") {
            try await !client.batches().contains { $0.name == detached.name }
        }
    }

    @Test func `A task of a batch goes on when those who await it give up`() async throws {
        let (client, gate) = (try await SharedCluster.client, Marker())
        let detached = try await client.detached()
        let original = try await detached.submit(Self.gated, gate.path, 1, as: Int.self)
        try await detached.flush()
        let attached = try #require(try await client.attach(detached.name, as: Int.self).first)
        for task in [original, attached] {
            let waiting = Task { try await task.value }
            waiting.cancel()
            await #expect(throws: (any Error).self) { try await waiting.value }
        }
        // Each answer follows whatever its client has sent before.
        _ = try await [detached.batches(), client.batches()]
        try open(gate)
        #expect(try await attached.value == 1)
        await detached.close()
        try await client.forget(detached.name)
    }

    @Test func `The flush of a detached client throws once if a task was refused`() async throws {
        let detached = try await SharedCluster.client.detached()
        _ = try await detached.submit(.swift("unknown"), as: Int.self)
        let error = await #expect(throws: IsthmusError.self) { try await detached.flush() }
        #expect("\(try #require(error))".contains("refused"))
        try await detached.flush()
        await detached.close()
    }

    @Test func `More durability than the cluster has is an error`() async throws {
        let embedded = await #expect(throws: IsthmusError.self) {
            _ = try await Client.makeEmbedded(durability: .journal)
        }
        #expect("\(try #require(embedded))".contains("isthmus up --state DIR"))
        let address = try await SharedCluster.client.address
        let connected = await #expect(throws: IsthmusError.self) {
            _ = try await Client(connecting: address, durability: .journal)
        }
        #expect("\(try #require(connected))".contains("--state"))
    }

    @Test func `An error says what happened at each address`() async throws {
        let (cluster, never) = (try DurableCluster(), Marker())
        let client = try await Client(
            connecting: "ipc://\(cluster.folder)/nobody.ipc,\(cluster.address)", reconnectTimeout: .seconds(1)
        )
        let task = try await client.submit(Self.gated, never.path, 0, as: Int.self)
        cluster.kill()
        let error = await #expect(throws: IsthmusError.self) { try await task.value }
        for socket in ["nobody.ipc", "scheduler.ipc"] {
            #expect("\(try #require(error))".contains("nobody answers at ipc://\(cluster.folder)/\(socket)"))
        }
        await client.close()
    }
}
