import Foundation
import Isthmus
import TestTraits
import Testing

private let source = """
    import collections, dataclasses, enum, os, threading
    from datetime import *
    from pathlib import Path
    import numpy as np, pandas as pd, pydantic

    class Color(enum.Enum):
        RED = "red"
    @dataclasses.dataclass(frozen=True)
    class Point:
        x: int
        y: int
    class Model(pydantic.BaseModel):
        x: int
        y: int
    Pair = collections.namedtuple("Pair", "x y")

    def run(text, v=None): return eval(text)
    def items(text): yield from eval(text)
    def client():
        import isthmus
        return isthmus.current()
    def forward(first, second):
        message = client().queue(first).get(timeout=30)
        client().queue(second).put(message.value).result()
        message.ack()

    class Host:
        def __init__(self): self.lock = threading.Lock()
        def fit(self): return self
        def run(self, text, v=None): return run(text, v)
    """

private func function(_ name: String) -> TaskFunction { .python(source: source, name: name) }

private func task<Value>(
    _ text: String, _ value: any Encodable & Sendable = 0, as type: Value.Type
) async throws -> RemoteTask<Value> {
    try await SharedCluster.client.submit(function("run"), text, TaskArgument(value), as: type)
}

private func read<Value: Decodable & Sendable>(_ text: String, _ type: Value.Type) async throws -> Value {
    try await task(text, as: type).value
}

private func holds(_ text: String, for value: any Encodable & Sendable) async throws -> Bool {
    try await task(text, value, as: Bool.self).value
}

private func problem<Value: Decodable & Sendable>(
    _ text: String, _ type: Value.Type, for value: any Encodable & Sendable = 0
) async -> String {
    do { return "no error, but \(try await task(text, value, as: type).value)" } catch { return "\(error)" }
}

private enum Color: String, Codable, CaseIterable { case red, green }
private enum Side: Codable { case left, right }
private struct Point: Codable, Hashable { var x, y: Int }

private struct Sample: Codable, Equatable {
    var texts: [String: Int?]
    var numbers: [Int: Set<String>]
    var floats: [Double: Duration]
    var colors: [Color: Data]
    var days: [CalendarDate: Decimal]
    var points: [Point: UInt64]
    var inner: [Sample]

    init(_ random: inout Seeded, depth: Int = 0) {
        func some<T>(_ make: () -> T) -> [T] { (0..<random.next() % 4).map { _ in make() } }
        func keyed<K, V>(_ make: () -> (K, V)) -> [K: V] { Dictionary(some(make)) { $1 } }
        func int() -> Int { Int(truncatingIfNeeded: random.next()) >> (random.next() % 64) }
        func text() -> String {
            ["", "0", "-", "+", "é", "\0"].randomElement(using: &random)! + "\(int() % 9)"
        }
        let day = CalendarDate(year: 2024, month: 2, day: 29)!
        texts = keyed { (text(), int() < 0 ? nil : int()) }
        numbers = keyed { (int(), Set(some(text))) }
        floats = keyed { (Double(int()) / 8, .microseconds(int())) }
        colors = keyed { (Color.allCases.randomElement(using: &random)!, Data(text().utf8)) }
        days = keyed { (day.adding(days: int() % 100_000)!, Decimal(int()) / 100) }
        points = keyed { (Point(x: int(), y: int()), random.next()) }
        inner = []
        if depth < 2, int() < 0 { inner = [Sample(&random, depth: depth + 1)] }
    }
}

private struct Seeded: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state = state &* 6_364_136_223_846_793_005 &+ 1
        return state ^ state >> 32
    }
}

@Suite(
    .exclusive, .timeLimit(.minutes(2)), .needs(.cluster),
    .needs(.packages("numpy", "pandas", "pydantic")))
struct ExactValueTests {
    @Test func `Keys keep their types in Python`() async throws {
        #expect(try await holds("v == {'02134': 1, '007': 2, '7': 3}", for: ["02134": 1, "007": 2, "7": 3]))
        #expect(try await holds("v == [{7: 1}]", for: [[7: 1] as [Int: Int]?]))
        #expect(try await holds("v == {'red': 1}", for: [Color.red: 1]))
        #expect(try await holds("v == {'left': 1}", for: [Side.left: 1]))
        #expect(try await holds("v == {(1, 2): {0.5: True}}", for: [[1, 2]: [0.5: true]]))
        #expect(try await holds("[type(k).__name__ for k in v] == ['UUID']", for: [UUID(): 1]))
    }

    @Test func `No entry of a dict is dropped`() async throws {
        #expect(try await read("{0.5: 1.0, 0.9: 2.0}", [Double: Double].self) == [0.5: 1, 0.9: 2])
        #expect(try await read("{Color.RED: None}", [Color: Int?].self) == [.red: nil])
        #expect(try await read("{'left': 'right'}", [Side: Side].self) == [.left: .right])
        #expect(try await read("{7: 1, '007': 2}", [String: Int].self) == ["7": 1, "007": 2])
        #expect(try await read("{np.int64(7): 1, '8': 2}", [Int: Int].self) == [7: 1, 8: 2])
        #expect(await problem("[{0.5: 1.0}]", [[String: Double]].self).contains("[0]: the key 0.5"))
        #expect(await problem("{'007': 1}", [Int: Int].self).contains("the key \"007\""))
        #expect(await problem("{7: 1, '7': 2}", [String: Int].self).contains("are equal as String"))
        #expect(await problem(#"{'\xe9': 1, 'e\u0301': 2}"#, [String: Int].self).contains("are equal"))
    }

    @Test func `Numbers and durations are exact`() async throws {
        #expect(try await holds("v == timedelta(seconds=90)", for: Duration.seconds(90)))
        #expect(try await holds("v == timedelta(seconds=-1.1)", for: Duration.seconds(-1.1)))
        #expect(try await read("timedelta(microseconds=-1)", Duration.self) == .microseconds(-1))
        #expect(try await read("np.array([5, 'NaT'], 'm8[ns]')", [Duration?].self) == [.nanoseconds(5), nil])
        #expect(try await read("np.timedelta64(5, 'ns')", Duration.self) == .nanoseconds(5))
        #expect(try await read("np.zeros((2, 0))", [[Double]].self) == [[], []])
        let fine = await problem("0", Int.self, for: ["wait": Duration.nanoseconds(1_500)])
        #expect(fine.contains("['wait']: a duration of 1.5e-06 s"))
        #expect(await problem("[0, 2**53 + 1]", [Double].self).contains("[1]: the number 9007199254740993"))
        #expect(await problem("1e300", Float.self).contains("does not fit into Float"))
    }

    @Test func `The forms that release 7a726401 has stored are read`() async throws {
        #expect(try await read("[4, 16213023705161793536]", Duration.self) == .seconds(90))
        #expect(try await read("['red', 1]", [Color: Int].self) == [.red: 1])
        #expect(await problem("['red', 1, 'red', 2]", [Color: Int].self).contains("a list where a map"))
    }

    @Test func `With or without hints, nil is None and a range is a range, at any depth`() async throws {
        struct Query: Encodable {
            var limit: Int?
            var near: Point?
            var pages: [ClosedRange<UInt8>?] = [1...255]
        }
        let own = """
            import dataclasses
            @dataclasses.dataclass
            class Query:
                pages: list[range]
                limit: int | None = 10
                near: object = 0
            def show(query: Query): return repr(query)
            class Host:
                def show(self, query: Query): return repr(query)
            """
        let (client, right) = (
            try await SharedCluster.client, "Query(pages=[range(1, 256)], limit=None, near=None)"
        )
        let show = TaskFunction.python(source: own, name: "show", hints: true)
        var found: [String] = [try await client.submit(show, Query()).value]
        for try await one in client.map(show, over: [Query()], as: String.self) { found.append(one) }
        let host = try await client.actor(
            .python(source: own, name: "Host", hints: true), options: ActorOptions(repeatsCalls: true))
        // The handle still knows about hints and repeated calls after Python has passed it on.
        let back = try await task("v", host, as: RemoteActor.self).value.using(client)
        found.append(try await back.call("show", Query(), options: TaskOptions(retries: 1)).value)
        try await host.close()
        #expect(found == [right, right, right])
        #expect(try await holds("v == {'limit': None, 'near': None, 'pages': [range(1, 256)]}", for: Query()))

        let python = try await PythonInterpreter.shared
        #expect(try await python.makeObject(["a": 0..<3]).repr() == "{'a': range(0, 3)}")
        let error = await #expect(throws: IsthmusError.self) { try await python.dict()["a"..."c"] }
        #expect("\(try #require(error))".contains("Python has no ClosedRange<String>"))
    }

    @Test func `A range comes back as it left, and its stored list is read`() async throws {
        struct Ranges: Codable, Equatable {
            var open = -2..<3
            var empty = 4..<4
            var widest: ClosedRange<UInt64> = 0...UInt64.max
            var fractions = 0.5...1.5
            var absent: Range<Int>?
        }
        #expect(try await task("v", Ranges(), as: Ranges.self).value == Ranges())
        #expect(try await holds("v == [0.5, 1.5]", for: 0.5...1.5))
        #expect(try await read("[1, 3]", ClosedRange<Int>.self) == 1...3)
        let stored = "{'open': [-2, 3], 'empty': [4, 4], 'widest': [0, 2**64 - 1], 'fractions': [0.5, 1.5]}"
        #expect(try await read(stored, Ranges.self) == Ranges())
        #expect(await problem("range(0)", ClosedRange<Int>.self).contains("an empty range"))
        #expect(await problem("range(300)", Range<UInt8>.self).contains("300 of a range does not fit"))
    }

    @Test func `Typed Python is decoded into the type that is asked for`() async throws {
        let (client, point) = (try await SharedCluster.client, Point(x: 1, y: 2))
        let texts = ["Point(1, 2)", "Model(x=1, y=2)", "Pair(1, 2)", "pd.Series({'x': 1, 'y': 2})"]
        for text in texts { #expect(try await read(text, Point.self) == point) }
        var found: [Point] = []
        for try await one in client.map(function("run"), over: texts, as: Point.self) { found.append(one) }
        let stream = try await client.stream(function("items"), texts.joined(separator: ","), as: Point.self)
        for try await one in stream { found.append(one) }
        #expect(found == Array(repeating: point, count: 8))
        #expect(try await read("Pair(1, 2)", [Int].self) == [1, 2])
        #expect(try await read("Pair(1, 2)", DynamicValue.self) == .array([.int(1), .int(2)]))
        #expect(try await read("{Color.RED}", Set<Color>.self) == [.red])
        #expect(try await read("Path('/a b#')", String.self) == "/a b#")
        #expect(try await read("Path('/a b#')", URL.self) == URL(filePath: "/a b#"))
        #expect(try await read("pd.DataFrame({'x': [1], 'y': [2]}).set_index('x')", [Point].self) == [point])
        #expect(try await read("pd.Series([5, 6, 7])[1:]", [Int: Int].self) == [1: 6, 2: 7])
        #expect(try await read("pd.Series([5, 6], index=[object(), 1])", [Int].self) == [5, 6])
        #expect(await problem("pd.Series([5, 6], ['a', 'a'])", [String: Int].self).contains("occurs twice"))
        #expect(await problem("Point(1, 2j)", Point.self).contains("value['y']: complex has no neutral form"))
    }

    @Test(arguments: [
        "pd.DataFrame({'a': [1, 2, 3], 'b': list('xyz')})", "[(1, {2}), bytearray(1), np.float32(1)]",
        "datetime(2024, 1, 1)", "datetime(2024, 1, 1, tzinfo=timezone(timedelta(hours=2)))", "2**70",
        "collections.Counter('aab')", "{'isthmus.date': '2024-01-01'}", "(np.arange(300_000), 'large')",
    ])
    func `Between Python tasks a value stays what it is`(text: String) async throws {
        #expect(try await holds("repr(v) == repr(\(text))", for: task(text, as: DynamicValue.self)))
    }

    @Test func `An object of a source text works in another executor`() async throws {
        let client = try await SharedCluster.client
        let own =
            "import enum\nclass C(enum.Enum): A = 1\ndef make(): return [C.A]\ndef f(v): return v == [C.A]"
        let made = try await client.submit(.python(source: own, name: "make"), as: [Int].self)
        let other = try await client.actor(.python("builtins:list"), made)
        let back = try await other.call("copy", as: [Int].self)
        #expect(try await client.submit(.python(source: own, name: "f"), back, as: Bool.self).value)
        #expect(try await client.submit(.swift("echo"), back, as: [Int].self).value == [1])
        try await other.close()
    }

    @Test func `An object of a source text is the argument of a nested task`() async throws {
        let own = """
            import isthmus
            class C:
                def seven(self): return 7
            def f():
                with isthmus.current().actor(list, [C()]) as other: return other.pop().result().seven()
            """
        #expect(
            try await SharedCluster.client.submit(.python(source: own, name: "f"), as: Int.self).value == 7)
    }

    @Test func `A file URL is the path that a hint asks for`() async throws {
        let own = "from pathlib import Path\ndef f(path: Path): return path.parts"
        let parts = try await SharedCluster.client.submit(
            .python(source: own, name: "f", hints: true), URL(filePath: "/a b/ö%20"), as: [String].self)
        #expect(try await parts.value == ["/", "a b", "ö%20"])
    }

    @Test func `A result without any form fails only its readers`() async throws {
        let model = try await SharedCluster.client.actor(function("Host"))
        let fitted = try await model.call("fit", as: NoValue.self)
        _ = try await fitted.value
        #expect(await problem("0", Int.self, for: fitted).contains("Host, which cannot be pickled"))
        #expect(try await holds("v == Point(1, 2)", for: model.call("run", "Point(1, 2)", as: Point.self)))
        #expect(await problem("(n for n in [1])", NoValue.self).contains("with stream"))
        try await model.close()
    }

    @Test func `A result is read after its cluster has ended`() async throws {
        let pair = try await Build.makeEmbedded(slots: 1).run {
            try await $0.submit(.python("builtins:divmod"), 7, 2, as: [Int].self)
        }
        #expect(try await pair.value == [3, 1])
    }

    @Test func `Generated values come back equal from tasks, maps, queues and the cache`() async throws {
        let client = try await SharedCluster.client
        var random = Seeded(state: 43)
        let samples = (0..<100).map { _ in Sample(&random) }
        #expect(try await task("v", samples, as: [Sample].self).value == samples)
        var mapped: [Sample] = []
        for try await one in client.map(.python("copy:copy"), over: samples, as: Sample.self, chunkSize: 10) {
            mapped.append(one)
        }
        #expect(mapped == samples)
        let (sent, there, back) = ([UUID(): Array(samples.prefix(20))], "\(UUID())", "\(UUID())")
        _ = try await client.queue(there, of: [UUID: [Sample]].self).put(sent).value
        _ = try await client.submit(function("forward"), there, back, as: NoValue.self).value
        let message = try await client.queue(back, of: [UUID: [Sample]].self).get(timeout: .seconds(30))
        #expect(message.value == sent)
        _ = try await message.ack().value
        _ = try await task(
            "client().cache('\(there)').put('k', tuple(v))", sent.values.first, as: NoValue.self
        ).value
        #expect(try await client.cache(there, of: [Sample].self).get("k") == sent.values.first)
    }
}
