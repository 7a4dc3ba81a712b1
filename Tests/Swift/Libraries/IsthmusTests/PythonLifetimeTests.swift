import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// How objects travel, and how they and their interpreters end.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PythonLifetimeTests {
    private func waitForEnd(of process: Int) async throws {
        try await eventually("the process ends") {
            !FileManager.default.fileExists(atPath: "/proc/\(process)")
        }
    }

    @Test func `An object is freed with its last handle, without a further call`() async throws {
        let python = try await PythonInterpreter.shared
        let marker = Marker()
        var object: PythonObject? = try await python.set()
        try await python.import("weakref").finalize(object, python.open, marker.path, "w")
        var method = object?.add
        object = nil
        try await method?(1)
        #expect(!marker.isThere)
        method = nil
        try await eventually("it is freed") { marker.isThere }
    }

    @Test func `Cancelled and failed calls leave no object behind`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            """
            import time, weakref
            living = weakref.WeakSet()
            class Thing:
                def __init__(self): living.add(self)
                def fail(self): raise ValueError
                def stubborn(self, marker):
                    try:
                        open(marker, "w").close()
                        time.sleep(1000)
                    except BaseException: return Thing()
            """)
        let marker = Marker()
        let call = Task { _ = try await module.Thing().stubborn(marker.path) }
        try await eventually("it runs") { marker.isThere }
        call.cancel()
        await #expect(throws: CancellationError.self) { try await call.value }
        for _ in 0..<20 { _ = try await pythonException { try await module.Thing().fail() } }
        try await eventually("all are freed") { try await module.living.elementCount() == 0 }
    }

    @Test func `A context is left although the first request for that does not run`() async throws {
        let running = Marker()
        try await Build.makeEmbedded(slots: 1).run { client in
            let python = client.python
            try await python.exec(
                """
                import time
                def block(running):
                    open(running, "w").close()
                    time.sleep(1000)
                """)
            let lock = try await python.import("threading").Lock()
            let left = Task {
                try await lock.with { _ in
                    let blocked = Task { try await python.block(running.path) }
                    try await eventually("it blocks") { running.isThere }
                    return blocked
                }
            }
            try await eventually("the request waits") {
                guard running.isThere, let status = try await client.actors().first else { return false }
                return status.waitingCalls + status.runningCalls >= 2
            }
            client.cancelAll()
            _ = try await left.value.result
            #expect(try await !lock.locked().isTruthy())
        }
    }

    @Test func `A handle is an argument of tasks, as a copy`() async throws {
        let client = try await SharedCluster.client
        let list = try await client.python.makeObject([1.0, 2])
        let length = TaskFunction.python("builtins:len")
        let first = try await client.submit(length, list, as: Int.self)
        let copy = try await list.copyToCluster()
        try await list.append(4.0)
        #expect(try await [first.value, client.submit(length, copy).value] == [2, 2])
        #expect(try await client.submit(.swift("total"), list, as: Double.self).value == 7)
        #expect(try await client.submit(.python("operator:is_"), list, list).value == true)
        #expect(try await client.compute(TaskNode(length, list, as: Int.self)).value == 3)
        var lengths: [Int] = []
        for try await one in client.map(length, over: [list, list], as: Int.self) { lengths.append(one) }
        #expect(lengths == [3, 3])
        let actor = try await client.actor(.python("collections:deque"), list)
        #expect(try await actor.call("index", list[2]).value == 2)
        try await actor.kill()

        let lock = try await client.python.import("threading").Lock()
        let text = await failureText { _ = try await client.submit(length, lock, as: Int.self).value }
        #expect(text.contains("_thread.lock") && text.contains("pickle"))
        let closure = PythonFunction { 1 }
        #expect(
            await failureText { _ = try await client.submit(length, closure, as: Int.self) }.contains(
                "register"))
        #expect(throws: EncodingError.self) { try JSONEncoder().encode(list) }
        struct Parcel: Codable {
            var object: PythonObject?

            init(_ object: PythonObject) { self.object = object }
            init(from decoder: any Decoder) {}
        }
        let queue: MessageQueue<Parcel> = client.queue(UUID().uuidString)
        #expect(await failureText { try await queue.put(Parcel(list)) }.contains("Python object"))
    }

    @Test func `An interpreter has its options, and ends with its last handle`() async throws {
        let client = try await SharedCluster.client
        let process: Int
        let copy: RemoteTask<Int>
        do {
            let other = client.makeInterpreter(options: TaskOptions(timeout: .seconds(1)))
            process = try await other.import("os").getpid().value()
            let set = try await other.set([1])
            #expect(await failureText { try await other.import("time").sleep(100) }.contains("timeout"))
            #expect(
                await failureText { try await other.list(other.iter(PythonFunction { 0 }, 1)) }.contains(
                    "timeout"))
            #expect(try await client.python.repr([set]).value() == "[{1}]")
            copy = try await client.submit(.python("builtins:len"), set)
        }
        #expect(try await copy.value == 1)
        try await waitForEnd(of: process)
        let retrying = client.makeInterpreter(options: TaskOptions(retries: 1))
        #expect(await failureText { try await retrying.dict() }.contains("no retries"))
    }

    @Test func `The handles of a dead process say so, and the interpreter starts another`() async throws {
        let python = try await SharedCluster.client.makeInterpreter()
        let os = try await python.import("os")
        #expect(await failureText { try await os._exit(3) }.contains("executor"))
        let second = try await python.import("os")
        #expect(await failureText { try await os.getpid() }.contains("has ended, and its objects with it"))
        #expect(await failureText { try await python.id(os) }.contains("has ended"))

        // An end while it is idle is noticed by the next call.
        let process: Int = try await second.getpid().value()
        kill(pid_t(process), SIGKILL)
        try await waitForEnd(of: process)
        let third: Int = try await python.import("os").getpid().value()
        #expect(await failureText { try await second.getpid() }.contains("has ended"))

        let closing = PythonFunction { _ in await python.close() }
        #expect(await failureText { try await python.sorted([1], key: closing) }.contains("it was closed"))
        try await waitForEnd(of: third)
    }

    @Test func `Closing the client frees the closures, and handles say that it is closed`() async throws {
        let client = try await Client(connecting: SharedCluster.client.address)
        let list = try await client.python.list()
        weak var watched: PythonFunction?
        do {
            let captured = PythonFunction { list }
            let function = PythonFunction { captured }
            watched = captured
            try await list.append(function)
        }
        await client.shutdown()
        try await eventually("the closure is freed") { watched == nil }
        await #expect(throws: IsthmusError.closed) { try await list.pop() }
        await #expect(throws: IsthmusError.closed) { try await client.python.list() }
    }

    @Test func `A file that is left open is written at the end`() async throws {
        let (python, marker) = (try await SharedCluster.client.makeInterpreter(), Marker())
        let file = try await python.open(marker.path, "w")
        try await file.write("kept")
        await python.close()
        #expect(try String(contentsOfFile: marker.path, encoding: .utf8) == "kept")
        withExtendedLifetime(file) {}
    }

    @Test(arguments: [true, false])
    func `An interpreter ends as a script does`(isClosed: Bool) async throws {
        let marker = Marker()
        func written() throws -> String { try String(contentsOfFile: marker.path, encoding: .utf8) }
        try await Build.makeEmbedded(slots: 1).run { client in
            try await client.python.exec(
                """
                import atexit, threading, time
                f = open("\(marker.path)", "w")
                f.write("two")
                def late():
                    threading.main_thread().join()
                    # Longer than the grace of a call, and than a cluster takes to end.
                    time.sleep(1.2)
                    f.write(" thread")
                threading.Thread(target=late).start()
                atexit.register(lambda: f.write(" handler"))
                """)
            guard isClosed else { return }
            await client.python.close()
            #expect(try written() == "two thread handler")
        }
        #expect(try written() == "two thread handler")
    }

    @Test func `A cancelled coroutine stops`() async throws {
        let module = try await PythonInterpreter.shared.makeModule(
            "import asyncio\nasync def wait(path):\n open(path, 'w').close()\n await asyncio.Event().wait()")
        let marker = Marker()
        let call = Task { try await module.wait(marker.path) }
        try await eventually("it runs") { marker.isThere }
        call.cancel()
        await #expect(throws: CancellationError.self) { try await call.value }
        #expect(try await module.asyncio.sleep(0, 5).value() == 5)
    }

    @Test func `An interpreter does not keep its client alive`() async throws {
        let process: Int
        do {
            let client = try await Client(connecting: SharedCluster.client.address)
            process = try await client.python.import("os").getpid().value()
        }
        try await waitForEnd(of: process)
    }
}
