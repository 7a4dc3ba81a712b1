import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// The answer of a pool as an argument, and what a caller learns when none comes.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PoolAnswerTests {
    private static let text = TaskFunction.python("builtins:str")
    private static let batched = ServingOptions(batching: ["double": 8])
    private let model: PoolModel

    init() throws { model = try PoolModel() }

    @Test(arguments: [nil, ServingOptions()])
    func `Submitting does not wait for the answer of a pool`(serving: ServingOptions?) async throws {
        let client = try await SharedCluster.client
        let pool = try await model.pool(serving: serving)
        var answers: [RemoteTask<String>] = []
        for _ in 0..<2 {
            answers.append(try await client.submit(Self.text, model.hold(pool), as: String.self))
        }
        var texts: [RemoteTask<String>] = []
        for held in answers {
            let echoed = try await pool.call("echo", held, as: String.self)
            texts.append(try await client.submit(Self.text, [echoed], as: String.self))
        }
        #expect(Set(model.numbers("holding")).count == 2)
        model.create("open")
        for text in texts { #expect(try await text.value == "['v1']" && !text.id.isEmpty) }
        try await pool.close()
    }

    @Test func `A part of a batch is an argument, and closing the client waits for its task`() async throws {
        let client = try await Client(connecting: SharedCluster.client.address)
        let pool = try await model.pool(size: 1, serving: Self.batched, client: client)
        try await model.hold(pool)
        var texts: [RemoteTask<String>] = []
        for number in 1...3 {
            let once = try await pool.call("double", number, as: Int.self)
            let twice = try await pool.call("double", once, as: Int.self)
            texts.append(try await client.submit(Self.text, twice, as: String.self))
        }
        let size = try await pool.call("double", 1 << 20, as: Int.self)
        let large = try await client.submit(.python("builtins:bytes"), size, as: Data.self)
        model.create("open")
        await client.shutdown()
        for (text, expected) in zip(texts, ["4", "8", "12"]) { #expect(try await text.value == expected) }
        #expect(try await large.value.count == 2 << 20)
        #expect(model.numbers("batches").first == 4)
    }

    @Test func `A task that waits for a pool can be cancelled, and fails with its argument`() async throws {
        let client = try await SharedCluster.client
        let pool = try await model.pool(size: 1)
        let held = try await model.hold(pool)
        let unwanted = try await client.submit(Self.text, held, as: String.self)
        unwanted.cancel()
        let brief = TaskOptions(deadline: .milliseconds(50))
        let expired = try await client.submit(Self.text, held, as: String.self, options: brief)
        #expect(try await expired.outcome.error?.code == .deadlineExceeded)
        #expect(try await unwanted.outcome.status == .cancelled)
        let waiting = try await pool.call("echo", 1, as: Int.self)
        let early = try await client.submit(Self.text, waiting, as: String.self)
        let echoed = try await pool.call("echo", early, as: String.self)
        waiting.cancel()
        let late = try await client.submit(Self.text, waiting, as: String.self)
        for task in [early, echoed, late] {
            let error = await #expect(throws: IsthmusError.self) { try await task.value }
            guard case .dependencyFailed(_, .cancelled)? = error else {
                Issue.record("not a failed dependency: \(String(describing: error))")
                continue
            }
        }
        model.create("open")
        #expect(try await held.value == "v1")
        try await pool.close()
    }

    @Test(arguments: [nil, ServingOptions()], [false, true])
    func `A deadline names the failing constructor`(serving: ServingOptions?, asksForID: Bool) async throws {
        let pool = try await model.pool(size: 1, ActorOptions(restarts: .max), serving: serving)
        model.create("broken")
        kill(Int32(model.numbers("starts")[0]), SIGKILL)
        try await eventually("the constructor fails", within: .seconds(60)) {
            pool.status.problems.contains { $0.contains("no weights") }
        }
        let call = try await pool.call("pid", as: Int.self, options: TaskOptions(deadline: .seconds(1)))
        // In a pool without `serving`, this hands the call to the scheduler.
        if asksForID { #expect(call.id.isEmpty == (serving != nil)) }
        let error = await #expect(throws: IsthmusError.self) { try await call.value }
        #expect(error?.code == .deadlineExceeded)
        #expect(error?.description.contains("no weights") == true, "\(String(describing: error))")
        try await pool.kill()
    }
}
