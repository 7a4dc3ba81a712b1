import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// One caller's options, bad input or leaving cost the other callers of a pool nothing.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PoolCallerTests {
    private let model: PoolModel

    init() throws { model = try PoolModel() }

    @Test func `Requests pass a running map, which does not count for the limit`() async throws {
        let pool = try await model.pool(size: 1, serving: ServingOptions(maximumWaiting: 2))
        try await model.hold(pool)
        let mapped = Task {
            try await pool.map("echo", over: 100..<120, as: Int.self, bufferSize: 10).reduce(0, +)
        }
        try await eventually("the map waits") { pool.status.waitingCalls == 10 }
        try await pool.call("echo", 1, as: Int.self)
        try await pool.call("echo", 2, as: Int.self, options: TaskOptions(priority: 1))
        let full = await #expect(throws: IsthmusError.self) { try await pool.call("echo", 3, as: Int.self) }
        #expect(full?.code == .poolFull)
        model.create("open")
        #expect(try await mapped.value == (100..<120).reduce(0, +))
        #expect(model.numbers("ran") == [2, 1] + Array(100..<120))
        try await pool.close()
    }

    @Test func `Calls with deadlines of their own share a batch, and a late one leaves alone`() async throws {
        let serving = ServingOptions(batching: ["slowly": 3], batchWait: .seconds(60))
        let pool = try await model.pool(size: 1, serving: serving)
        var calls: [RemoteTask<Int>] = []
        for (number, seconds) in [100, 101, 1].enumerated() {
            calls.append(try await pool.call("slowly", number, options: .init(deadline: .seconds(seconds))))
        }
        #expect(try await calls[2].outcome.error?.code == .deadlineExceeded)
        model.create("open")
        #expect(try await [calls[0].value, calls[1].value] == [0, 1])
        #expect(model.numbers("batches") == [3])
        try await pool.close()
    }

    @Test(arguments: [(3, 0), (2, 1)])
    func `An input that ends its actor for good fails alone`(size: Int, restarts: Int)
        async throws
    {
        let pool = try await model.pool(
            size: size, ActorOptions(restarts: restarts, repeatsCalls: true),
            serving: ServingOptions(batching: ["double": 4], batchWait: .seconds(60)))
        var calls: [RemoteTask<Int>] = []
        for number in [1, -2, 3, 4] { calls.append(try await pool.call("double", number)) }
        var values: [Int?] = []
        for call in calls { values.append(try? await call.value) }
        #expect(values == [2, nil, 6, 8])
        #expect(try await calls[1].outcome.error?.code == .executorCrashed)
        #expect(try await pool.call("which").value == "v1")
        try await pool.kill()
    }

    @Test func `A call that was too late to cancel is repeated`() async throws {
        let pool = try await model.pool(size: 1, ActorOptions(restarts: 1, repeatsCalls: true))
        let call = try await model.hold(pool)
        call.cancel(running: false)
        // The scheduler reads a client's requests in order.
        _ = try await pool.actors[0].status()
        kill(Int32(model.numbers("holding")[0]), SIGKILL)
        try await eventually("it runs again") { model.numbers("holding").count == 2 }
        model.create("open")
        #expect(try await call.value == "v1")
        try await pool.close()
    }

    @Test func `The results of one pool's batches join the batches of another`() async throws {
        let first = try await model.pool(size: 1, serving: ServingOptions(batching: ["double": 4]))
        let serving = ServingOptions(batching: ["double": 3], batchWait: .seconds(60))
        let second = try await model.pool(size: 1, serving: serving)
        var calls: [RemoteTask<Int>] = []
        for number in 1...3 {
            calls.append(try await second.call("double", first.call("double", number, as: Int.self)))
        }
        for (call, wanted) in zip(calls, [4, 8, 12]) { #expect(try await call.value == wanted) }
        // The calls do not wait for each other, so the first pool may form any batches.
        #expect(model.numbers("batches").last == 3)
        for pool in [first, second] { try await pool.close() }
    }

    @Test(.needs(.torch))
    func `Each caller gets its row of a tensor`() async throws {
        let source = """
            import sys
            class Model:
                def __init__(self, folder): sys.path.append(folder)
                def rows(self, numbers):
                    import torch
                    return torch.tensor(numbers)[:, None] * torch.ones(2, requires_grad=True)
            """
        let pool = try await SharedCluster.client.actorPool(
            .python(source: source, name: "Model"), Machine.torchFolder, size: 1,
            serving: ServingOptions(batching: ["rows": 2], batchWait: .seconds(60)))
        let calls: [RemoteTask<[Float]>] = [try await pool.call("rows", 1), try await pool.call("rows", 2)]
        #expect(try await [calls[0].value, calls[1].value] == [[1, 1], [2, 2]])
        try await pool.close()
    }

    @Test(arguments: [nil, false] as [Bool?])
    func `A stream resumes if its actor repeats calls`(resumes: Bool?) async throws {
        let pool = try await model.pool(size: 1, ActorOptions(restarts: 1, repeatsCalls: true))
        var tokens = try await pool.stream("resumable", "open", as: Int.self, resumes: resumes)
            .makeAsyncIterator()
        #expect(try await tokens.next() == 0)
        kill(Int32(model.numbers("starts")[0]), SIGKILL)
        try await eventually("it restarts") { model.numbers("starts").count == 2 }
        model.create("open")
        let next = try? await tokens.next()
        #expect(next == (resumes == nil ? model.numbers("starts")[1] : nil))
        try await pool.close()
    }

    @Test func `The timeout of a pool is that of the calls without one`() async throws {
        let pool = try await model.pool(serving: ServingOptions(timeout: .milliseconds(50)))
        let patient = try await pool.call(
            "hold", "open", as: String.self, options: .init(timeout: .seconds(99)))
        #expect(try await pool.call("hold", "open", as: String.self).outcome.error?.code == .timedOut)
        model.create("open")
        #expect(try await patient.value == "v1")
        try await pool.close()
        await #expect(throws: IsthmusError.self) {
            try await model.pool(serving: ServingOptions(timeout: .seconds(-1)))
        }
    }
}
