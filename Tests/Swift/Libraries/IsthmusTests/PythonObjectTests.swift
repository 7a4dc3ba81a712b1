import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// The exception with which `body` fails.
func pythonException(_ body: () async throws -> Void) async throws -> PythonException {
    try #require(await #expect(throws: IsthmusError.self) { try await body() }?.pythonException)
}

/// The description of the error with which `body` fails.
func failureText(_ body: () async throws -> Void) async -> String {
    await #expect(throws: IsthmusError.self) { try await body() }?.description ?? ""
}

extension PythonInterpreter {
    static var shared: PythonInterpreter { get async throws { try await SharedCluster.client.python } }

    /// Runs source text with globals of its own, and returns an object that has them as attributes.
    func makeModule(_ source: String) async throws -> PythonObject {
        let module = try await self.import("types").ModuleType("sample")
        try await self.exec(source, module.__dict__)
        return module
    }
}

struct OutOfStock: LocalizedError, Equatable {
    var errorDescription: String? { "no apples are left" }
}

/// Python's expressions and statements, through handles.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PythonObjectTests {
    @Test(.needs(.packages("scikit-learn"))) func `A model is trained and used`() async throws {
        let client = try await SharedCluster.client
        let (x, y, z) = ([[0.0], [1], [9], [10]], ["low", "low", "high", "high"], [[0.5], [9.5]])
        let python = client.python
        let model = try await python.import("sklearn.svm").SVC(C: 2)
        try await model.fit(x, y)
        let labels: [String] = try await model.predict(z).value()
        #expect(labels == ["low", "high"])
    }

    @Test func `Arguments arrive as they are written`() async throws {
        let client = try await SharedCluster.client
        let show = try await client.python.eval("lambda *args, **named: repr((args, named))")
        let set = try await client.python.set([7])
        let task = try await client.submit(.python("operator:add"), 1, 2, as: Int.self)
        struct Box: Encodable { let inside: [PythonObject] }
        let text: String = try await show(
            1, 2.5, nil, [1, "a", nil, set], (task, (true, set)), [], 1...3, ["object", 5],
            z: Box(inside: [set]), path: ["k": (1, 2)], a: ["y": 1, "x": 2] as KeyValuePairs
        ).value()
        #expect(
            text == "((1, 2.5, None, [1, 'a', None, {7}], (3, (True, {7})), [], range(1, 4), ['object', 5]), "
                + "{'z': {'inside': [{7}]}, 'path': {'k': (1, 2)}, 'a': {'y': 1, 'x': 2}})")
        let refusal = await failureText { try await show(1, [2, OutOfStock()]) }
        #expect(refusal.hasPrefix("argument 2, [1] cannot be sent: OutOfStock is not Encodable"))
        #expect(await failureText { try await show(a: 1, a: 2) }.contains("twice"))
        #expect(await failureText { _ = try await show.value(as: Int.self) }.contains("function"))
        let misfit = await failureText { _ = try await show().value(as: Int.self) }
        #expect(misfit.hasPrefix("the Python value does not fit the type Int: "))
        #expect(!misfit.contains("isthmus_bridge"))
    }

    @Test func `Values are built from hints, and handles are left alone`() async throws {
        let python = try await PythonInterpreter.shared
        try await python.exec(
            """
            import dataclasses
            @dataclasses.dataclass
            class Line:
                count: int
            def note(line: Line, into: list[float]): into.append(line.count)
            """)
        struct Line: Encodable { let count: Int }
        let list = try await python.makeObject([1])
        try await python.note(Line(count: 2), into: list)
        try await python.note(python.Line(3), list)
        #expect(try await list.repr() == "[1, 2, 3]")
    }

    @Test func `Attributes are read, set and deleted, whatever their names`() async throws {
        let python = try await PythonInterpreter.shared
        let thing = try await python.import("types").SimpleNamespace(value: 1, description: "a", first: [1])
        let before = try await thing[attribute: "value"].resolved()
        try await thing.setAttribute("value", to: 2)
        #expect(try await [before.value(), thing[attribute: "value"].value()] == [1, 2])
        #expect(try await thing.description.encode("ascii").repr() == "b'a'")
        #expect(try await thing.first.isIdentical(to: thing.first.resolved()))
        #expect(try await !thing.first.isIdentical(to: thing.first.copy()))
        try await thing.deleteAttribute("first")
        #expect(try await pythonException { try await thing.first.pop() }.type == "AttributeError")
        #expect(try await pythonException { try await python.unheardOf() }.type == "NameError")
    }

    @Test(.needs(.packages("numpy"))) func `Subscripts, tuples and operators`() async throws {
        let numpy = try await PythonInterpreter.shared.import("numpy")
        let grid = try await numpy.arange(6).reshape((2, 3))
        try await grid.setItem(0, 1..., to: 9)
        #expect(try await grid[PythonSlice.all, -1].tolist().value() == [9, 5])
        #expect(try await grid[1][...(-1)][PythonSlice(by: -1)].tolist().value() == [5, 4, 3])
        #expect(try await grid[nil, 0..<1].shape.value() == [1, 1, 3])
        #expect(try await grid[grid.applying(.greater, 4)].elementCount() == 3)
        #expect(try await grid.value(as: NDArray.self).shape == [2, 3])
        let largest = try await grid.max()
        let (rows, columns) = try await grid.shape.tuple2
        let result = try await (1 - rows * columns) / 2 + -largest
        #expect(try await result.value(as: Double.self) == -11.5)
        #expect(try await pythonException { _ = try await grid.shape.tuple3 }.type == "ValueError")
        let list = try await grid[1].tolist()
        try await list.deleteItem(0)
        #expect(
            try await [list.isEqual(to: [4, 5]), list.hasElement(4), list.clear().isNone()] == [
                true, true, true,
            ])
        #expect(try await !list.isTruthy())
    }

    @Test(arguments: ["def", "async def"])
    func `A generator is not read ahead, and is closed when it is dropped`(keyword: String) async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            """
            log = []
            \(keyword) items():
                try:
                    for item in (None, 1, 2):
                        log.append(item)
                        yield item
                finally:
                    log.append(-1)
            """)
        for try await item in try await module.items() where try await item.isTruthy() { break }
        #expect(try await module.log.repr() == "[None, 1, -1]")
        var all: [Int?] = []
        for try await item in try await module.items().map({ try await $0.value(as: Int?.self) }) {
            all.append(item)
        }
        #expect(all == [nil, 1, 2])
    }

    @Test(.needs(.packages("numpy"))) func `Large arrays stay valid after their call`() async throws {
        let python = try await PythonInterpreter.shared
        let ones = try await python.import("numpy").ones(500_000)
        let kept = try await python.makeObject(ones.value(as: NDArray.self))
        let doubled = try await (kept + ones).value(as: NDArray.self)
        #expect(try await (kept + doubled).sum().value(as: Double.self) == 1_500_000)
    }

    @Test func `Coroutines share one loop`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            "import asyncio\nasync def begin(): return asyncio.create_task(asyncio.sleep(0.01, 7))")
        #expect(try await module.begin().awaited().value() == 7)
    }

    @Test(arguments: ["contextmanager\ndef", "asynccontextmanager\nasync def"])
    func `A context is left however its body ends`(kind: String) async throws {
        let python = try await PythonInterpreter.shared
        let module = try await python.makeModule(
            """
            import contextlib
            log = []
            @contextlib.\(kind) context():
                try:
                    yield 5
                    log.append("left")
                except KeyError:
                    log.append("suppressed")
                except BaseException as error:
                    log.append(str(error))
                    raise
            """)
        #expect(try await module.context().with { try await $0.value() } == 5)
        await #expect(throws: OutOfStock()) { try await module.context().with { _ in throw OutOfStock() } }
        try await module.context().with { _ in try await python.dict().pop(1) }
        let cancelled = Task {
            try await module.context().with { _ in
                unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
                try await python.dict()
            }
        }
        await #expect(throws: CancellationError.self) { try await cancelled.value }
        let log: [String] = try await module.log.value()
        #expect(log == ["left", "no apples are left", "suppressed", "the task was cancelled"])
    }

    @Test func `An exception has its bases and fields wherever it arrives`() async throws {
        let client = try await SharedCluster.client
        let source = """
            def fail(x):
                error = FileNotFoundError(2, "gone", "a.txt")
                error.tried, error.dump, error.how = [x], bytes(10**5), print
                raise error
            def items(x): yield fail(x)
            """
        let fail = TaskFunction.python(source: source, name: "fail")
        let failed = try await client.submit(fail, 1, as: Int.self)
        let ways: [() async throws -> Void] = [
            { try await client.python.makeModule(source).fail(1) },
            { _ = try await failed.value },
            { for try await _ in client.map(fail, over: [1, 2], as: Int.self, chunkSize: 2) {} },
            {
                for try await _ in try await client.stream(
                    .python(source: source, name: "items"), 1, as: Int.self)
                {}
            },
            {
                do { try await client.python.abs(failed) } catch IsthmusError.dependencyFailed(_, let cause) {
                    throw cause
                }
            },
        ]
        for way in ways {
            let exception = try await pythonException(way)
            #expect(exception.bases == ["OSError", "Exception", "BaseException"])
            #expect(exception.isInstance(of: "OSError") && !exception.isInstance(of: "KeyError"))
            #expect(exception.attributes["errno"] == .int(2))
            #expect(try exception.attribute("filename") == "a.txt")
            #expect(try exception.attribute("tried") == [1])
            #expect(exception.omittedAttributes == ["dump", "how"])
        }
    }
}
