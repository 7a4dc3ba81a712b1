import Isthmus
import Logging
import TestSupport
import TestTraits
import Testing

/// What the log of a server says about mistakes that its handlers would not show.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct FailureLogTests {
    @Test func `Each cause of a failure is logged once`() async throws {
        let messages = LogRecorder()
        let client = try await Client(connecting: SharedCluster.client.address)
        _ = try await client.submit(.python("builtins:float"), "unlogged", as: Double.self).outcome
        client.logFailures(in: messages.logger)
        let broken = TaskFunction.python(source: "import no_such_library\nclass Model: pass", name: "Model")
        let pool = try await client.actorPool(broken, size: 2, serving: .init(batching: ["predict": 32]))
        try await eventually("the cause is logged before any request") { !messages.all.isEmpty }
        let working = try await client.actorPool(.python("builtins:str"), "tea", size: 1)
        let builtins = try await client.python.import("builtins")
        for text in ["a", "b", "c"] {
            let requests: [() async throws -> Void] = [
                { _ = try await pool.call("predict", text, as: String.self).value },
                { _ = try await client.submit(.python("builtins:int"), text, as: Int.self).value },
                { _ = try await working.call("strip", text, as: Int.self).value },
                { for try await _ in client.map(.python("builtins:abs"), over: [text], as: Int.self) {} },
                { _ = try await builtins.getattr(builtins, text) },
            ]
            for request in requests { await #expect(throws: IsthmusError.self) { try await request() } }
            client.log(OutOfStock(), ofStart: "the stock cannot be read")
        }
        let cancelled = try await client.submit(.python("time:sleep"), 600, as: NoValue.self)
        cancelled.cancel()
        _ = try await cancelled.outcome
        try await working.close()
        await client.python.close()
        await client.close()
        let causes = [
            "no_such_library", "ValueError", "does not fit", "TypeError", "AttributeError", "the stock",
        ]
        #expect(messages.all.count == causes.count, "\(messages.all)")
        for (text, cause) in zip(messages.all, causes) { #expect(text.contains(cause)) }
    }

    @Test func `The caller of an actor whose checkpoints fail is warned once`() async throws {
        let messages = LogRecorder()
        let client = try await Client(
            connecting: SharedCluster.client.address, forwardOutput: false, logger: messages.logger)
        let source = """
            class Unsaved:
                checkpoint_seconds = 0.02
                def answer(self): return 42
                def __checkpoint__(self): raise OSError("the disk is full")
                def __restore__(self, state): pass
            """
        let actor = try await client.actor(.python(source: source, name: "Unsaved"))
        try await eventually("the failed checkpoint is logged") {
            try await actor.call("answer", as: Int.self).value == 42 && !messages.all.isEmpty
        }
        #expect(try await actor.call("answer", as: Int.self).value == 42)
        try await actor.kill()
        await client.close()
        #expect(messages.all.count == 1)
        #expect(messages.all.allSatisfy { $0.contains("Unsaved cannot be saved (OSError)") })
    }

    @Test func `A call during the block of another task is logged, unless both take a lock`() async throws {
        let messages = LogRecorder()
        let client = try await Client(
            connecting: SharedCluster.client.address, forwardOutput: false, logger: messages.logger)
        let module = try await client.python.makeModule(
            """
            import sqlite3, threading
            lock, db = threading.RLock(), sqlite3.connect(":memory:")
            db.execute("create table counter as select 0 as n")
            """)
        let read: @Sendable () async throws -> Int = {
            try await module.db.execute("select n from counter").fetchone()[0].value()
        }
        try await withThrowingDiscardingTaskGroup { tasks in
            for _ in 0..<20 {
                tasks.addTask {
                    _ = try await module.lock.with { _ in
                        try await module.db.with { db in
                            async let before = read()
                            let statement = "update counter set n = \(try await before + 1)"
                            return try await db.execute(statement)
                        }
                    }
                }
            }
        }
        #expect(try await read() == 20)
        // Only the first warning is given, and this one names another manager than those above would.
        let closing = try await client.python.import("contextlib").closing(module.db)
        try await closing.with { _ in
            for _ in 0..<2 { _ = try await Task.detached { try await read() }.value }
        }
        await client.close()
        #expect(messages.all.count == 1)
        #expect(messages.all.allSatisfy { $0.contains("contextlib.closing") && $0.contains("lock.with") })
    }
}
