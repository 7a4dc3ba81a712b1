// The Swift side of `python -m benchmarks.swift_calls`, which starts it and the servers. It takes a `Plan` as
// JSON, makes that one measurement, and prints the figures as JSON. With the argument `pool`, it is the
// Swift side of `python -m benchmarks.serving` instead.

import Foundation
import Isthmus

struct Plan: Decodable {
    enum Measurement: String, Decodable {
        case single, many, array, handle, typed, record, records, table, memory, echo
    }

    let measurement: Measurement
    let python: String
    /// Of the servers. The cluster has as many slots.
    let ports: [UInt16]
    /// Calls in a round, numbers in the array, handles, or bytes of the echo.
    let size: Int
    let rounds: Int
    /// `benchmarks.echo` names a running cluster and its key file. Otherwise this program starts one.
    let address: String?
    let keys: String?
}

struct Benchmark {
    private struct Pair: Encodable {
        let a = 1
        let b = 2
    }

    private static let work = "benchmarks.swift_calls.work"
    /// Enough to keep a server busy.
    private static let connectionsPerServer = 8
    private static let handlesAtOnce = 500
    /// On a slow machine, fewer handles are made, and the figures say how many.
    private static let handlesTimeout = Duration.seconds(100)

    let plan: Plan
    let client: Client
    private let add = TaskFunction.python("\(work):add")

    func run() async throws -> [String: Double] {
        switch plan.measurement {
        case .single: try await compare(single(), rounds: plan.rounds)
        case .many: try await compare(many(), rounds: plan.rounds)
        case .array: try await compare(array(), rounds: plan.rounds)
        case .handle: try await compare(handle(), rounds: plan.rounds)
        case .typed: try await compare(TypedCalls.contenders(client, calls: plan.size), rounds: plan.rounds)
        case .record, .records, .table: try await compare(records(), rounds: plan.rounds)
        case .memory: try await memory()
        case .echo: try await echo()
        }
    }

    private func peers(
        _ path: String, _ body: some Encodable & Sendable, _ answer: some Decodable & Equatable & Sendable,
        count: Int, lanes: Int = 1
    ) throws -> [Contender] {
        let clients: [(String, any HTTPClient)] = [
            ("session", SessionClient(ports: plan.ports, lanes: lanes)),
            ("socket", try SocketClient(ports: plan.ports, lanes: lanes)),
        ]
        return clients.map { name, client in
            Contender(name: name, calls: count * lanes) { _ in
                try await client.post(path, body, expecting: answer, count: count, lanes: lanes)
            }
        }
    }

    private func single() throws -> [Contender] {
        let ours = Contender(name: "isthmus", calls: plan.size) { calls in
            for _ in 0..<calls {
                let sum = try await client.submit(add, 1, 2, as: Int.self).value
                try check(sum == 3)
            }
        }
        return try [ours] + peers("/add", Pair(), 3, count: plan.size)
    }

    private func many() throws -> [Contender] {
        let ours = Contender(name: "isthmus", calls: plan.size) { calls in
            var tasks: [RemoteTask<Int>] = []
            for _ in 0..<calls { tasks.append(try await client.submit(add, 1, 2)) }
            for task in tasks { try check(try await task.value == 3) }
        }
        let lanes = Self.connectionsPerServer * plan.ports.count
        // A tenth of the calls, so that the turns take about equally long.
        return try [ours] + peers("/add", Pair(), 3, count: max(1, plan.size / 10 / lanes), lanes: lanes)
    }

    private func array() throws -> [Contender] {
        let numbers = (0..<plan.size).map { _ in Double.random(in: 0..<1) }
        let doubled = numbers.map { $0 * 2 }
        let ours = Contender(name: "isthmus", calls: 1) { _ in
            let task = try await client.submit(
                .python("\(Self.work):double"), NDArray(numbers), as: NDArray.self)
            try check(try await task.value.elements(as: Double.self) == doubled)
        }
        return try [ours] + peers("/double", numbers, doubled, count: 1)
    }

    private func records() throws -> [Contender] {
        let lines = (0..<plan.size).map {
            TypedCalls.Line(product: "product \($0)", quantity: $0 % 100, price: Double($0) / 8)
        }
        let reversed = Array(lines.reversed())
        let ours = Contender(name: "isthmus", calls: max(1, 500 / plan.size)) { calls in
            for _ in 0..<calls {
                try check(try await client.submit(TypedCalls.reverse(lines: lines)).value == reversed)
            }
        }
        return try [ours] + peers("/reverse", lines, reversed, count: ours.calls)
    }

    /// The median seconds, after a round that warms up. The answer is checked outside of that time.
    private func echo() async throws -> [String: Double] {
        let numbers = (0..<plan.size / 8).map(Double.init)
        let array = try NDArray(numbers)
        var seconds: [Double] = []
        for _ in 0...plan.rounds {
            let start = ContinuousClock.now
            let answer = try await client.submit(.python("benchmarks.echo:same"), array, as: NDArray.self)
                .value
            seconds.append(start.duration(to: .now) / .seconds(1))
            try check(try answer.elements(as: Double.self) == numbers)
        }
        return ["isthmus": seconds.dropFirst().sorted()[plan.rounds / 2]]
    }

    private func handle() async throws -> [Contender] {
        let actor = try await client.actor(.python("\(Self.work):Adder"))
        let object = try await client.python.import(Self.work).Adder()
        let module = PythonBinding.Place(Self.work, client, nil, nil)
        return try peers("/add", Pair(), 3, count: plan.size).filter { $0.name == "socket" } + [
            Contender(name: "actor", calls: plan.size) { calls in
                for _ in 0..<calls {
                    let sum = try await actor.call("add", 1, 2, as: Int.self).value
                    try check(sum == 3)
                }
            },
            Contender(name: "handle", calls: plan.size) { calls in
                for _ in 0..<calls {
                    let sum = try await object.add(1, 2).value(as: Int.self)
                    try check(sum == 3)
                }
            },
            Contender(name: "binding", calls: plan.size) { calls in
                for _ in 0..<calls {
                    // What `isthmus bind` writes for this function.
                    let sum = try await PythonBinding("add", [.pass(1), .pass(2)]).value(
                        Int.self, at: module, nil)
                    try check(sum == 3)
                }
            },
        ]
    }

    /// The growth of both processes after the first tenth of the handles, in which their buffers fill.
    private func memory() async throws -> [String: Double] {
        let work = try await client.python.import(Self.work)
        let python = try await client.python.import("os").getpid().value(as: Int32.self)
        let (start, each) = (ContinuousClock.now, max(1, plan.size / 10 / Self.handlesAtOnce))
        var sizes: [(swift: Double, python: Double)] = []
        while sizes.count < 2 || (sizes.count < 10 && start.duration(to: .now) < Self.handlesTimeout) {
            try await together(Self.handlesAtOnce) { _ in
                for _ in 0..<each { _ = try await work.Adder() }
            }
            sizes.append((try residentBytes(of: getpid()), try residentBytes(of: python)))
        }
        let (first, last) = (sizes[0], sizes[sizes.count - 1])
        return [
            "handles": Double(sizes.count * each * Self.handlesAtOnce),
            "swift": last.swift - first.swift, "python": last.python - first.python,
        ]
    }
}

if CommandLine.arguments[1] == "pool" {
    try await PoolCallers.run()
    exit(0)
}
let plan = try JSONDecoder().decode(Plan.self, from: Data(CommandLine.arguments[1].utf8))
let client =
    if let address = plan.address {
        try await Client(connecting: address, keys: plan.keys)
    } else {
        try await Client.makeEmbedded(slots: plan.ports.count, python: plan.python)
    }
let figures = try await Benchmark(plan: plan, client: client).run()
for status in try await client.actors() { try await status.actor.kill() }
await client.close()
print(String(decoding: try JSONEncoder().encode(figures), as: UTF8.self))
