import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Swift closures that Python calls.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PythonClosureTests {
    private static let source = """
        import threading
        lock = threading.Lock()
        kept = []
        def locked(f, *args, **named):
            with lock: return f(*args, **named)
        def caught(f):
            try: f()
            except Exception as error: return f"{type(error).__name__}: {error}"
        def call_kept(x): return kept[0](x)
        async def soon(f, x): return f(x)
        """

    private let python: PythonInterpreter
    private let module: PythonObject

    init() async throws {
        python = try await .shared
        module = try await python.makeModule(Self.source)
    }

    @Test(.needs(.packages("scipy"))) func `SciPy minimises a closure`() async throws {
        let cost = PythonFunction { (x: [Double]) in pow(x[0] - 3, 2) }
        let best = try await python.import("scipy.optimize").minimize(cost, [0.0])
        #expect(abs(try await best.x[0].value(as: Double.self) - 3) < 1e-4)
    }

    @Test func `A closure uses handles and further closures`() async throws {
        let inner = PythonFunction { (x: Int) in -x }
        let outer = PythonFunction { list in (try await python.sorted(list, key: inner), list) }
        #expect(try await module.locked(outer, [1, 2]).repr() == "([2, 1], [1, 2])")
        let child = PythonFunction { x, y in try await Task { try await x + y }.value }
        #expect(try await module.locked(child, 1, 2).value() == 3)
        let viaTask = PythonFunction { list in
            try await SharedCluster.client.submit(.swift("total"), list, as: Double.self)
        }
        #expect(try await module.locked(viaTask, [1.0, 2]).value(as: Double.self) == 3)
        #expect(try await module.soon(PythonFunction { try await module.soon(inner, $0) }, 4).value() == -4)
        let any = PythonFunction.variadic { ($0, $1) }
        #expect(try await module.locked(any, 1, b: nil).repr() == "([1], {'b': None})")
    }

    @Test func `An error keeps its text in Python, and comes back as itself`() async throws {
        let throwing = PythonFunction { () -> Int in throw OutOfStock() }
        #expect(try await module.caught(throwing).value() == "SwiftError: no apples are left")
        await #expect(throws: OutOfStock()) { try await module.locked(throwing) }
        #expect(
            try await module.caught(PythonFunction { try await python.dict()[1] }).value() == "KeyError: 1")
        let raising = PythonFunction { () -> Int in throw PythonFunction.Raise(python.StopIteration) }
        #expect(try await module.caught(raising).value() == "StopIteration: ")
        #expect(try await pythonException { try await module.locked(throwing, 1) }.type == "TypeError")
        #expect(
            await failureText { try await module.locked(PythonFunction { OutOfStock() }) }.contains("result"))
    }

    @Test func `Endless recursion through a closure is an exception`() async throws {
        try await module.kept.append(PythonFunction { try await module.call_kept($0) })
        #expect(try await pythonException { try await module.call_kept(1) }.type == "RecursionError")
        try await module.kept.clear()
    }

    @Test func `A registered function keeps the text of its error`() async throws {
        let client = try await SharedCluster.client
        let task = try await client.submit(.swift("throwsLocalized"), 1, as: Int.self)
        #expect(try await task.outcome.error?.swiftFailure?.message == "the shelf is empty")
        let mapped = client.map(.swift("throwsLocalized"), over: [1, 2], as: Int.self, chunkSize: 2)
        #expect(await failureText { for try await _ in mapped {} }.contains("the shelf is empty"))
    }

    @Test func `A closure lives as long as either language keeps it`() async throws {
        final class Captured: Sendable { let step = 1 }
        weak var watched: Captured?
        do {
            let captured = Captured()
            let function = PythonFunction { (x: Int) in x + captured.step }
            watched = captured
            #expect(try await python.import("weakref").ref(function)()(2).value() == 3)
            try await module.kept.append(function)
            #expect(try await module.kept.hasElement(function))
        }
        #expect(try await module.call_kept(1).value() == 2)
        try await module.kept.clear()
        try await eventually("the closure is freed") { watched == nil }
    }

    @Test func `Concurrent calls get their own answers`() async throws {
        let double = PythonFunction { try await $0 * 2 }
        try await module.kept.append(double)
        try await withThrowingDiscardingTaskGroup { group in
            for number in 0..<40 {
                group.addTask {
                    let result =
                        try await number < 10
                        ? module.locked(double, number) : module.locked(module.call_kept, number)
                    #expect(try await result.value() == 2 * number)
                }
            }
        }
        try await module.kept.clear()
    }

    @Test func `Threads call closures, also while no call runs`() async throws {
        let doubled: [Int] = try await python.import("concurrent.futures").ThreadPoolExecutor(4).with {
            pool in
            try await python.list(pool.map(PythonFunction { try await $0 * 2 }, 0..<20)).value()
        }
        #expect(doubled == (0..<20).map { 2 * $0 })
        let calls = AsyncStream<Int>.makeStream()
        let note = PythonFunction { (x: Int) in _ = calls.continuation.yield(x) }
        try await module.threading.Timer(0.1, note, [7]).start()
        #expect(await calls.stream.first { _ in true } == 7)
    }

    @Test func `A call that is cancelled at any moment leaves Python's stack`() async throws {
        for round in 0..<30 {
            let calls = AsyncStream<Void>.makeStream()
            let endless = try await python.iter(PythonFunction { _ = calls.continuation.yield() }, 1)
            let call = Task { try await module.locked(python.list, endless) }
            for await _ in calls.stream.prefix(round % 5) {}
            call.cancel()
            await #expect(throws: CancellationError.self) { try await call.value }
            try await eventually("the lock is free") { try await !module.lock.locked().isTruthy() }
        }
    }
}
