import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Actors of both languages, and tasks that share an executor.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct ActorTests {
    private static let pythonCounter = TaskFunction.python(
        source: """
            class Counter:
                def __init__(self, start): self.total = start
                def add(self, amount):
                    self.total += amount
                    return self.total
            """, name: "Counter")

    private func error(of task: RemoteTask<NoValue>) async throws -> IsthmusError {
        try #require(await task.outcome.error)
    }

    @Test(arguments: [TaskFunction.swift("Counter"), pythonCounter])
    func `An actor keeps its state, and its handle travels`(constructor: TaskFunction) async throws {
        let client = try await SharedCluster.client
        let name = UUID().uuidString
        let ten = try await client.submit(.swift("add"), 4, 6, as: Int.self)
        let counter = try await client.actor(constructor, ten, options: ActorOptions(name: name))
        let first = try await counter.call("add", ten, as: Int.self)
        #expect(try await counter.call("add", 1).value == 21)
        #expect(try await first.value == 20)
        #expect(try await client.submit(.swift("addTo"), counter, 2).value == 23)
        let source = "def f(counter): return [counter.add(1).result(), counter][1]"
        let back = try await client.submit(.python(source: source, name: "f"), counter, as: RemoteActor.self)
        #expect(try await back.value.using(client).call("add", 0).value == 24)
        let unknown = "\(try await error(of: counter.call("subtract")))"
        #expect(unknown.contains("subtract") && unknown.contains("add"), "\(unknown)")

        #expect(try await client.findActor(name) == counter)
        #expect(try await client.actors().contains { $0.name == name && $0.isRunning })
        let twin = await #expect(throws: IsthmusError.self) {
            try await client.actor(constructor, 0, options: ActorOptions(name: name))
        }
        #expect(twin?.description.contains("exists already") == true)
        let last = try await counter.call("add", 1, as: Int.self)
        try await counter.close()
        #expect(try await last.value == 25)
        try await eventually("the actor has ended") { try await counter.status() == nil }
        let late = try await error(of: counter.call("add", 1))
        guard case .dependencyFailed = late else { throw late }
    }

    @Test func `A constructor that throws is the error of every call`() async throws {
        let counter = try await SharedCluster.client.actor(.swift("Counter"), -1)
        let failure = try await error(of: counter.call("get"))
        #expect("\(failure)".contains("starts at 0"), "\(failure)")
    }

    @Test func `Closing an actor stops its unread stream`() async throws {
        let dispenser = try await SharedCluster.client.actor(.swift("Dispenser"))
        let items = try await dispenser.stream("take", Int.max, as: Int.self)
        try await dispenser.close()
        await #expect(throws: (any Error).self) { for try await _ in items {} }
    }

    @Test func `Concurrent calls overlap, and begin in order`() async throws {
        let client = try await SharedCluster.client
        let counter = try await client.actor(.swift("Counter"), 0, options: ActorOptions(concurrency: 8))
        var calls: [RemoteTask<NoValue>] = []
        for number in 0..<500 { calls.append(try await counter.call("note", number)) }
        for _ in 0..<8 { calls.append(try await counter.call("meet", 8)) }
        for call in calls { _ = try await call.value }
        #expect(try await counter.call("notes").value == Array(0..<500))
        #expect(try await counter.kill())
    }

    @Test func `A pool spreads a map over its actors`() async throws {
        let pool = try await SharedCluster.client.actorPool(.swift("Counter"), 0, size: 2)
        var count = 0
        for try await _ in pool.map("add", over: 1...100, as: Int.self) { count += 1 }
        var totals: [Int] = []
        for actor in pool.actors { totals.append(try await actor.call("get").value) }
        #expect(count == 100 && totals[0] + totals[1] == 5_050 && !totals.contains(0))
        #expect(try await totals.contains(pool.call("get").value))
        try await pool.close()
    }

    @Test func `Calls of the least busy member count for its pool`() async throws {
        let pool = try await SharedCluster.client.actorPool(.swift("Counter"), 0, size: 2)
        try await pool.ready()
        let busy = pool.leastBusy
        // Nobody comes to this meeting, so the call ends only when it is cancelled.
        let typed = Task { try await PythonBinding("meet", [.pass(2)]).value(Int.self, at: .init(busy), nil) }
        try await eventually("the call counts") { pool.leastBusy == pool.leastBusy }
        #expect(pool.leastBusy != busy)
        typed.cancel()
        try await pool.kill()
    }

    @Test func `An actor ends with its client, unless it outlives it`() async throws {
        let client = try await SharedCluster.client
        let creator = try await Client(connecting: client.address)
        let mortal = try await creator.actor(.swift("Counter"), 0)
        let lasting = try await creator.actor(.swift("Counter"), 0, options: .init(outlivesClient: true))
        let call = try await mortal.call("add", 1, as: Int.self)
        try await lasting.call("add", 2, as: Int.self)
        await creator.shutdown()
        #expect(try await call.value == 1)
        try await eventually("the actor has ended") { try await client.findActor(mortal.id) == nil }
        #expect(try await lasting.using(client).call("get").value == 2)
        #expect(try await lasting.using(client).kill())
    }

    @Test(arguments: [false, true])
    func `A restarted actor goes on from its checkpoint`(repeatsCalls: Bool) async throws {
        let options = ActorOptions(restarts: 1, repeatsCalls: repeatsCalls)
        let counter = try await SharedCluster.client.actor(.swift("SavedCounter"), options: options)
        let marker = Marker()
        #expect(try await counter.call("add", 7).value == 7)
        let crash = try await counter.call("crash", marker.path, as: Int.self)
        #expect(try await crash.outcome.status == (repeatsCalls ? .value : .lost))
        #expect(try await counter.call("get").value == 7)
        #expect(try await counter.status()?.restarts == 1 && marker.isThere)
        try await counter.kill()
    }

    @Test func `An item of a stream is in the checkpoint`() async throws {
        let options = ActorOptions(restarts: 1)
        let counter = try await SharedCluster.client.actor(.swift("SavedCounter"), options: options)
        let process = try await counter.call("pid", as: Int32.self).value
        var totals = try await counter.stream("addAndStall", 100, as: Int.self).makeAsyncIterator()
        #expect(try await totals.next() == 100)
        kill(process, SIGKILL)
        #expect((try? await totals.next()) == nil)
        #expect(try await counter.call("add", 1).value == 101)
        try await counter.kill()
    }

    @Test func `A map with concurrency has that many calls in one executor`() async throws {
        let client = try await Build.makeEmbedded(slots: 1)
        var tasks: Set<String> = []
        let sizes = repeatElement(200, count: 200)
        let options = TaskOptions(concurrency: 200)
        for try await pair in client.map(.swift("meet"), over: sizes, as: [String].self, options: options) {
            tasks.insert(pair[1])
        }
        #expect(tasks.count == 200)
        let source = "import threading\nall = threading.Barrier(4)\ndef f(_): return all.wait(60)"
        let threads = client.options(TaskOptions(mode: .thread, concurrency: 4))
        var places: Set<Int> = []
        for try await place in threads.map(.python(source: source, name: "f"), over: 0..<4, as: Int.self) {
            places.insert(place)
        }
        #expect(places == [0, 1, 2, 3])
        await client.close()
    }

    @Test func `Invalid options are refused at once`() async throws {
        let client = try await SharedCluster.client
        for options in [ActorOptions(name: ""), .init(restarts: -1), .init(concurrency: 0)] {
            await #expect(throws: IsthmusError.self) {
                try await client.actor(.swift("Counter"), 0, options: options)
            }
        }
        let counter = try await client.actor(.swift("Counter"), 0)
        await #expect(throws: IsthmusError.self) {
            try await counter.call("get", as: Int.self, options: TaskOptions(resources: .init(gpu: 1)))
        }
        try await counter.kill()
    }
}
