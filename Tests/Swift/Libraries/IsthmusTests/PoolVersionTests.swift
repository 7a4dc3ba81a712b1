import CoreMetrics
import Foundation
import Isthmus
import IsthmusLifecycle
import Logging
import MetricStore
import TestSupport
import TestTraits
import Testing

/// Which code and weights the actors of a pool have, and what the pool knows of them.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PoolVersionTests {
    private let model: PoolModel
    private var source: String { model.folder + "/net.py" }
    private let net = TaskFunction.python("net:Net")

    init() throws { model = try PoolModel() }

    /// Each edit has another length, because Python takes a file of the same size and second for unchanged.
    private func write(code: Int, weights: String) throws {
        let text = """
            import functools, os
            @functools.cache
            def weights(): return open("\(model.folder)/weights").read()
            class Net:
                def __init__(self, settings=None): self.weights = (settings or {}).get("weights") or weights()
                def about(self): return f"\(code) {self.weights}"
                def processes(self): return [os.getpid(), os.getppid()]
            """
        try text.write(toFile: source, atomically: true, encoding: .utf8)
        try weights.write(toFile: model.folder + "/weights", atomically: true, encoding: .utf8)
    }

    private func answers(_ pool: ActorPool<Any>) async throws -> [String] {
        var all: [String] = []
        for actor in pool.actors { all.append(try await actor.call("about").value) }
        return all
    }

    private func configuration(_ change: (inout Client.Configuration) -> Void) -> Client.Configuration {
        .embedded(slots: 2) {
            $0.cluster.python = Build.python
            $0.cluster.binary = Build.binary
            change(&$0)
        }
    }

    @Test func `Actors get nothing that tasks have imported or cached`() async throws {
        try write(code: 1, weights: "old")
        let client = try await Client(
            configuration: configuration { $0.environment = ["PYTHONPATH": model.folder] })
        let pool = try await client.actorPool(net, size: 2)
        try await pool.ready()
        var tasks: [RemoteTask<String>] = []
        for _ in 0..<20 { tasks.append(try await client.submit(.python("net:weights"))) }
        for task in tasks { #expect(try await task.value == "old") }
        try write(code: 22, weights: "new")
        try await pool.replace(with: net)
        #expect(try await answers(pool) == ["22 new", "22 new"])
        await client.close()
    }

    @Test func `An actor that restarts during a replace that fails has its own code`() async throws {
        try write(code: 1, weights: "old")
        let client = try await Client(configuration: configuration { $0.pythonModules = [source] })
        let pool = try await client.actorPool(net, size: 1, options: .init(restarts: 1, repeatsCalls: true))
        let process = try await pool.call("processes", as: [Int32].self).value[0]
        try write(code: 22, weights: "old")
        model.create("loading")
        let change = Task { try await pool.replace(with: PoolModel.constructor, model.folder, "bad") }
        try await eventually("the new version loads") { model.numbers("starts").count == 1 }
        kill(process, SIGKILL)
        try await eventually("it restarts") { try await pool.actors[0].status()?.restarts == 1 }
        #expect(try await pool.call("about").value == "1 old")
        try model.remove("loading")
        await #expect(throws: IsthmusError.self) { try await change.value }

        try client.restartExecutors()
        try await pool.resize(to: 2)
        #expect(try await answers(pool) == ["1 old", "1 old"])
        await client.close()
    }

    @Test func `A pool keeps its version and size when the embedded cluster is killed`() async throws {
        try write(code: 1, weights: "old")
        let service = IsthmusService(configuration { $0.pythonModules = [source] })
        let running = Task { try await service.run() }
        let pools = service.perSession { [net] client in
            // The order of a dictionary differs each time.
            func settings(_ weights: String) -> [String: String] {
                Dictionary(uniqueKeysWithValues: ["weights", "a", "b", "c", "d"].map { ($0, weights) })
            }
            return [
                try await client.actorPool(net, settings("other"), size: 1),
                try await client.actorPool(net, settings("v1"), size: 1),
            ]
        }
        let pool = try await pools.value[1]
        try write(code: 22, weights: "old")
        try await pool.replace(with: net, ["weights": "v2"])
        try await pool.resize(to: 2)
        try write(code: 333, weights: "old")
        try await service.client.restartExecutors()

        kill(try await pool.call("processes", as: [Int32].self).value[1], SIGKILL)
        try await eventually("the pool knows that it has ended") { pool.status.size == 0 }
        #expect(try await answers(pools.value[1]) == ["22 v2", "22 v2"])
        #expect(try await answers(pools.value[0]) == ["1 other"])
        running.cancel()
        try await running.value
    }

    @Test(arguments: [false, true])
    func `A pool that cannot keep its version logs an error`(isGivenTask: Bool) async throws {
        try write(code: 1, weights: "old")
        let log = LogRecorder(from: .error)
        let service = IsthmusService(
            configuration { $0.pythonModules = [source] }, logger: log.logger)
        let running = Task { try await service.run() }
        let pools = service.perSession { [net, model] client in
            let weights = model.has("changed") ? "other" : "v1"
            return try await client.actorPool(net, ["weights": weights], size: 1)
        }
        let pool = try await pools.value
        if isGivenTask {
            try await pool.replace(with: net, service.client.put(["weights": "v2"]))
        } else {
            try await pool.replace(with: net, ["weights": "v2"])
            model.create("changed")
        }
        #expect(try await answers(pool) == ["1 v2"])

        kill(try await pool.call("processes", as: [Int32].self).value[1], SIGKILL)
        try await eventually("the pool knows that it has ended") { pool.status.size == 0 }
        #expect(try await answers(pools.value) == [isGivenTask ? "1 v1" : "1 other"])
        #expect(log.events.count { "\($0.message)".contains("has lost the version") } == 1)
        running.cancel()
        try await running.value
    }

    @Test func `A pool refuses an actor that restarts with an edited file that is not shipped`() async throws
    {
        try write(code: 1, weights: "old")
        let client = try await Client(
            configuration: configuration { $0.environment = ["PYTHONPATH": model.folder] })
        let pool = try await client.actorPool(net, size: 1, options: .init(restarts: 1))
        let process = try await pool.call("processes", as: [Int32].self).value[0]
        try write(code: 22, weights: "old")
        kill(process, SIGKILL)
        try await eventually("the pool refuses it") {
            pool.status.problems.contains { $0.contains("them in pythonModules") }
        }
        try await pool.replace(with: net)
        #expect(try await answers(pool) == ["22 old"])
        await client.close()
    }

    @Test func `A pool is unhealthy without its scheduler, and outlasts a restart of it`() async throws {
        let programs = try Programs()
        let isthmus = try Build.binary ?? Build.product("isthmus")
        let folder = programs.folder
        let scheduler = ["scheduler", "--directory", folder + "/run", "--state", folder + "/state"]
        try await programs.start("first", isthmus, scheduler, until: "scheduler listens")
        let address = String(try #require(try programs.log("first").firstMatch(of: /ipc:\S+\.ipc/)).output)
        let worker = ["worker", "--slots", "1", "--connect", address, "--python", Build.python ?? "python3"]
        try await programs.start("worker", isthmus, worker, until: "{")
        let client = try await Client(connecting: address)
        let pool = try await model.pool(size: 1, client: client)
        programs.kill("first")
        try await eventually("the health check fails") { (try? pool.checkHealth()) == nil }
        try await programs.start("second", isthmus, scheduler, until: "scheduler listens")
        try await eventually("it passes again") { (try? pool.checkHealth()) != nil }
        #expect(try await pool.call("pid", as: Int.self).value == model.numbers("starts")[0])
        await client.close()
    }

    @Test func `A value of perSession that cannot be made leaves no actor`() async throws {
        let service = IsthmusService(.connect(try await SharedCluster.client.address))
        let running = Task { try await service.run() }
        let name = UUID().uuidString
        let pools = service.perSession { [model] client in
            _ = try await model.pool(size: 1, ActorOptions(name: name), client: client)
            try await client.actorPool(PoolModel.constructor, model.folder, "bad", size: 1).ready()
        }
        for _ in 0..<2 {
            let error = await #expect(throws: IsthmusError.self) { try await pools.value }
            #expect(error?.pythonException?.type == "OSError")
            #expect(try await service.client.findActor("\(name)-0") == nil)
        }
        running.cancel()
        try await running.value
    }

    @Test func `A pool refuses calls if batching names an unknown method`() async throws {
        let pool = try await SharedCluster.client.actorPool(
            PoolModel.constructor, model.folder, size: 1, serving: ServingOptions(batching: ["doubel": 4]))
        let early = try await pool.call("double", 1, as: Int.self)
        let waits: [() async throws -> Void] = [
            pool.ready, { _ = try await early.value },
            { _ = try await pool.call("double", 1, as: Int.self).value },
        ]
        for wait in waits {
            let error = await #expect(throws: IsthmusError.self) { try await wait() }
            #expect(error?.description.contains("no method 'doubel'; it has choose, compiled") == true)
        }
        #expect(model.numbers("batches").isEmpty)
        try await pool.close()
    }

    @Test func `Bindings do not join lists that may be settings`() async throws {
        let pool = try await model.pool(size: 1, serving: ServingOptions(batching: ["choose": 8]))
        try await model.hold(pool)
        let calls = [["a", "b"], ["x", "y"], ["p", "q", "r"]].map { labels in
            Task {
                try await PythonBinding("choose", [.pass(["aa", "aaa"]), .pass(labels, as: "labels")])
                    .value([String].self, at: .init(pool.anyActor), nil)
            }
        }
        try await eventually("all wait") { pool.status.waitingCalls == 3 }
        model.create("open")
        for (call, own) in zip(calls, [["a", "b"], ["x", "y"], ["r", "p"]]) {
            #expect(try await call.value == own)
        }
        let error = await #expect(throws: IsthmusError.self) {
            try await pool.call("echo", as: Int.self).value
        }
        #expect(error?.pythonException?.task.function == "Model.echo")
        try await pool.close()
    }

    @Test func `A pool says why its actor is not ready, and closes`() async throws {
        let pool = try await model.pool(size: 1, ActorOptions(restarts: .max))
        try pool.checkHealth()
        model.create("broken")
        kill(Int32(model.numbers("starts")[0]), SIGKILL)
        try await eventually("it has the cause") { "\(pool.status.problems)".contains("OSError: no weights") }
        let waiting = try await pool.call("which", as: String.self)
        var errors = [#expect(throws: IsthmusError.self) { try pool.checkHealth() }]
        errors.append(await #expect(throws: IsthmusError.self) { try await pool.ready() })
        try await pool.close()
        errors.append(await #expect(throws: IsthmusError.self) { try await waiting.value })
        for error in errors { #expect(error?.description.contains("OSError: no weights") == true) }
    }

    @Test func `Programs share the actors of a pool with a name`() async throws {
        let serving = ServingOptions(batching: ["double": 4], name: UUID().uuidString)
        let client = try await SharedCluster.client
        let other = try await Client(connecting: client.address)
        async let making = model.pool(serving: serving, client: other)
        let pool = try await model.pool(serving: serving)
        let first = try await making
        #expect(first.actors == pool.actors && model.numbers("starts").count == 2)
        await #expect(throws: IsthmusError.self) {
            try await client.actorPool(PoolModel.constructor, model.folder, "v2", size: 2, serving: serving)
        }
        await #expect(throws: IsthmusError.self) { try await pool.resize(to: 1) }
        try await first.close()
        await #expect(throws: IsthmusError.self) { try await first.call("pid", as: Int.self).value }
        await other.close()
        #expect(try await pool.call("double", 4).value == 8)
        try await pool.kill()
        #expect(try await pool.actors[0].status() == nil)
    }

    @Test func `Two pools of one class have separate metrics`() async throws {
        let registry = MetricsRegistry()
        let pools = try await withMetricsFactory(registry) {
            [try await model.pool(size: 1), try await model.pool(size: 1)]
        }
        for pool in pools { _ = try await pool.call("pid", as: Int.self).value }
        let counts = registry.samples().filter { $0.name == "actor_pool_call_duration_seconds.count" }
        #expect(counts.map(\.value) == [1, 1])
        for pool in pools { try await pool.close() }
    }

    @Test func `A pool hears of actors that reload or end while they are idle`() async throws {
        let pool = try await model.pool(ActorOptions(restarts: 1))
        model.create("loading")
        kill(Int32(model.numbers("starts")[0]), SIGKILL)
        try await eventually("one reloads") { pool.status.ready == 1 && model.numbers("starts").count == 3 }
        try pool.checkHealth()
        kill(Int32(model.numbers("starts")[2]), SIGKILL)
        try await eventually("it has ended") { pool.status.size == 1 }
        #expect(pool.status.problems.map { $0.contains("SIGKILL") } == [true])
        try await pool.close()
    }
}
