import Foundation
import Isthmus
import Synchronization
import TestSupport
import TestTraits
import Testing

/// Callers use every way into a pool while it is replaced and resized, and its actors are killed. Each answer
/// names its input and the version, so that a mix-up shows. `ISTHMUS_POOL_SEEDS` is the number of runs.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PoolRandomTests {
    private static let seeds =
        1...(ProcessInfo.processInfo.environment["ISTHMUS_POOL_SEEDS"].flatMap(Int.init) ?? 2)

    private struct Draws {
        var state: UInt64

        mutating func next(below end: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % end
        }
    }

    /// The versions that may answer: the one that has taken over last, and the one that is loading.
    private final class Versions: Sendable {
        let oldest = Atomic(1)
        let newest = Atomic(1)
        let isOver = Atomic(false)
    }

    private let model: PoolModel
    private let constructor = TaskFunction.python("net:Net")
    private let versions = Versions()

    init() throws { model = try PoolModel() }

    /// Code of the version 0 cannot load, and other code refuses the weights of another version.
    private func write(version: Int) throws {
        let text = """
            import os
            class Net:
                def __init__(self, weights):
                    if weights != \(version) or not weights:
                        raise OSError(f"code \(version), weights {weights}")
                def pid(self): return os.getpid()
                def one(self, number): return [number, \(version)]
                def many(self, numbers, plus=0): return [self.one(n + plus) for n in numbers]
                def choose(self, places, numbers): return [self.one(numbers[place]) for place in places]
                def items(self, number): yield self.one(number)
            """
        try text.write(toFile: model.folder + "/net.py", atomically: true, encoding: .utf8)
    }

    /// Returns the answers to a call, each of which has to begin with `number`.
    private func call(_ pool: ActorPool<Any>, _ number: Int, way: Int) async throws -> [[Int]] {
        func bound(_ method: String, _ arguments: [PythonBinding.Argument]) async throws -> [[Int]] {
            try await PythonBinding(method, arguments).value([[Int]].self, at: .init(pool.anyActor), nil)
        }
        var answers: [[Int]] = []
        switch way {
        case 0: answers = [try await pool.call("one", number).value]
        case 1: answers = [try await pool.call("many", number).value]
        case 2: answers = try await bound("many", [.pass([number - number % 3]), .pass(number % 3)])
        case 3: answers = try await bound("choose", [.pass([1, 1]), .pass([-1, number])])
        case 4:
            for try await item in try await pool.stream("items", number, as: [Int].self, resumes: true) {
                answers.append(item)
            }
        case 5:
            for try await value in pool.map("many", over: [number, number, number], as: [Int].self) {
                answers.append(value)
            }
        default:
            try await pool.call("many", -1, as: [Int].self).cancel()
            answers = [try await pool.call("many", number).value]
        }
        return answers
    }

    private func change(_ pool: ActorPool<Any>, way: Int, size: Int, _ client: Client) async throws {
        switch way {
        case 0:
            let next = versions.newest.add(1, ordering: .sequentiallyConsistent).newValue
            try write(version: next)
            try await pool.replace(with: constructor, next)
            versions.oldest.store(next, ordering: .sequentiallyConsistent)
        case 1:
            try write(version: 0)
            await #expect(throws: IsthmusError.self) { try await pool.replace(with: constructor, 0) }
        case 2: try await pool.resize(to: size)
        default:
            try write(version: 0)
            try client.restartExecutors()
            let victim = pool.actors[size % pool.actors.count]
            let restarts = try await victim.status()?.restarts
            kill(try await victim.call("pid").value, SIGKILL)
            try await eventually("it restarts") { try await victim.status()?.restarts != restarts }
            try await pool.ready()
        }
    }

    @Test(arguments: seeds)
    func `Each caller gets the answer of a present version to its own input`(seed: Int) async throws {
        try write(version: 1)
        let client = try await Client.makeEmbedded(
            slots: 2, python: Build.python, binary: Build.binary, pythonModules: [model.folder + "/net.py"])
        let pool = try await client.actorPool(
            constructor, 1, size: 2, options: ActorOptions(restarts: .max, repeatsCalls: true),
            serving: ServingOptions(batching: ["many": 5, "choose": 5]))
        let callers = (0..<6).map { caller in
            Task {
                var (draws, count) = (Draws(state: UInt64(seed * 977 + caller)), 0)
                while !versions.isOver.load(ordering: .sequentiallyConsistent) {
                    count += 1
                    let (number, way) = (count * 6 + caller, draws.next(below: 7))
                    let oldest = versions.oldest.load(ordering: .sequentiallyConsistent)
                    let answers = try await call(pool, number, way: way)
                    let allowed = oldest...versions.newest.load(ordering: .sequentiallyConsistent)
                    #expect(answers.count == [3: 2, 5: 3][way, default: 1], "way \(way)")
                    #expect(answers.allSatisfy { $0[0] == number && allowed.contains($0[1]) }, "way \(way)")
                    try await Task.sleep(for: .milliseconds(draws.next(below: 8)))
                }
                return count
            }
        }
        defer { versions.isOver.store(true, ordering: .sequentiallyConsistent) }
        var draws = Draws(state: UInt64(seed))
        // Each kind of change comes at least once.
        for way in (0..<4).map({ ($0 + seed) % 4 }) + (0..<4).map({ _ in draws.next(below: 4) }) {
            try await change(pool, way: way, size: 1 + draws.next(below: 3), client)
        }
        versions.isOver.store(true, ordering: .sequentiallyConsistent)
        for caller in callers { #expect(try await caller.value > 0) }
        try await pool.close()
        await client.close()
    }
}
