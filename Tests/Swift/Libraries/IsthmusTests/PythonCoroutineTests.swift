import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// The event loop of an interpreter.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PythonCoroutineTests {
    @Test func `Coroutines run side by side`() async throws {
        try await bothWays(
            "queue = asyncio.Queue()",
            """
            note(await asyncio.gather(queue.get(), queue.put(7)))
            task = asyncio.create_task(queue.get())
            await queue.put(8)
            note(await task)
            try: await asyncio.wait_for(queue.get(), 0.01)
            except asyncio.TimeoutError: note(True)
            """
        ) { module, note in
            let (asyncio, queue) = (try await PythonInterpreter.shared.import("asyncio"), module.queue)
            try await note(asyncio.gather(queue.get(), queue.put(7)))
            let task = try await asyncio.create_task(queue.get())
            try await queue.put(8)
            try await note(task.awaited())
            try await note(
                failureText { try await asyncio.wait_for(queue.get(), 0.01) }.contains("TimeoutError"))
            #expect(
                await failureText { try await asyncio.gather(queue.put(queue.get())) }.contains("of its own"))
            let sum = try await withThrowingTaskGroup(of: Int.self) { group in
                for _ in 0..<20 { group.addTask { try await queue.get().value() } }
                try await eventually("all wait") { try await queue._getters.elementCount() == 20 }
                for number in 0..<20 { try await queue.put(number) }
                return try await group.reduce(0, +)
            }
            #expect(sum == 190)
        }
    }

    @Test(.needs(.packages("anyio"))) func `Entry, body and exit are one task`() async throws {
        try await bothWays(
            """
            import anyio, contextlib, contextvars
            variable = contextvars.ContextVar("variable", default=0)
            @contextlib.asynccontextmanager
            async def block():
                token = variable.set(1)
                yield asyncio.current_task()
                variable.reset(token)
            async def look(task): note(variable.get(), asyncio.current_task() is task)
            async def items():
                async with anyio.create_task_group(): yield 1; yield 2
            """,
            """
            async with block() as task:
                await look(task)
                async with anyio.create_task_group() as group: group.start_soon(look, task)
            await look(None)
            with anyio.move_on_after(0.01) as scope: await asyncio.sleep(1000)
            note(scope.cancelled_caught)
            async for item in items(): note(item)
            """
        ) { module, note in
            try await module.block().with { task in
                try await module.look(task)
                try await module.anyio.create_task_group().with { try await $0.start_soon(module.look, task) }
            }
            try await module.look(nil)
            let scope = try await module.anyio.move_on_after(0.01)
            try await scope.with { _ in try await module.asyncio.sleep(1000) }
            try await note(scope.cancelled_caught)
            for try await item in try await module.items() { try await note(item) }
        }
    }

    @Test(.needs(.packages("anyio")), arguments: 0..<3)
    func `A timeout fires wherever the body waits`(place: Int) async throws {
        let anyio = try await PythonInterpreter.shared.import("anyio")
        let exception = try await pythonException {
            try await anyio.fail_after(0.05).with { scope in
                switch place {
                case 0: try await anyio.sleep(1000)
                case 1: _ = try await Task { try await anyio.sleep(1000) }.value
                default: try await eventually("it has passed") { try await scope._timeout_handle.isNone() }
                }
            }
        }
        #expect(exception.type == "TimeoutError")
    }

    @Test(.needs(.packages("aiosqlite")))
    func `The awaitables of a library are awaited, in each of their uses`() async throws {
        let rows: [[Int]] = try await PythonInterpreter.shared.import("aiosqlite").connect(":memory:").with {
            base in
            try await base.execute("create table t (n)").awaited()
            try await base.execute("insert into t values (7)")
            return try await base.execute("select n from t").with { try await $0.fetchall().value() }
        }
        #expect(rows == [[7]])
    }

    @Test func `A function finds the loop only inside withEventLoop`() async throws {
        let python = try await PythonInterpreter.shared
        let module = try await python.makeModule(
            """
            import asyncio, pathlib
            def needs(path): asyncio.get_running_loop().call_later(0.05, pathlib.Path(path).touch)
            def probes():
                try: asyncio.get_running_loop()
                except RuntimeError: return asyncio.run(asyncio.sleep(0, "none"))
                return "running"
            """)
        let marker = Marker()
        #expect(await failureText { try await module.needs(marker.path) }.contains("withEventLoop"))
        try await python.withEventLoop { try await module.needs(marker.path) }
        try await eventually("the loop runs without a call") { marker.isThere }
        #expect(try await module.probes().value() == "none")
        #expect(try await python.withEventLoop { try await module.probes().value() } == "running")
    }

    @Test func `A call that has made way still ends with its task, its time and its process`() async throws {
        let python = try await SharedCluster.client.makeInterpreter(
            options: TaskOptions(timeout: .seconds(2)))
        let module = try await python.makeModule(
            """
            import asyncio
            waiting = []
            async def wait(then=None):
                waiting.append(future := asyncio.Future())
                try: await future; then()
                finally: waiting.clear()
            """)
        func ending(_ end: (Task<PythonObject, any Error>) async throws -> Void) async throws -> String {
            let call = Task { try await module.wait(PythonFunction { () -> Int in throw OutOfStock() }) }
            try await eventually("it waits") { try await module.waiting.isTruthy() }
            try await end(call)
            let text = "\(await call.result)"
            try await eventually("it has ended") { (try? await module.waiting.isTruthy()) != true }
            return text
        }
        #expect(try await ending { $0.cancel() }.contains("CancellationError"))
        #expect(try await ending { _ in try await module.waiting[0].set_result(1) }.contains("OutOfStock()"))
        #expect(try await ending { _ in }.contains("timeout"))
        #expect(try await ending { _ in await python.close() }.contains("it was closed"))
    }

    @Test func `A cancelled call loses no result, and a Swift task is one asyncio task`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            "import asyncio\nqueue = asyncio.Queue()\nasync def task(): return asyncio.current_task()")
        let own = try await module.task()
        for number in 0..<10 {
            let call = Task { try await module.queue.get().value(as: Int.self) }
            try await eventually("it waits") { try await module.queue._getters.isTruthy() }
            try await module.queue.put_nowait(number)
            call.cancel()
            let taken = try? await call.value
            #expect(try await (taken == nil ? module.queue.get_nowait().value() : taken) == number)
        }
        #expect(try await own.isIdentical(to: module.task()))
        #expect(try await !own.isIdentical(to: Task { try await module.task() }.value))
    }

    @Test(.needs(.packages("greenlet", "sqlalchemy")))
    func `Greenlets call closures, and a coroutine makes way after its closure`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            """
            import asyncio
            from sqlalchemy.util.concurrency import await_only, greenlet_spawn
            def pause(n): return await_only(asyncio.sleep(0.01 * n, n))
            queue = asyncio.Queue()
            async def later(f): await asyncio.sleep(0.001); f(); return await queue.get()
            """)
        let closure = PythonFunction { try await module.pause($0) }
        async let first: Int = module.greenlet_spawn(closure, 1).value()
        async let second: Int = module.greenlet_spawn(closure, 2).value()
        #expect(try await [module.greenlet_spawn(closure, 3).value(), first, second] == [3, 1, 2])
        async let item: Int = module.later(PythonFunction { 0 }).value()
        try await eventually("it waits") { try await module.queue._getters.isTruthy() }
        try await module.queue.put(7)
        #expect(try await item == 7)
    }

    @Test func `Shutting down waits for coroutines`() async throws {
        let client = try await Client(connecting: SharedCluster.client.address)
        let module = try await client.python.makeModule(
            "import asyncio\nbegun = []\nasync def f(): begun.append(1); return await asyncio.sleep(0.3, 7)")
        async let result = module.f()
        try await eventually("it runs") { try await module.begun.isTruthy() }
        await client.shutdown()
        #expect(try await result.value(as: Int.self) == 7)
    }
}
