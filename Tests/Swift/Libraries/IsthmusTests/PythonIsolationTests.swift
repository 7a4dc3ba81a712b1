import Isthmus
import TestSupport
import TestTraits
import Testing

/// What one Swift task holds or has set in an interpreter, as the other tasks see it.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PythonIsolationTests {
    @Test(arguments: ["Lock", "RLock", "Condition", "Semaphore"])
    func `A second task waits for a lock in a block, and is refused it in a call`(kind: String) async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            """
            import threading
            lock, log = threading.\(kind)(), []
            def take():
                with lock: log.append("call")
            def holding(f):
                with lock: f()
            """)
        let (second, seconds) = AsyncStream<Task<Void, any Error>>.makeStream()
        let body: @Sendable () async throws -> Void = {
            seconds.yield(
                Task.detached {
                    try await module.lock.with { _ in _ = try await module.log.append("second") }
                })
            try await Task.detached {
                #expect(await failureText { try await module.take() }.contains("lock.with"))
                #expect(await failureText { try await module.lock.acquire() }.contains("lock.with"))
                try await module.log.append("unrelated")
            }.value
            try await module.log.append("first")
        }
        try await module.lock.with { _ in try await body() }
        try await second.first { _ in true }?.value
        try await module.holding(PythonFunction { try await body() })
        try await second.first { _ in true }?.value
        try await module.take()
        let round = ["unrelated", "first", "second"]
        #expect(try await module.log.value(as: [String].self) == round + round + ["call"])
    }

    @Test func `Tasks take turns in the lock of another library`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            "import multiprocessing\nlock, inside = multiprocessing.RLock(), []")
        try await withThrowingDiscardingTaskGroup { tasks in
            for _ in 0..<3 {
                tasks.addTask {
                    try await module.lock.with { _ in
                        try await module.inside.append(1)
                        for _ in 0..<20 { #expect(try await module.inside.elementCount() == 1) }
                        try await module.inside.pop()
                    }
                }
            }
        }
    }

    @Test func `A thread that calls a closure does not hold up the end`() async throws {
        let python = try await SharedCluster.client.makeInterpreter()
        try await python.exec(
            """
            import threading
            def call(f):
                threading.main_thread().join()
                try: f()
                except RuntimeError: pass
            """)
        try await python.import("threading").Thread(target: python.call, args: [PythonFunction { 1 }]).start()
        let time = await ContinuousClock().measure { await python.close() }
        #expect(time < .seconds(20))
    }

    @Test(.needs(.packages("numpy")))
    func `Only its closure sees the settings of a call that waits`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            """
            import asyncio, decimal, numpy as np
            def state(): return f"{decimal.Decimal('1234.5') + 1} {np.geterr()['divide']}"
            def rough(f):
                with decimal.localcontext(decimal.Context(2)), np.errstate(divide="raise"): return f()
            async def later(): return state()
            waiting = []
            async def wait():
                waiting.append(asyncio.Event())
                with decimal.localcontext(decimal.Context(2)), np.errstate(divide="raise"):
                    await waiting[0].wait()
            """)
        let state: @Sendable () async throws -> [String] = {
            try await [module.state().value(), module.later().value()]
        }
        let closure = PythonFunction { () -> [String] in
            try await Task.detached { try await state() }.value + state()
        }
        let seen: [String] = try await module.rough(closure).value()
        #expect(seen == ["1235.5 warn", "1235.5 warn", "1.2E+3 raise", "1.2E+3 raise"])
        async let suspended = module.wait()
        try await eventually("it waits") { try await module.waiting.isTruthy() }
        #expect(try await state() == ["1235.5 warn", "1235.5 warn"])
        try await module.waiting[0].set()
        _ = try await suspended
    }

    @Test func `A variadic closure gets its class`() async throws {
        let python = try await PythonInterpreter.shared
        let method = try await python.classmethod(PythonFunction.variadic { all, _ in all })
        let made = try await python.makeClass("Made", members: ["make": method])
        #expect(try await made.make(1).repr() == "[<class '__main__.Made'>, 1]")
    }

    @Test(.needs(.packages("pandas"))) func `A query finds the globals of the interpreter`() async throws {
        let python = try await PythonInterpreter.shared
        try await python.exec("least = 2")
        let pandas = try await python.import("pandas")
        let frame = try await pandas.DataFrame(["price": [1, 3]])
        #expect(try await frame.query("price > @least").price.value(as: [Int].self) == [3])
        #expect(try await pandas.eval("least + 1").value(as: Int.self) == 3)
    }
}
