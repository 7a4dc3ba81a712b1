import CoreMetrics
import Foundation
import Isthmus
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Neither a `deinit` nor code of the user's runs under a lock of the client. A failure here is a trap.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct LockTests {
    @Test(arguments: [false, true])
    func `A client ends while only its session has a pool`(closesPool: Bool) async throws {
        let address = try await SharedCluster.client.address
        for _ in 0..<6 {
            try await withClient(.connect(address)) { client in
                let pool = try await client.actorPool(.python("builtins:str"), "tea", size: 1)
                #expect(try await pool.call("upper", as: String.self).value == "TEA")
                if closesPool { try await pool.close() }
            }
        }
    }

    /// Asks a pool for its status whenever it gets a value.
    private final class CuriousBackend: MetricsFactory, CounterHandler, RecorderHandler, TimerHandler {
        let pool = Mutex<ActorPool<Any>?>(nil)
        let answers = Atomic(0)

        private func ask() {
            if pool.withLock({ $0 })?.status != nil { answers.add(1, ordering: .relaxed) }
        }

        func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler { self }
        func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler { self }
        func makeRecorder(label: String, dimensions: [(String, String)], aggregate: Bool)
            -> any RecorderHandler
        { self }
        func destroyCounter(_: any CounterHandler) {}
        func destroyRecorder(_: any RecorderHandler) {}
        func destroyTimer(_: any TimerHandler) {}
        func increment(by: Int64) { ask() }
        func reset() {}
        func record(_: Int64) { ask() }
        func record(_: Double) { ask() }
        func recordNanoseconds(_: Int64) { ask() }
    }

    @Test func `A backend of metrics may use the pool that reports to it`() async throws {
        let backend = CuriousBackend()
        let model = try PoolModel()
        let pool = try await withMetricsFactory(backend) {
            try await model.pool(size: 1, serving: ServingOptions(batching: ["double": 4], maximumWaiting: 1))
        }
        backend.pool.withLock { $0 = pool }
        try await model.hold(pool)
        let waiting = try await pool.call("double", 2, as: Int.self)
        await #expect(throws: IsthmusError.self) { try await pool.call("double", 3, as: Int.self) }
        model.create("open")
        #expect(try await waiting.value == 4)
        #expect(backend.answers.load(ordering: .relaxed) > 3)
        _ = backend.pool.withLock { $0.take() }
        try await pool.kill()
    }

    @Test func `A hook may use the hooks when it is released`() {
        final class Leaving: TaskHook {
            static let released = Atomic(0)

            deinit {
                TaskHooks.remove(Leaving.self)
                Leaving.released.add(1, ordering: .relaxed)
            }

            func inject(into headers: inout [String: String]) {}

            nonisolated(nonsending) func around<Value: Sendable>(
                _ arrival: Arrival, _ body: nonisolated(nonsending) () async throws -> Value
            ) async throws -> Value { try await body() }
        }
        TaskHooks.add(Leaving())
        TaskHooks.add(Leaving())
        TaskHooks.remove(Leaving.self)
        #expect(Leaving.released.load(ordering: .relaxed) == 2)
    }

    @Test func `Closing the interpreter of a lost session spares the tasks of the next`() async throws {
        let cluster = try DurableCluster()
        let client = try await Client(connecting: cluster.address, durability: .memory, renewSession: true)
        let python = client.makeInterpreter()
        _ = try await python.import("math")
        let lost = try await client.submit(Marker.pythonSleep, 60, Marker().path, as: NoValue.self)
        cluster.kill()
        try cluster.start(state: "other")
        await #expect(throws: IsthmusError.self) { try await lost.value }
        // It has the number that the interpreter had.
        let first = try await client.submit(.python("time:sleep"), 0.5, as: NoValue.self)
        await python.close()
        #expect(try await first.outcome.status == .value)
        await client.close()
    }
}
