import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Which batches are direct calls.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PoolBatchTests {
    private static let model = TaskFunction.python(
        source: """
            import os, time
            class Model:
                def do(self, verbs, values):
                    verb = verbs[0]
                    assert type(values[0]) is bytes
                    if verb == "raise": raise KeyError(len(values[0]))
                    if verb == "twice": return [2 * value for value in values]
                    if verb == "pause": time.sleep(0.007)
                    if verb == "sleep": time.sleep(0.1)
                    if verb == "array":
                        import numpy
                        return numpy.frombuffer(values[0], "u1")[None]
                    if verb.startswith("/") and not os.path.exists(verb): open(verb, "x"), os._exit(1)
                    return values
                def audited(self, logs, numbers, milliseconds, values):
                    with open(logs[0], "a") as log: log.write("".join(f"{n}\\n" for n in numbers))
                    time.sleep(max(milliseconds) / 1000)
                    if any(n % 101 == 0 for n in numbers): raise KeyError
                    if any(n % 307 == 0 for n in numbers): os._exit(1)
                    return [value + str(n).encode() for n, value in zip(numbers, values)]
            """, name: "Model")

    private func pool() async throws -> ActorPool<Any> {
        try await SharedCluster.client.actorPool(
            Self.model, size: 1, options: ActorOptions(restarts: 1, repeatsCalls: true),
            serving: ServingOptions(batching: ["do": 4]))
    }

    private func bytes(_ count: Int) -> Data { Data((0..<count).map { UInt8($0 % 251) }) }

    /// Returns once such a batch was direct. Only that has not waited at the scheduler.
    private func warm(_ pool: ActorPool<Any>, _ verb: String = "echo", _ value: Data = Data()) async throws {
        try await eventually("a batch is direct") {
            let call = try await pool.call("do", verb, value, as: Data.self)
            #expect(try await call.value == value)
            return try await call.outcome.waited == .zero
        }
    }

    @Test func `A batch is direct although it is larger and longer than other direct calls`() async throws {
        let pool = try await pool()
        try await warm(pool, "echo", bytes(190 << 10))
        try await warm(pool, "pause")
        try await pool.close()
    }

    @Test func `Batches on both sides of each limit arrive whole`() async throws {
        let pool = try await pool()
        for limit in [32, 64, 65, 96, 192, 193] {
            for value in [-40, -12, 0].map({ bytes(limit << 10 + $0) }) {
                for (verb, wanted) in [("echo", value), ("twice", value + value)] {
                    try await warm(pool)
                    #expect(try await pool.call("do", verb, value, as: Data.self).value == wanted)
                }
            }
        }
        try await pool.close()
    }

    @Test func `A large direct batch ends in all the ways of other calls`() async throws {
        let (pool, value, marker) = (try await pool(), bytes(100 << 10), Marker())
        for verb in ["sleep", marker.path] {
            try await warm(pool)
            #expect(try await pool.call("do", verb, value, as: Data.self).value == value)
        }
        #expect(marker.isThere)
        try await warm(pool)
        let failed = try await pool.call("do", "raise", value, as: Data.self).outcome
        #expect(failed.error?.description.contains("KeyError: \(value.count)") == true)
        try await eventually("an array comes directly") {
            let call = try await pool.call("do", "array", value, as: [UInt8].self)
            #expect(try await call.value == Array(value))
            return try await call.outcome.waited == .zero
        }
        try await pool.close()
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `Random batches around the limits run at most once, and each call gets its own value`(seed: UInt64)
        async throws
    {
        let pool = try await SharedCluster.client.actorPool(
            Self.model, size: 2, options: ActorOptions(restarts: .max),
            serving: ServingOptions(batching: ["audited": 4], splitsFailedBatches: false))
        let (log, ballast) = (Marker(), bytes(200 << 10))
        let callers = (0..<6).map { caller in
            Task { [path = log.path] in
                var random = seed &* 977 &+ UInt64(caller)
                func draw<Value>(_ choices: Value...) -> Value {
                    random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                    return choices[Int(random >> 33) % choices.count]
                }
                var answered: [(number: Int, isDirect: Bool)] = []
                for number in stride(from: caller + 1, to: 900, by: 6) {
                    let value = ballast.prefix(draw(0, 1, 16, 32, 48, 64, 64, 96, 192) << 10)
                    let time = draw(0, 0, 0, 0, 0, 0, 4, 6, 14, 16)
                    let call = try await pool.call("audited", path, number, time, value, as: Data.self)
                    if draw(true, false, false, false, false, false, false, false) { call.cancel() }
                    let outcome = try await call.outcome
                    guard outcome.status == .value else { continue }
                    #expect(try await call.value == value + Data("\(number)".utf8))
                    answered.append((number, outcome.waited == .zero))
                }
                return answered
            }
        }
        var answered: [(number: Int, isDirect: Bool)] = []
        for caller in callers { answered += try await caller.value }
        try await pool.kill()
        let runs = try String(contentsOfFile: log.path, encoding: .utf8).split(separator: "\n")
        #expect(Set(runs).count == runs.count)
        #expect(Set(runs.map(String.init)).isSuperset(of: answered.map { "\($0.number)" }))
        #expect(answered.count > 300 && Set(answered.map(\.isDirect)).count == 2)
    }
}
