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

}
