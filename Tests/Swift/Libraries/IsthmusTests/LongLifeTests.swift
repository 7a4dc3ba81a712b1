import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Clients that run for months.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct LongLifeTests {
    private static let recursionLimit = TaskFunction.python("sys:getrecursionlimit")

    @Test(.slowInDebug)
    func `Each task has a function and options of its own, also across a restart`() async throws {
        let cluster = try DurableCluster()
        let client = try await Client(
            connecting: cluster.address, initializer: TaskInitializer(.python("sys:setrecursionlimit"), 1234))
        var tasks: [RemoteTask<Int>] = []
        for number in 0..<16_500 {
            if number == 11_000 {
                try await client.flush()
                cluster.pause()
            }
            var options = TaskOptions()
            options.deadline = .seconds(600 + number)
            let function = TaskFunction.python(source: "def f(): return \(number)", name: "f")
            tasks.append(try await client.submit(function, options: options))
        }
        cluster.kill()
        try cluster.start()
        var values: [Int] = []
        for task in tasks { values.append(try await task.value) }
        #expect(values == Array(0..<16_500))
        #expect(try await client.submit(Self.recursionLimit, as: Int.self).value == 1234)
        await client.close()
    }

    @Test(arguments: [Client.Durability.memory, .journal])
    func `A client outlives a cluster that has lost its state`(durability: Client.Durability) async throws {
        let cluster = try DurableCluster()
        let client = try await Client(
            connecting: cluster.address, initializer: TaskInitializer(.python("sys:setrecursionlimit"), 1234),
            durability: durability, renewSession: true)
        let jobs = client.queue("jobs", of: Int.self, maxMessages: 7)
        for round in 1...2 {
            let marker = Marker()
            let pending = try await client.submit(Marker.pythonSleep, 60, marker.path, as: NoValue.self)
            _ = try await jobs.put(0).value
            cluster.kill()
            try cluster.start(state: "state-\(round)")
            let error = await #expect(throws: IsthmusError.self) { try await pending.value }
            #expect(error?.mayHaveRun == true)
            #expect(try await client.submit(Self.recursionLimit, as: Int.self).value == 1234)
            try await jobs.put(round)
            #expect(try await client.queue("jobs", of: Int.self).status().maxMessages == 7)
            let message = try await jobs.get()
            #expect(message.value == round)
            try await message.ack().value
            let stale = await #expect(throws: IsthmusError.self) {
                try await client.submit(.python("builtins:id"), pending, as: Int.self)
            }
            #expect(stale?.mayHaveRun == false)
        }
        await client.shutdown()
    }

    @Test func `A detached client does not wait for an embedded cluster that was closed`() async throws {
        let client = try await Client.makeEmbedded(
            slots: 0, python: Build.python, binary: Build.binary, reconnectTimeout: nil, renewSession: true)
        let detached = try await client.detached()
        await client.close()
        let error = await #expect(throws: IsthmusError.self) {
            try await detached.submit(Self.recursionLimit, as: Int.self).value
        }
        #expect(error?.code == .sessionLost)
    }
}
