import CoreMetrics
import Foundation
import Isthmus
import MetricStore
import TestSupport
import TestTraits
import Testing

/// The queue of a pool, and its batches.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PoolTests {
    private let model: PoolModel

    init() throws { model = try PoolModel() }

    @Test(arguments: [nil, ServingOptions()])
    func `A short call beside a long stream takes the free actor`(serving: ServingOptions?) async throws {
        let pool = try await model.pool(serving: serving)
        var tokens = try await pool.stream("tokens", "open", as: Int.self).makeAsyncIterator()
        let busy = try await tokens.next()
        var calls: [RemoteTask<Int>] = []
        for _ in 0..<20 { calls.append(try await pool.call("pid")) }
        for call in calls { #expect(try await call.value != busy) }
        model.create("open")
        #expect(try await tokens.next() == busy)
        try await pool.close()
    }

    @Test func `A call leaves an actor that another program keeps busy`() async throws {
        let pool = try await model.pool()
        let other = try await Client(connecting: SharedCluster.client.address)
        try await pool.actors[0].using(other).call("hold", "open", as: String.self)
        try await eventually("the call runs") { model.has("holding") }
        for _ in 0..<4 { #expect(try await pool.call("pid").value != model.numbers("holding")[0]) }
        try await pool.kill()
        await other.close()
    }

    @Test func `A full queue refuses, and a call whose caller has left does not run`() async throws {
        let pool = try await model.pool(size: 1, serving: ServingOptions(maximumWaiting: 4))
        try await model.hold(pool)
        let cancelled = try await pool.call("echo", 1, as: Int.self)
        let late = try await pool.call("echo", 2, as: Int.self, options: TaskOptions(deadline: .seconds(1)))
        let request = Task { try await pool.call("echo", 3, as: Int.self).value }
        let kept = try await pool.call("echo", 4, as: Int.self)
        try await eventually("all wait") { pool.status.waitingCalls == 4 }
        let full = await #expect(throws: IsthmusError.self) { try await pool.call("echo", 5, as: Int.self) }
        #expect(full?.code == .poolFull && full?.mayHaveRun == false && kept.id.isEmpty)
        cancelled.cancel()
        request.cancel()
        #expect(try await cancelled.outcome.status == .cancelled)
        await #expect(throws: CancellationError.self) { try await request.value }
        #expect(try await late.outcome.error?.code == .deadlineExceeded)
        #expect(pool.status.waitingCalls == 1)
        model.create("open")
        #expect(try await kept.value == 4 && model.numbers("ran") == [4])
        #expect(try await kept.outcome.task == kept.id)
        try await pool.close()
    }

    @Test func `Without serving, waiting calls are tasks to whoever asks`() async throws {
        let client = try await Client(connecting: SharedCluster.client.address)
        let pool = try await model.pool(size: 1, serving: nil, client: client)
        try await model.hold(pool)
        let first = try await pool.call("echo", 1, as: Int.self)
        let id = first.id
        let second = try await pool.call("echo", 2, as: Int.self)
        let negative = try await client.submit(.python("operator:neg"), second, as: Int.self)
        try await pool.call("echo", 3, as: Int.self)
        try await pool.actors[0].call("echo", 4, as: Int.self)
        let last = try await pool.call("echo", 5, as: Int.self)
        model.create("open")
        await client.shutdown()
        #expect(try await first.outcome.task == id)
        #expect(try await [negative.value, last.value] == [-2, 5])
        #expect(model.numbers("ran") == [1, 2, 3, 4, 5])
    }

    @Test func `A call that waits for a value holds up no other`() async throws {
        let client = try await SharedCluster.client
        let source = try await model.pool(size: 1, serving: nil)
        let value = try await model.hold(source)
        let pool = try await model.pool(size: 1, ActorOptions(concurrency: 2), serving: nil)
        let options = ActorOptions(concurrency: 2, keepsOrder: false)
        let actor = try await client.actor(PoolModel.constructor, model.folder, options: options)
        let waiting: [RemoteTask<String>] = [
            try await pool.call("echo", value), try await actor.call("echo", value),
        ]
        #expect(try await pool.call("echo", 1).value == 1)
        #expect(try await actor.call("echo", 2).value == 2)
        model.create("open")
        for call in waiting { #expect(try await call.value == "v1") }
        for actor in [source.anyActor, pool.anyActor, actor] { try await actor.close() }
    }

    /// The outcomes of calls that all wait while the only actor is busy.
    private func together(_ numbers: [Int], in pool: ActorPool<Any>) async throws -> [Result<
        Int, IsthmusError
    >] {
        let gate = UUID().uuidString
        try await model.hold(pool, until: gate)
        var calls: [RemoteTask<Int>] = []
        for number in numbers { calls.append(try await pool.call("double", number)) }
        model.create(gate)
        var results: [Result<Int, IsthmusError>] = []
        for call in calls {
            do { results.append(.success(try await call.value)) } catch let error as IsthmusError {
                results.append(.failure(error))
            }
        }
        return results
    }

    @Test func `A free actor takes what waits, and each caller gets its own result`() async throws {
        let client = try await SharedCluster.client
        let pool = try await model.pool(size: 1, serving: ServingOptions(batching: ["double": 4, "rows": 8]))
        #expect(try await pool.call("double", 1, keywords: ["plus": 5]).value == 7)
        #expect(try await together(Array(0..<6), in: pool) == (0..<6).map { .success(2 * $0) })
        #expect(model.numbers("batches") == [1, 4, 2])

        try await model.hold(pool)
        let wide = 200_000
        let rows: [RemoteTask<[Float]>] = [
            try await pool.call("rows", 1, wide), try await pool.call("rows", 2, wide),
        ]
        let single = try await pool.call("double", 10, as: Int.self)
        let typed = Task {
            try await PythonBinding("double", [.pass([1, 2, 3])]).value(
                [Int].self, at: .init(pool.anyActor), nil)
        }
        try await eventually("all wait") { pool.status.waitingCalls == 4 }
        model.create("open")
        #expect(try await typed.value == [2, 4, 6] && model.numbers("batches").last == 4)
        #expect(try await rows[1].value == [Float](repeating: 2, count: wide))
        #expect(try await rows[0].value.first == 1)
        #expect(try await client.submit(.python("operator:neg"), single).value == -20)
        #expect(try await pool.call("double", single).value == 40)
        var mapped: [Int] = []
        for try await value in pool.map("double", over: 0..<50, as: Int.self) { mapped.append(value) }
        #expect(mapped == (0..<50).map { 2 * $0 })
        try await pool.close()
    }

    @Test func `Bindings share a batch only if their other arguments are equal`() async throws {
        let pool = try await model.pool(size: 1, serving: ServingOptions(batching: ["scaled": 4]))
        try await model.hold(pool)
        let cases = [([1], 2), ([2], 3), ([3], 2), ([1, 2, 3, 4, 5], 2)]
        let calls = cases.map { numbers, factor in
            Task {
                try await PythonBinding("scaled", [.pass(numbers), .pass(factor)])
                    .value([Int].self, at: .init(pool.anyActor), nil)
            }
        }
        try await eventually("all wait") { pool.status.waitingCalls == 4 }
        model.create("open")
        for (call, (numbers, factor)) in zip(calls, cases) {
            #expect(try await call.value == numbers.map { $0 * factor })
        }
        try await pool.close()
    }

    @Test func `A burst is shared with an actor whose batch is small`() async throws {
        let pool = try await model.pool(serving: ServingOptions(batching: ["slowly": 32]))
        try await model.hold(pool, until: "first")
        var calls = [try await pool.call("slowly", 0, as: Int.self)]
        try await eventually("it runs") { model.numbers("batches") == [1] }
        for number in 1...9 { calls.append(try await pool.call("slowly", number)) }
        model.create("first")
        try await eventually("the next batch runs") { model.numbers("batches").count == 2 }
        #expect(model.numbers("batches") == [1, 5])
        model.create("open")
        for (number, call) in calls.enumerated() { #expect(try await call.value == number) }
        try await pool.close()
    }

    @Test(arguments: [(-1, IsthmusError.Code.python), (-2, .executorCrashed), (-4, .resultNotDecodable)])
    func `A bad input fails alone`(bad: Int, code: IsthmusError.Code) async throws {
        let options = ActorOptions(restarts: .max, repeatsCalls: true)
        let pool = try await model.pool(size: 1, options, serving: ServingOptions(batching: ["double": 8]))
        let results = try await together([1, 2, 3, bad, 5], in: pool)
        #expect(results.map { try? $0.get() } == [2, 4, 6, nil, 10])
        let error = #expect(throws: IsthmusError.self) { try results[3].get() }
        #expect(error?.code == code)
        try await pool.close()
    }

    @Test func `A wrong number of results, or a batch that must not be split, fails all`() async throws {
        let serving = ServingOptions(batching: ["double": 8], splitsFailedBatches: false)
        let pool = try await model.pool(size: 1, serving: serving)
        for (bad, words) in [(-3, "2 results for a batch of 3"), (-1, "negative")] {
            for result in try await together([1, bad, 3], in: pool) {
                #expect("\(result)".contains(words), "\(result)")
            }
        }
        #expect(model.numbers("batches") == [3, 3])
        try await pool.close()
    }

    @Test func `Calls wait to fill a batch if asked to, also for a Swift actor`() async throws {
        let serving = ServingOptions(batching: ["addEach": 3], batchWait: .seconds(60))
        let pool = try await SharedCluster.client.actorPool(.swift("Counter"), 0, size: 1, serving: serving)
        var calls: [RemoteTask<Int>] = []
        for amount in 1...3 { calls.append(try await pool.call("addEach", amount)) }
        var outcomes = Set<String>()
        for (call, total) in zip(calls, [1, 3, 6]) {
            #expect(try await call.value == total)
            outcomes.insert(try await call.outcome.task)
        }
        #expect(outcomes.count == 1)
        try await pool.close()
        let brief = try await model.pool(
            size: 1, serving: .init(batching: ["double": 3], batchWait: .milliseconds(5)))
        #expect(try await brief.call("double", 4).value == 8)
        try await brief.close()
    }

    @Test func `Waiting calls end with their client, and with cancelAll`() async throws {
        let client = try await Client(connecting: SharedCluster.client.address)
        let pool = try await model.pool(size: 1, client: client)
        try await model.hold(pool)
        let first = try await pool.call("echo", 1, as: Int.self)
        client.cancelAll(running: false)
        #expect(try await first.outcome.status == .cancelled)
        let second = try await pool.call("echo", 2, as: Int.self)
        await client.close()
        await #expect(throws: IsthmusError.closed) { try await second.value }
        #expect(!model.has("ran"))
    }

    @Test func `The metrics reach the backend of the process`() async throws {
        let registry = MetricsRegistry()
        let serving = ServingOptions(batching: ["double": 4], maximumWaiting: 2)
        let pool = try await withMetricsFactory(registry) {
            try await model.pool(size: 1, ActorOptions(restarts: 1), serving: serving)
        }
        _ = try await together([1, 2], in: pool)
        kill(try await pool.call("pid").value, SIGKILL)
        let wanted: [String: Double] = [
            "waiting_calls": 0, "batch_size.sum": 2, "call_duration_seconds.count": 4, "restarts_total": 1,
        ]
        try await eventually("all are reported") {
            wanted.allSatisfy { name, value in
                registry.samples().contains { $0.name == "actor_pool_" + name && $0.value == value }
            }
        }
        try await pool.kill()
    }
}
