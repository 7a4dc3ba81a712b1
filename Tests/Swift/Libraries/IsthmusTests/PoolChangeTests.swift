import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Pools whose actors hang, die, and are replaced.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct PoolChangeTests {
    private let model: PoolModel

    init() throws { model = try PoolModel() }

    @Test(arguments: [false, true])
    func `A caller that leaves compiled code is answered, and its actor lives`(timesOut: Bool) async throws {
        let pool = try await model.pool()
        let options = TaskOptions(timeout: timesOut ? .milliseconds(500) : nil)
        let call = try await pool.call("compiled", as: NoValue.self, options: options)
        try await model.awaitCompiledCode()
        if !timesOut { call.cancel() }
        #expect(try await call.outcome.status == (timesOut ? .timedOut : .cancelled))
        var free: Set<Int> = []
        let began = ContinuousClock.now
        // For longer than the grace of an ordinary task.
        while ContinuousClock.now - began < .seconds(1.2) { free.insert(try await pool.call("pid").value) }
        #expect(free.count == 1 && pool.status.ready == 1)
        try await model.endCompiledCode()
        try await pool.ready()
        var all: Set<Int> = []
        for actor in pool.actors { all.insert(try await actor.call("pid").value) }
        #expect(all == Set(model.numbers("starts")))
        try await pool.close()
    }

    @Test func `An interpreter keeps its objects through a timeout in compiled code`() async throws {
        let python = try await SharedCluster.client.makeInterpreter(options: .init(timeout: .seconds(1)))
        let os = try await python.import("os")
        let process = try await os.getpid().value(as: Int.self)
        // `system` goes on waiting after a signal.
        let command = "while [ ! -e \(model.folder)/open ]; do sleep 0.01; done"
        let error = await #expect(throws: IsthmusError.self) { try await os.system(command) }
        model.create("open")
        #expect(error?.code == .timedOut, "\(error?.description ?? "")")
        #expect(try await os.getpid().value() == process)
        await python.close()
    }

    @Test func `A grace that the user has set ends the actor`() async throws {
        let actor = try await SharedCluster.client.actor(PoolModel.constructor, model.folder)
        let call = try await actor.call(
            "compiled", as: NoValue.self, options: .init(grace: .milliseconds(100)))
        try await model.awaitCompiledCode()
        call.cancel()
        #expect(try await call.outcome.detail.contains("was killed"))
        try await eventually("the actor has ended") { try await actor.status() == nil }
    }

    @Test func `A client that leaves in compiled code does not end a shared actor`() async throws {
        let client = try await SharedCluster.client
        let actor = try await client.actor(PoolModel.constructor, model.folder)
        let visitor = try await Client(connecting: client.address)
        try await actor.using(visitor).call("compiled", as: NoValue.self)
        try await model.awaitCompiledCode()
        await visitor.close()
        let next = try await actor.call("pid", as: Int.self, options: TaskOptions(deadline: .seconds(1.5)))
        #expect(try await next.outcome.error?.code == .deadlineExceeded)
        try await model.endCompiledCode()
        #expect(try await [actor.call("pid").value] == model.numbers("starts"))
        try await actor.close()
    }

    @Test func `Calls pass an actor by that reloads, and so does the one that it had`() async throws {
        let pool = try await model.pool(ActorOptions(restarts: .max, repeatsCalls: true))
        let interrupted = try await model.hold(pool)
        model.create("loading")
        kill(Int32(model.numbers("holding")[0]), SIGKILL)
        model.create("open")
        #expect(try await interrupted.value == "v1")
        try model.remove("loading")
        try await pool.ready()

        model.create("loading")
        kill(try await pool.call("pid").value, SIGKILL)
        try await eventually("it reloads") { model.numbers("starts").count == 4 }
        for _ in 0..<4 { #expect(try await pool.call("which").value == "v1") }
        #expect(pool.status.ready == 1)
        try await pool.kill()
    }

    @Test func `A constructor that fails at a restart is tried again`() async throws {
        let pool = try await model.pool(ActorOptions(restarts: .max, repeatsCalls: true))
        model.create("broken")
        for process in model.numbers("starts") { kill(Int32(process), SIGKILL) }
        try await eventually("both have failed twice") { model.numbers("starts").count >= 8 }
        let call = try await pool.call("which", as: String.self)
        try model.remove("broken")
        #expect(try await call.value == "v1")
        try await pool.ready()
        try await pool.close()
    }

    @Test func `A constructor that fails at first is the error of ready and of all calls`() async throws {
        let pool = try await SharedCluster.client.actorPool(
            PoolModel.constructor, model.folder, "bad", size: 2, options: ActorOptions(restarts: .max),
            serving: ServingOptions())
        let call = try await pool.call("which", as: String.self)
        let error = await #expect(throws: IsthmusError.self) { try await pool.ready() }
        #expect(error?.pythonException?.type == "OSError")
        #expect("\(try #require(await call.outcome.error))".contains("no weights"))
    }

    @Test func `A new version takes over, and one that cannot load does not`() async throws {
        let pool = try await model.pool(size: 1, ActorOptions(name: UUID().uuidString))
        let old = pool.actors[0]
        await #expect(throws: IsthmusError.self) {
            try await pool.replace(with: PoolModel.constructor, model.folder, "bad")
        }
        #expect(try await pool.call("which").value == "v1" && pool.actors == [old])
        let running = try await model.hold(pool)
        let change = Task { try await pool.replace(with: PoolModel.constructor, model.folder, "v2") }
        #expect(try await pool.call("which").value == "v2")
        model.create("open")
        try await change.value
        #expect(try await running.value == "v1")
        #expect(try await old.status() == nil)

        var tokens = try await pool.stream("tokens", "later", as: Int.self).makeAsyncIterator()
        let (first, streaming) = (try await tokens.next(), pool.actors[0])
        try await pool.replace(with: PoolModel.constructor, model.folder, "v2")
        model.create("later")
        #expect(try await tokens.next() == first)
        try await eventually("it ends after its stream") { try await streaming.status() == nil }

        try await pool.resize(to: 3)
        try await pool.actors[0].kill()
        for _ in 0..<6 { #expect(try await pool.call("which").value == "v2") }
        try await pool.resize(to: 1)
        #expect(try await pool.call("which").value == "v2" && pool.actors.count == 1)
        try await pool.close()
    }

    @Test func `A version that crashes in its constructor is given up`() async throws {
        let pool = try await model.pool(size: 1, ActorOptions(restarts: .max))
        let error = await #expect(throws: IsthmusError.self) {
            try await pool.replace(with: PoolModel.constructor, model.folder, "crashing")
        }
        #expect(error?.code == .executorCrashed)
        #expect(try await pool.call("which").value == "v1")
        try await pool.close()
        #expect(pool.status.size == 0)
    }

    @Test func `A pool that shrinks keeps its free actor`() async throws {
        let pool = try await model.pool()
        var tokens = try await pool.stream("tokens", "open", as: Int.self).makeAsyncIterator()
        let busy = try await tokens.next()
        try await pool.resize(to: 1)
        #expect(try await pool.call("pid").value != busy)
        try await pool.close()
    }

    @Test func `Edited code replaces the old, unless the old holds all resources`() async throws {
        let path = model.folder + "/shop.py"
        func write(_ body: String) throws {
            try "class Model:\n    def which(self): \(body)\n".write(
                toFile: path, atomically: true, encoding: .utf8)
        }
        try write("return 1")
        let client = try await Client.makeEmbedded(
            slots: 2, python: Build.python, binary: Build.binary, pythonModules: [path])
        let options = ActorOptions(restarts: 1, resources: .init(cpu: 1))
        let pool = try await client.actorPool(.python("shop:Model"), size: 1, options: options)
        try await pool.ready()
        try write("return 2")
        try await pool.replace(with: .python("shop:Model"))
        try write("return (")
        await #expect(throws: IsthmusError.self) { try await pool.replace(with: .python("shop:Model")) }
        try await pool.resize(to: 2)
        for actor in pool.actors { #expect(try await actor.call("which").value == 2) }
        try write("return 3")
        let error = await #expect(throws: IsthmusError.self) {
            try await pool.replace(with: .python("shop:Model"))
        }
        #expect(error?.description.contains("can make room") == true)
        #expect(try await pool.call("which").value == 2)
        await client.close()
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `Under random changes, each call runs at most once and gets its own value`(seed: UInt64) async throws
    {
        let pool = try await model.pool(serving: seed == 1 ? nil : ServingOptions(batching: ["double": 5]))
        let changes = Task { [folder = model.folder] in
            for size in [3, 1, 2] {
                try await pool.resize(to: size)
                try await pool.replace(with: PoolModel.constructor, folder)
            }
        }
        let callers = (0..<8).map { caller in
            Task {
                var (random, answered, number) = (seed &* 977 &+ UInt64(caller), [Int](), caller)
                while !Task.isCancelled {
                    random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                    number += 8
                    let doubles = seed == 2 && random >> 63 == 1
                    // The request outlives the loop's cancellation.
                    let request = Task { [number, cancels = (random >> 50) % 8 == 0] in
                        let call = try await pool.call(doubles ? "double" : "echo", number, as: Int.self)
                        if cancels { call.cancel(running: false) }
                        return try await call.outcome.status == .cancelled && cancels
                            ? nil : try await call.value
                    }
                    guard let value = try await request.value else { continue }
                    #expect(value == (doubles ? 2 * number : number))
                    if !doubles { answered.append(number) }
                }
                return answered
            }
        }
        try await changes.value
        var answered: [Int] = []
        for caller in callers { caller.cancel() }
        for caller in callers { answered += try await caller.value }
        #expect(!answered.isEmpty && answered.sorted() == model.numbers("ran").sorted())
        try await pool.close()
    }
}
