import Foundation
import Isthmus
import Logging
import TestSupport
import TestTraits
import Testing

/// What a server needs of a client: one log, and requests that take their work with them.
@Suite(.exclusive, .needs(.cluster)) struct ServerTests {
    /// Hooks belong to the whole process, so this one adds nothing to the tasks of other tests.
    private struct Tenants: TaskHook {
        @TaskLocal static var name: String?

        func inject(into headers: inout [String: String]) {
            if let name = Self.name { headers["tenant"] = name }
        }

        nonisolated(nonsending) func around<Value: Sendable>(
            _ arrival: Arrival, _ body: nonisolated(nonsending) () async throws -> Value
        ) async throws -> Value {
            try await body()
        }
    }

    private static let source = """
        import logging, os, time
        log = logging.getLogger("shop")
        def levels():
            for level in 10, 20, 25, 30, 40, 50: log.log(level, "at: %d", level)
            log.info("a\\r\\n2020-01-01 00:00:00,000 CRITICAL shop: b")
        def say(text, fails=False):
            log.info(text)
            assert not fails
            return text + "!"
        class Speaker:
            def say(self, text): return say(text)
        def wait(started, gate):
            open(started, "w").close()
            while not os.path.exists(gate): time.sleep(0.01)
            return -7
        """

    private static func python(_ name: String) -> TaskFunction { .python(source: source, name: name) }
    private static let abs = TaskFunction.python("builtins:abs")

    @Test func `The runs of a schedule have the headers of its definition`() async throws {
        TaskHooks.add(Tenants())
        defer { TaskHooks.remove(Tenants.self) }
        let source = """
            import contextlib, isthmus
            class Hook(isthmus.hooks.Hook):
                @contextlib.contextmanager
                def around(self, arrival):
                    isthmus.get_client().queue("tenants", codec="neutral").put(arrival.headers.get("tenant"))
                    yield
            def add(): isthmus.hooks.add(Hook())
            """
        let client = try await Client.makeEmbedded(
            slots: 1, python: Build.python, binary: Build.binary,
            initializer: TaskInitializer(.python(source: "import isthmus.hooks\n" + source, name: "add")))
        let schedule = try await Tenants.$name.withValue("acme") {
            try await client.schedule("report", .every(.seconds(3_600)), Self.abs, -1)
        }
        try await schedule.runNow()
        let message = try await client.queue("tenants", of: String.self).get(timeout: .seconds(60))
        #expect(message.value == "acme")
        try await message.ack().value
        await client.close()
    }

    @Test func `Records of Python arrive once, with level and task`() async throws {
        let log = LogRecorder(from: .info)
        let client = try await Client.makeEmbedded(
            slots: 1, python: Build.python, binary: Build.binary,
            logger: log.logger)
        let task = try await client.submit(Self.python("levels"), as: NoValue.self)
        _ = try await task.value
        let say = Self.python("say")
        let inner = try TaskNode(say, "inner", as: String.self)
        _ = try await client.compute(TaskNode(say, inner, as: String.self)).value
        let failing = try await client.submit(say, "fails", true, as: String.self)
        _ = try await client.submit(say, failing, as: String.self).outcome
        for try await _ in client.map(say, over: ["mapped"], as: String.self) {}
        let shared = TaskOptions(mode: .thread, concurrency: 2)
        _ = try await client.submit(say, "thread", as: String.self, options: shared).value
        let other = try await Client(connecting: client.address)
        #expect(try await other.submit(say, "other", as: String.self).output.log == "")
        await other.close()
        let actor = try await client.actor(Self.python("Speaker"))
        _ = try await actor.call("say", "actor", as: String.self).value
        _ = try await client.enqueue(say, "job").result()
        try await eventually("the job's record arrives") { log.events.contains { $0.message == "job" } }
        await client.close()
        let records = log.events.filter { $0.source == "python" }
        #expect(
            records.map { "\($0.level) \($0.message)" } == [
                "info at: 20", "notice at: 25", "warning at: 30", "error at: 40", "critical at: 50",
                "info a\r\n 2020-01-01 00:00:00,000 CRITICAL shop: b", "info inner", "info inner!",
                "info fails", "info mapped", "info thread", "info actor", "info job",
            ])
        #expect(records.first?.metadata?["task"] == .string(task.id))
        #expect(records.first?.metadata?["python.logger"] == "shop")
    }

    @Test func `A job runs after the initializer of its client`() async throws {
        let client = try await Client(
            connecting: SharedCluster.client.address,
            initializer: TaskInitializer(.python("os:chdir"), "/usr"))
        #expect(try await client.enqueue(.python("os:getcwd")).result(as: String.self) == "/usr")
        await client.close()
    }

    @Test(.timeLimit(.minutes(1)), arguments: ["tasks", "nodes", "map", "stream"])
    func `A cancelled request stops its whole graph`(form: String) async throws {
        let client = try await Client(connecting: SharedCluster.client.address)
        let (started, gate) = (Marker(), Marker())
        let request = Task {
            if form == "nodes" {
                var node = try TaskNode(Self.python("wait"), started.path, gate.path, as: Int.self)
                for _ in 0..<20 { node = try TaskNode(.python("operator:add"), node, node) }
                return try await client.compute(node).value
            }
            let first = try await client.submit(Self.python("wait"), started.path, gate.path, as: Int.self)
            defer { withExtendedLifetime(first) {} }
            let second = try await client.submit(Self.abs, first, as: Int.self)
            if form == "map" {
                for try await value in client.map(Self.abs, over: [second], as: Int.self) { return value }
            } else if form == "stream" {
                let items = try await client.stream(.python("builtins:range"), second, as: Int.self)
                for try await value in items { return value }
            }
            return try await client.submit(Self.abs, second, as: Int.self).value
        }
        try await eventually("the first task runs") { started.isThere }
        request.cancel()
        await #expect(throws: CancellationError.self) { try await request.value }
        // The gate never opens, so this returns only if the first task is stopped.
        await client.shutdown()
    }

    @Test(arguments: [false, true])
    func `What a handle or another task needs goes on`(isByTask: Bool) async throws {
        let client = try await SharedCluster.client
        let (started, gate) = (Marker(), Marker())
        var kept = try await client.submit(Self.python("wait"), started.path, gate.path, as: Int.self)
        let own = try await client.submit(Self.abs, kept, as: Int.self)
        if isByTask { kept = try await client.submit(Self.abs, kept) }
        let request = Task { try await own.value }
        request.cancel()
        _ = await request.result
        #expect(try await own.outcome.error != nil)
        try Data().write(to: URL(filePath: gate.path))
        #expect(try await kept.value == (isByTask ? 7 : -7))
    }

    @Test func `Calls with different headers do not share a cached result`() async throws {
        let client = try await SharedCluster.client
        TaskHooks.add(Tenants())
        defer { TaskHooks.remove(Tenants.self) }
        let draw = TaskFunction.swift("draw").cached()
        let weights = [uniqueName(): 1]
        var drawn: [[Int]] = []
        for name in ["north", "south", nil, "north"] {
            let future = try await Tenants.$name.withValue(name) {
                try await client.submit(draw, weights, as: [Int].self)
            }
            drawn.append(try await future.value)
        }
        #expect(Set(drawn).count == 3)
        #expect(drawn[0] == drawn[3])
    }

    @Test func `The elements of a map get the context in which it was made`() async throws {
        let source = """
            import builtins, contextlib
            class Tenants:
                def inject(self, headers): pass
                @contextlib.contextmanager
                def around(self, arrival):
                    builtins.tenant = arrival.headers["tenant"]
                    yield
            def add(): __import__("isthmus.hooks").hooks.add(Tenants())
            def tenant(_): return builtins.tenant
            """
        let client = try await Client.makeEmbedded(
            slots: 1, python: Build.python, binary: Build.binary,
            initializer: TaskInitializer(.python(source: source, name: "add")))
        TaskHooks.add(Tenants())
        defer { TaskHooks.remove(Tenants.self) }
        let tenants = Tenants.$name.withValue("north") {
            client.map(.python(source: source, name: "tenant"), over: 0..<3, as: String.self, bufferSize: 1)
        }
        let seen = try await Tenants.$name.withValue("south") {
            try await tenants.reduce(into: []) { $0.append($1) }
        }
        #expect(seen == ["north", "north", "north"])
        await client.close()
    }

    @Test func `A Swift function calls the Python that its client has shipped`() async throws {
        let folder = Marker()
        try FileManager.default.createDirectory(atPath: folder.path, withIntermediateDirectories: true)
        try Data("import os\nNAME = os.environ['SHOP']".utf8).write(
            to: URL(filePath: folder.path + "/shop.py"))
        let client = try await Client(
            connecting: SharedCluster.client.address, pythonModules: [folder.path + "/shop.py"],
            environment: ["SHOP": "corner"])
        let name = try await client.submit(
            .swift("evaluateBelow"), "__import__('shop').NAME", 1, as: String.self)
        #expect(try await name.value == "corner")
        await client.close()
        withExtendedLifetime(folder) {}
    }
}
