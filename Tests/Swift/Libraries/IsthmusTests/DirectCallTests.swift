import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Calls that go straight to the executor of an actor. The faults of servers are tested from Python.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct DirectCallTests {
    private static let log = TaskFunction.python(
        source: """
            import os, signal, time
            class Log(list):
                def do(self, verb, value):
                    if verb == "add": self.append(value)
                    if verb == "raise": raise KeyError(value)
                    if verb == "print": print(value)
                    if verb == "exit": os._exit(1)
                    if verb == "freeze": os.kill(os.getpid(), signal.SIGSTOP)
                    if verb == "hold": open(value, "w").close(), time.sleep(1000)
                    if verb == "ask": return value.do("add", 0).result()
                    return bytes(value) if verb == "bytes" else len(self)
            """, name: "Log")

    /// Returns once a call was direct. Only such a call has not waited at the scheduler.
    private func warm(_ log: RemoteActor, _ options: TaskOptions = TaskOptions()) async throws {
        while try await log.call("do", "size", 0, as: Int.self, options: options).outcome.waited != .zero {}
    }

    private func direct(_ log: RemoteActor, _ verb: String, _ value: some Encodable) async throws
        -> RemoteTask<Int>
    {
        try await warm(log)
        return try await log.call("do", verb, value)
    }

    @Test func `Handles and bindings need no scheduler`() async throws {
        let client = try await Build.makeEmbedded(slots: 1)
        let os = try await client.python.import("os")
        let cluster = try await os.getppid().value(as: Int32.self)
        let module = PythonBinding.Place("operator", client, nil, nil)
        // A slow call on a busy machine, or the interpreter's upkeep, sends the next one through the
        // scheduler.
        try await eventually("both calls end while the scheduler is stopped") {
            for _ in 0..<5 { try await os.getpid() }
            kill(cluster, SIGSTOP)
            defer { kill(cluster, SIGCONT) }
            let rescue = Task {
                try await Task.sleep(for: .milliseconds(300))
                kill(cluster, SIGCONT)
            }
            #expect(try await os.getppid().value() == cluster)
            #expect(try await PythonBinding("neg", [.pass(1)]).value(Int.self, at: module) == -1)
            rescue.cancel()
            return (try? await rescue.value) == nil
        }
        await client.close()
    }

    @Test func `They keep their order among other calls, are arguments, and are counted`() async throws {
        let client = try await SharedCluster.client
        let log = try await client.actor(Self.log)
        for round in 0..<20 {
            let first = try await direct(log, "add", 0)
            let linked = try await client.submit(.python("operator:neg"), first, as: Int.self)
            let second = try await log.call("do", "add", linked, as: Int.self)
            let third = try await log.call("do", "add", 0, as: Int.self)
            let sizes = try await [third.value, second.value, first.value, -linked.value]
            #expect(sizes == [3, 2, 1, 1].map { $0 + 3 * round })
        }
        let before = try #require(try await log.status()).endedCalls
        for _ in 0..<50 { _ = try await log.call("do", "size", 0, as: Int.self).value }
        #expect(try await log.status()?.endedCalls == before + 50)
        try await warm(log)
        let other = try await client.actor(Self.log)
        #expect(try await log.call("do", "ask", other, as: Int.self).value == 1)
        try await other.kill()
        try await warm(log)
        try await log.kill()
        #expect(try await log.call("do", "size", 0, as: Int.self).outcome.status == .exception)
    }

    @Test func `They end in all the ways of other calls`() async throws {
        let log = try await SharedCluster.client.actor(Self.log, options: ActorOptions(restarts: 2))
        #expect(try await direct(log, "print", "hello").output.standardOutput == "hello\n")
        #expect(try await direct(log, "raise", 1).outcome.error?.description.contains("KeyError") == true)
        try await warm(log)
        #expect(try await log.call("do", "bytes", 2 << 20, as: Data.self).value.count == 2 << 20)

        let marker = Marker()
        let held = try await direct(log, "hold", marker.path)
        try await eventually("it runs") { marker.isThere }
        held.cancel()
        #expect(try await held.outcome.status == .cancelled)

        let crashed = try await direct(log, "exit", 0).outcome
        #expect(crashed.status == .lost && crashed.detail.contains("code 1"))
        let limited = TaskOptions(timeout: .seconds(1), grace: .milliseconds(10))
        try await warm(log, limited)
        #expect(
            try await log.call("do", "freeze", 0, as: Int.self, options: limited).outcome.status == .timedOut)
        #expect(try await direct(log, "add", 0).value == 1)
        try await log.close()
    }

    @Test func `A call that runs when its interpreter is closed is not made again`() async throws {
        let (python, marker) = (try await SharedCluster.client.makeInterpreter(), Marker())
        let call = Task {
            try await python.exec("import time; open('\(marker.path)', 'x'); time.sleep(1000)")
        }
        try await eventually("it runs") { marker.isThere }
        await python.close()
        let error = await #expect(throws: IsthmusError.self) { try await call.value }
        #expect(error?.description.contains("may have begun") == true)
    }

    @Test func `A repeated call sees each change of its method`() async throws {
        // An interpreter that has got a closure, as the shared one may have, takes no short way.
        let python = try await SharedCluster.client.makeInterpreter()
        let module = try await python.makeModule(
            """
            import contextvars, pathlib
            seen = contextvars.ContextVar("seen", default="unset")
            class Thing:
                def kind(self, value: float): return type(value).__name__ + seen.get()
                async def later(self, value): return value
                def half(self, value): return 1 / value
            def of_path(self, value: pathlib.PurePosixPath): return type(value).__name__
            def replace(): Thing.kind = of_path
            def shadow(thing): thing.half = abs
            """)
        let thing = try await module.Thing()
        try await module.seen.set("!")
        for _ in 0..<4 {
            #expect(try await thing.kind(1.5).value() == "float!")
            #expect(try await thing.later(3).value() == 3)
            #expect(try await thing.callAttribute("half", arguments: [2], as: Double.self) == 0.5)
        }
        await #expect(throws: IsthmusError.self) { try await thing.half(0) }
        try await module.replace()
        try await module.shadow(thing)
        for _ in 0..<4 {
            #expect(try await thing.kind("a").value() == "PurePosixPath")
            #expect(try await thing.half(-2).value() == 2)
        }
    }
}
