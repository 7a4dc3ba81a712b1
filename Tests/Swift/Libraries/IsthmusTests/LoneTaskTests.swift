import Foundation
import Isthmus
import Synchronization
import TestSupport
import TestTraits
import Testing

/// In a series of quick tasks, the caller writes each task and reads its outcome in place of the loop.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct LoneTaskTests {
    private static let negate = TaskFunction.python("operator:neg")

    private static func series(_ client: Client, count: Int = 30) async throws {
        for number in 0..<count {
            try #require(try await client.submit(negate, number, as: Int.self).value == -number)
        }
    }

    @Test func `The task after a series ends in all the usual ways`() async throws {
        let client = try await Build.makeEmbedded(slots: 1)
        func afterSeries(_ code: String) async throws -> RemoteTask<Data> {
            try await Self.series(client)
            return try await client.submit(.python("builtins:eval"), code, [String: Int]())
        }
        #expect(try await afterSeries("bytes(100_000)").value.count == 100_000)
        #expect(try await afterSeries("bytes(2 << 20)").value.count == 2 << 20)
        #expect(try await afterSeries("__import__('time').sleep(0.05) or b'ab'").value.count == 2)
        let failed = try await afterSeries("1 / 0")
        let error = await #expect(throws: IsthmusError.self) { try await failed.value }
        #expect(error?.description.contains("ZeroDivisionError") == true)

        let marker = Marker()
        let waiting = Task {
            try await afterSeries("open('\(marker.path)', 'w'), __import__('time').sleep(1000)").value
        }
        try await eventually("it runs") { marker.isThere }
        waiting.cancel()
        await #expect(throws: (any Error).self) { try await waiting.value }
        // The only slot is free again.
        try await Self.series(client)
        await client.shutdown()
    }

    @Test func `A series leaves nothing unsent`() async throws {
        let client = try await Build.makeEmbedded(slots: 1)
        // A question of the same client would wake its loop.
        let observer = try await Client(connecting: client.address)
        func objects() async throws -> Int { try await observer.memory().map(\.objects).reduce(0, +) }
        do {
            let large = try await client.submit(.python("builtins:bytes"), 2 << 20, as: Data.self)
            #expect(try await large.value.count == 2 << 20)
            try await eventually("the value is reported") { try await objects() > 0 }
            try await Self.series(client)
            withExtendedLifetime(large) {}
        }
        try await eventually("the value is released") { try await objects() == 0 }

        try await Self.series(client)
        let unawaited = try await client.submit(Self.negate, 1, as: Int.self)
        try await eventually("the task ends although nobody awaits it") { unawaited.isDone }
        await observer.close()
        await client.close()
    }

    @Test func `Other callers and services go on beside a series`() async throws {
        let client = try await SharedCluster.client
        let queue = client.queue("beside-\(UUID())", of: Int.self)
        let observer = try await Client(connecting: client.address)
        let rounds = 20
        try await withThrowingDiscardingTaskGroup { group in
            group.addTask { try await Self.series(client, count: 40 * rounds) }
            group.addTask {
                for round in 0..<rounds {
                    let message = try await queue.get()
                    #expect(message.value == round)
                    try await message.ack().value
                    try await Self.series(client, count: 1 + round % 5)
                }
            }
            // Its messages reach the other client at moments that this one does not choose.
            let filled = observer.queue(queue.name, of: Int.self)
            for round in 0..<rounds {
                try await Self.series(observer, count: 40)
                try await filled.put(round)
            }
        }
        await observer.close()
    }

    @Test(arguments: [Client.Durability.memory, .journal])
    func `A series goes on through a restart of its cluster`(durability: Client.Durability) async throws {
        let cluster = try DurableCluster()
        let client = try await Client(connecting: cluster.address, durability: durability, renewSession: true)
        let values = Mutex(0)
        let last = Mutex(Int.max)
        let caller = Task {
            while case let number = values.withLock({ $0 }), number < last.withLock({ $0 }) {
                do {
                    let value = try await client.submit(Self.negate, number, as: Int.self).value
                    #expect(value == -number)
                    values.withLock { $0 += 1 }
                } catch let error as IsthmusError where durability == .memory && error.code == .sessionLost {
                    continue
                }
            }
        }
        try await eventually("the series has begun") { values.withLock { $0 } > 50 }
        cluster.kill()
        try cluster.start()
        let before = values.withLock { $0 }
        last.withLock { $0 = before + 50 }
        try await caller.value
        await client.shutdown()
        withExtendedLifetime(cluster) {}
    }
}
