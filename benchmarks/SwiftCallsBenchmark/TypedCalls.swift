import Isthmus

/// The same calls with and without types. The typed ones are written as the plugin generates them.
enum TypedCalls {
    enum Adder {}

    struct Line: Codable, Hashable, Sendable {
        var product: String
        var quantity: Int
        var price: Double
    }

    static let work = "benchmarks.swift_calls.work"

    static func add(a: Int, b: Int) -> TaskCall<Int> {
        PythonBinding("add", [.pass(a), .pass(b)]).call(in: work)
    }

    static func reverse(lines: [Line]) -> TaskCall<[Line]> {
        PythonBinding("reverse", [.pass(lines)]).call(in: work)
    }

    static func contenders(_ client: Client, calls: Int) async throws -> [Contender] {
        let add = TaskFunction.python("\(work):add")
        let pool = try await client.actorPool(
            .python("\(work):Adder"), size: 1, options: ActorOptions(restarts: .max),
            serving: ServingOptions())
        let typed: ActorPool<Adder> = try await client.pool(
            PythonBinding("Adder", []).constructor(in: work), size: 1)
        func contender(_ name: String, _ call: @escaping @Sendable () async throws -> Int) -> Contender {
            Contender(name: name, calls: calls) { calls in
                for _ in 0..<calls { try check(try await call() == 3) }
            }
        }
        return [
            contender("task") { try await client.submit(add, 1, 2, as: Int.self).value },
            contender("typed task") { try await client.submit(Self.add(a: 1, b: 2)).value },
            contender("pool") { try await pool.call("add", 1, 2, as: Int.self).value },
            contender("typed pool") { try await typed.add(a: 1, b: 2) },
        ]
    }
}

extension ActorPool where Instance == TypedCalls.Adder {
    func add(a: Int, b: Int, options: TaskOptions? = nil) async throws -> Int {
        try await PythonBinding("add", [.pass(a), .pass(b)]).value(Int.self, in: self, options)
    }
}
