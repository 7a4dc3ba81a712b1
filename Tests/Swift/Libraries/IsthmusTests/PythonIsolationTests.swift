import Isthmus
import TestSupport
import TestTraits
import Testing

/// What one Swift task holds or has set in an interpreter, as the other tasks see it.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PythonIsolationTests {
    private static let shop = """
        import asyncio, contextlib, sqlite3, threading
        db, lock = sqlite3.connect(":memory:"), threading.Lock()
        db.execute("create table stock as select 0 as n")
        def read(): return db.execute("select n from stock").fetchone()[0]
        def write(n): db.execute("update stock set n = ?", [n])
        def add():
            with lock, db: write(read() + 1)
        async def add_later():
            await asyncio.sleep(0.001)
            add()
        def transact(f):
            with lock, db: f()
        """

    /// Tasks commit, roll back, and call without a block, in all the ways that there are.
    @Test func `No call joins the transaction of another task`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(Self.shop)
        let work: @Sendable (Int) async throws -> Void = { number in
            let body: @Sendable () async throws -> Void = {
                async let before: Int = module.read().value()
                try await module.write(before + 1)
                if number >= 15 { throw OutOfStock() }
            }
            switch number % 5 {
            case 0: try await module.db.with { _ in try await body() }
            case 1: try await module.lock.with { _ in try await module.db.with { _ in try await body() } }
            case 2: try await module.transact(PythonFunction { try await body() })
            case 3: try await module.add()
            default: try await module.add_later()
            }
        }
        let run: @Sendable () async -> Int = {
            await withTaskGroup(of: Int.self) { group in
                for number in 0..<20 { group.addTask { (try? await work(number)) == nil ? 0 : 1 } }
                return await group.reduce(0, +)
            }
        }
        #expect(await run() == 17)
        #expect(try await module.read().value() == 17)
        // The child tasks of one block keep each other out too.
        #expect(try await module.contextlib.ExitStack().with { _ in await run() } == 17)
        #expect(try await module.read().value() == 34)
    }

    @Test(.needs(.packages("numpy")))
    func `The settings of a block are seen by its child tasks, and by no other`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            """
            import decimal, numpy as np
            def state(): return f"{decimal.getcontext().prec} {np.geterr()['divide']}"
            async def later(): return state()
            """)
        let state: @Sendable () async throws -> [String] = {
            async let child: String = module.state().value()
            return try await [child, module.later().value()]
        }
        try await withThrowingDiscardingTaskGroup { group in
            for digits in 1...10 {
                group.addTask {
                    let outside = try await state()
                    let inside = try await module.decimal.localcontext(module.decimal.Context(digits)).with {
                        _ in
                        try await module.np.errstate(divide: "raise").with { _ in try await state() }
                    }
                    #expect(outside == ["28 warn", "28 warn"])
                    #expect(inside == ["\(digits) raise", "\(digits) raise"])
                }
            }
        }
    }

    @Test(arguments: ["Lock", "RLock", "Condition"])
    func `Tasks take turns in a lock, also with acquire`(kind: String) async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            "import threading\nlock, n = threading.\(kind)(), 0")
        let add: @Sendable () async throws -> Void = { try await module.setAttribute("n", to: module.n + 1) }
        try await withThrowingDiscardingTaskGroup { group in
            for _ in 0..<3 {
                group.addTask { try await module.lock.with { _ in try await add() } }
                group.addTask {
                    try await module.lock.acquire()
                    try await add()
                    try await module.lock.release()
                }
            }
        }
        #expect(try await module.n.value(as: Int.self) == 6)
    }

    @Test func `A call that waits for a block can be cancelled, and gives up`() async throws {
        let python = try await SharedCluster.client.makeInterpreter(
            options: TaskOptions(deadline: .seconds(3)))
        let module = try await python.makeModule(Self.shop)
        let other = try await PythonInterpreter.shared
        let (begun, told) = (AsyncStream<Void>.makeStream(), AsyncStream<Void>.makeStream())
        let leaving = Task {
            try await python.withEventLoop {
                begun.continuation.finish()
                for await _ in told.stream {}
            }
        }
        for await _ in begun.stream {}
        try await module.db.with { _ in
            try await module.write(7)
            told.continuation.finish()
            let cancelled = Task.detached { try await module.add() }
            let waiting = Task.detached { try await module.add() }
            let copying = Task.detached { _ = try await module.read.copyToCluster() }
            #expect(try await Task.detached { try await other.abs(-1).value(as: Int.self) }.value == 1)
            cancelled.cancel()
            await #expect(throws: CancellationError.self) { try await cancelled.value }
            #expect(await failureText { _ = try await waiting.value }.contains("to itself"))
            #expect(await failureText { try await copying.value }.contains("to itself"))
            #expect(await failureText { try await leaving.value }.contains("to itself"))
        }
        #expect(try await module.read().value() == 7)
        await python.close()
    }

    @Test func `A block ends with the cancellation of its owner, and with its process`() async throws {
        let python = try await SharedCluster.client.makeInterpreter()
        let module = try await python.makeModule(Self.shop)
        let begun = AsyncStream<Void>.makeStream()
        let owner = Task {
            try await module.db.with { _ in
                try await module.write(7)
                begun.continuation.finish()
                try await Task.sleep(for: .seconds(1_000))
            }
        }
        for await _ in begun.stream {}
        async let seen: Int = module.read().value()
        owner.cancel()
        #expect(try await seen == 0)
        await #expect(throws: IsthmusError.self) {
            try await module.db.with { _ in
                let waiting = Task.detached { try await module.read() }
                await python.close()
                #expect(await failureText { _ = try await waiting.value }.contains("closed"))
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
