import Foundation
import Isthmus

/// The Swift tasks that call a pool for `python -m benchmarks.serving`.
///
/// It reads a `Setup` and then each `Turn` as a line of JSON, and answers each with a line. So the pool stays
/// warm while the peers have their turns.
struct PoolCallers: Sendable {
    private struct Setup: Decodable {
        let python: String
        let model: String
        let replicas: Int
        let bodies: [Data]
    }

    private struct Turn: Decodable {
        let callers: Int
        let seconds: Double
    }

    private struct Figures: Encodable {
        let rate: Double
        let p50: Double
        let p99: Double
        /// The different answers to each body, which the Python side checks.
        let answers: [Set<Data>]
    }

    /// What one caller has seen.
    private struct Calls {
        var latencies: [Duration] = []
        var answers: [[[UInt8]]]
    }

    private let pool: ActorPool<Any>
    private let bodies: [[UInt8]]

    /// Runs until its input ends. It is on the main thread, so that reading blocks no thread of the callers.
    @MainActor static func run() async throws {
        let setup = try JSONDecoder().decode(Setup.self, from: Data((readLine() ?? "").utf8))
        let client = try await Client.makeEmbedded(slots: setup.replicas, python: setup.python)
        let pool = try await client.actorPool(.python(setup.model), size: setup.replicas)
        try await pool.ready()
        let callers = PoolCallers(pool: pool, bodies: setup.bodies.map { [UInt8]($0) })
        try reply(["isReady": true])
        while let line = readLine() {
            let turn = try JSONDecoder().decode(Turn.self, from: Data(line.utf8))
            try reply(try await callers.measure(turn))
        }
        try await pool.kill()
        await client.close()
    }

    /// `print` would keep the line in its buffer.
    private static func reply(_ message: some Encodable) throws {
        try FileHandle.standardOutput.write(contentsOf: JSONEncoder().encode(message) + Data("\n".utf8))
    }

    private func measure(_ turn: Turn) async throws -> Figures {
        let start = ContinuousClock.now
        let end = start + Duration.seconds(turn.seconds)
        let callers = try await withThrowingTaskGroup(of: Calls.self) { group in
            for number in 0..<turn.callers { group.addTask { try await self.call(from: number, until: end) } }
            var ended: [Calls] = []
            for try await calls in group { ended.append(calls) }
            return ended
        }
        let seconds = start.duration(to: .now) / Duration.seconds(1)
        let latencies: [Double] = callers.flatMap(\.latencies).map { $0 / Duration.seconds(1) }.sorted()
        let answers: [Set<Data>] = bodies.indices.map { number in
            Set(callers.flatMap { $0.answers[number] }.map { Data($0) })
        }
        return Figures(
            rate: Double(latencies.count) / seconds, p50: latencies[latencies.count / 2],
            p99: latencies[latencies.count * 99 / 100], answers: answers)
    }

    private func call(from first: Int, until end: ContinuousClock.Instant) async throws -> Calls {
        var calls = Calls(answers: Array(repeating: [], count: bodies.count))
        var now = ContinuousClock.now
        repeat {
            let (number, sent) = ((first + calls.latencies.count) % bodies.count, now)
            let answer = try await pool.call("one", bodies[number], as: [UInt8].self).value
            if !calls.answers[number].contains(answer) { calls.answers[number].append(answer) }
            now = ContinuousClock.now
            calls.latencies.append(sent.duration(to: now))
        } while now < end
        return calls
    }
}
