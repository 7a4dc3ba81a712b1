import Foundation
import Isthmus
import TestTraits
import Testing

/// A call through a protocol is not warned about, and warnings are errors here.
private protocol Interpolating {
    func texts(of object: PythonObject) -> [String]
}

private struct ReleasedProgram: Interpolating {
    @available(*, deprecated)
    func texts(of object: PythonObject) -> [String] { ["\(object)", String(describing: object)] }
}

private struct Sale: Codable, Equatable {
    enum Size: String, Codable { case small }

    var city: String?
    var paid: Bool?
    var size: Size?
}

/// Literals, texts and scalars mean what they do in Python.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PythonLiteralTests {
    @Test func `An interpolation gives Python's str`() async throws {
        let python = try await PythonInterpreter.shared
        for source in ["'a \"b\"'", "'x' * 5000", "9.1e15", "True", "None", "b'a'", "[1, 'a']", "2**70"] {
            let expected: String = try await python.eval("'<%s>' % (\(source),)").value()
            #expect(try await "<\(str: python.eval(source))>" == expected)
        }
    }

    @Test func `A plain interpolation adds no quotes`() async throws {
        let (python, program) = (try await PythonInterpreter.shared, ReleasedProgram() as any Interpolating)
        for (source, text) in [("'Oslo'", "Oslo"), ("True", "True"), ("7", "7"), ("None", "None")] {
            #expect(program.texts(of: try await python.eval(source)) == [text, text])
        }
    }

    @Test func `Py keeps numbers and orders at any depth, beside variables`() async throws {
        let (client, python) = try await (SharedCluster.client, PythonInterpreter.shared)
        let (handle, numbers) = (try await python.eval("(1,)"), [1.0])
        let literal = Py([
            "z": ["top_k": 40, "temperature": 0.7], "max_features": [1, 0.5, nil, true, "a"],
            2: .value(handle), "a": [.value(numbers), [:], []],
        ])
        let expected = """
            {'z': {'top_k': 40, 'temperature': 0.7}, 'max_features': [1, 0.5, None, True, 'a'], \
            2: (1,), 'a': [[1.0], {}, []]}
            """
        #expect(try await python.repr(literal).value(as: String.self) == expected)
        #expect(try await client.submit(.python("builtins:repr"), literal, as: String.self).value == expected)
        #expect(try await python.dict(a: handle, b: Py([1, 0.5])).repr() == "{'a': (1,), 'b': [1, 0.5]}")
        let typedBySwift = try await python.dict(a: handle, b: ["b": 1, "a": 2.5]).repr()
        #expect(typedBySwift == "{'a': (1,), 'b': {'a': 2.5, 'b': 1.0}}")
        #expect(try await python.dict(PythonKeywords(Py(["b": 1, "a": 0.5]))).repr() == "{'b': 1, 'a': 0.5}")
    }

    @Test func `Settings whose integers have become floats are recognised`() {
        let suspects: [Any?] = [
            ["top_k": 40, "temperature": 0.7], ["depth": [1, 2], "share": [0.5]],
            ["model": "a", "sampling": ["top_k": 40, "temperature": 0.7]] as [String: Any],
            ["max_features": [1, 0.5]] as PythonLiteral,
            ["grid": [1, 0.5]] as KeyValuePairs<String, (any Sendable)?>,
        ]
        let data: [Double] = (0..<100).map { Double($0) / 2 }
        let others: [Any?] = [
            ["top_k": 40, "temperature": 0.7] as PythonLiteral, Py(["max_features": [1, 0.5]]),
            ["a": 0.5, "b": 0.7], [1, 0.5], ["data": data],
        ]
        for argument in suspects { #expect(WidenedNumbers.areLikely(in: argument)) }
        for argument in others { #expect(!WidenedNumbers.areLikely(in: argument)) }
    }

    @Test(.needs(.packages("pandas")))
    func `A gap in a column is nil, however it is taken out`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            """
            import pandas as pd
            nan = float("nan")
            frame = pd.DataFrame({"city": ["Oslo", nan], "paid": [True, nan], "size": ["small", nan]})
            """)
        let (frame, sales) = (module.frame, [Sale(city: "Oslo", paid: true, size: .small), Sale()])
        #expect(try await frame["city"][1].value(as: String?.self) == nil)
        #expect(try await frame["city"].tolist().value(as: [String?].self) == ["Oslo", nil])
        #expect(try await frame["city"].to_numpy().value(as: [String?].self) == ["Oslo", nil])
        #expect(try await frame["paid"].to_dict().value(as: [Int: Bool?].self) == [0: true, 1: nil])
        #expect(try await frame.to_dict("records").value(as: [Sale].self) == sales)
        #expect(try await module.nan.value(as: Double?.self)?.isNaN == true)
        await #expect(throws: IsthmusError.self) { try await module.nan.value(as: String.self) }
        await #expect(throws: IsthmusError.self) { try await frame["city"][0].value(as: Int?.self) }
    }

    @Test func `An integer of more than 64 bits crosses where it fits`() async throws {
        let (client, python) = try await (SharedCluster.client, PythonInterpreter.shared)
        let id = try await python.import("uuid").UUID(int: UInt128.max).int
        #expect(try await id.value(as: UInt128.self) == .max)
        #expect(try await id.value(as: Decimal.self).description == "\(UInt128.max)")
        let error = await #expect(throws: IsthmusError.self) { try await id.value(as: Int128.self) }
        #expect("\(try #require(error))".contains("the integer \(UInt128.max) does not fit into Int128"))
        await #expect(throws: IsthmusError.self) { try await id.value(as: Double.self) }
        #expect(try await python.eval("2**100").value(as: Double.self) == 0x1p100)
        #expect(try await python.eval("-10**50").value(as: Decimal.self) == Decimal(string: "-1e50"))
        let wide: [Int128: [Int128]] = [.min: [1, .max]]
        #expect(try await client.submit(.python("builtins:dict"), wide, as: type(of: wide)).value == wide)
        let negated = try await client.submit(.python("operator:neg"), Int128.max, as: Int128.self)
        #expect(try await client.submit(.python("operator:neg"), negated, as: Int128.self).value == .max)
    }

    @Test func `A literal for an optional or a union in bindings keeps its order`() async throws {
        let module = Ordering(try await BindingTests.started.value)
        #expect(try await module.optional(weights: ["b": 1, "a": 2]) == "{'b': 1, 'a': 2}")
        #expect(try await module.nullable(weights: ["b": 1, "a": 2]) == "{'b': 1, 'a': 2}")
        #expect(try await module.union(columns: ["b": "x", "a": "y"]) == "{'b': 'x', 'a': 'y'}")
        #expect(try await module.anything(extra: ["b": 1, "a": 0.5]) == "{'b': 1, 'a': 0.5}")
        let (key, expected) = ("k", "({'b': 1, 'a': 2}, 'k')")
        #expect(try await module.besideUnion(payload: ["b": 1, "a": 2], key: key) == expected)
        #expect(try await module.besideUnion(payload: ["b": 1, "a": 2], key: "k") == expected)
        #expect(try await module.besideUnion(payload: ["b": 1, "a": 2], key: .string(key)) == expected)
        let all = try await module.several(
            headers: ["b": "", "a": ""], extra: ["d": 1, "c": nil], by: ["f": 1.5, "e": 2.5])
        #expect(all == "({'b': '', 'a': ''}, {'d': 1, 'c': None}, {'f': 1.5, 'e': 2.5})")
        #expect(try await module.several(headers: ["b": "", "a": ""]) == "({'b': '', 'a': ''}, None, 7)")
        #expect(try await module.several(headers: ["b": ""], by: nil) == "({'b': ''}, None, None)")
    }

    @Test func `The other arguments for such a parameter mean what they did`() async throws {
        let client = try await BindingTests.started.value
        let (module, weights) = (Ordering(client), ["b": 1, "a": 2])
        #expect(try await module.optional(weights: weights) == "{'a': 2, 'b': 1}")
        #expect(try await module.optional(weights: [:]) == "{}")
        #expect(try await [module.optional(), module.nullable(weights: nil)] == ["None", "None"])
        #expect(try await [module.anything(), module.anything(extra: nil)] == ["None", "None"])
        #expect(try await module.anything(extra: ["a": .int(1)]) == "{'a': 1}")
        #expect(try await module.anything(extra: weights) == "{'a': 2, 'b': 1}")
        #expect(try await module.anything(extra: [:]) == "{}")
        #expect(try await [module.union(columns: "a"), module.union(columns: ["a"])] == ["'a'", "['a']"])
        #expect(try await module.union(columns: []) == "[]")
        #expect(try await module.union(columns: .string("a")) == "'a'")
        #expect(
            try await [module.several(), module.several(by: 3)] == ["(None, None, 7)", "(None, None, 3)"])
        let tasks = Ordering(client, options: TaskOptions())
        #expect(
            try await [tasks.isTask(), tasks.isTask(tags: ["a": ""]), module.isTask()] == [true, true, false])
        #expect(try await tasks.isTask(extra: nil))
    }
}
