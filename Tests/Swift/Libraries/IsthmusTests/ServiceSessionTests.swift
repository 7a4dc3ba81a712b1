import Foundation
import Isthmus
import Logging
import TestSupport
import TestTraits
import Testing

/// Services inside tasks, and when a session ends or fails over.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct ServiceSessionTests {
    @Test func `A task lends its only slot while it waits, and leaves nothing behind`() async throws {
        let client = try await Build.makeEmbedded(slots: 1)
        let (input, output) = (
            client.queue("in", of: Int.self), client.queue("out", of: Int.self, maxMessages: 1)
        )
        try await output.put(0)
        let relay = try await client.submit(.swift("relay"), "in", "out", as: Int.self)
        try await eventually("the task waits") { try await input.status().consumers == 1 }
        #expect(try await client.submit(.swift("put"), "in", 41, as: Int.self).value == 41)

        // Its outcome waits for its put, which waits for room, and other tasks run meanwhile.
        try await eventually("its put waits") { try await output.status().waitingPuts == 1 }
        let refused = await #expect(throws: IsthmusError.self) {
            try await client.submit(.swift("put"), "out", 1, as: Int.self).value
        }
        #expect(refused?.swiftFailure?.type == "ServiceError")
        #expect(!relay.isDone)
        try await output.get().ack()
        #expect(try await relay.value == 41)
        #expect(try await output.drain() == [42])
        let status = try await input.status()
        #expect((status.ready, status.held) == (0, 0))

        let token = try await client.submit(.swift("keepLock"), "lock", as: Int.self).value
        #expect(try await client.lock("lock").acquire().token > token)
        await client.close()
    }

    @Test func `A shutdown waits for room in a full queue`() async throws {
        let shared = try await SharedCluster.client
        let name = uniqueName()
        let log = LogRecorder()
        let client = try await Client(connecting: shared.address, logger: log.logger)
        for number in 0..<2 { try await client.queue(name, of: Int.self, maxMessages: 1).put(number) }
        let shutdown = Task { await client.shutdown() }
        try await eventually("the client says why it waits") { log.all.contains { $0.contains("for room") } }
        let queue = shared.queue(name, of: Int.self)
        try await queue.get().ack()
        await shutdown.value
        #expect(try await queue.drain() == [1])
    }

    @Test func `Closing confirms what was sent, returns what was unread, and ends every wait`() async throws {
        let (shared, name) = (try await SharedCluster.client, uniqueName())
        let client = try await Client(connecting: shared.address)
        let queue = client.queue(name, of: Int.self, maxDeliveries: 1)
        try await queue.put(contentsOf: 0..<5)
        var iterator = queue.consume(prefetch: 3).makeAsyncIterator()
        try await iterator.next()?.ack()
        _ = try await client.lock(name).acquire()
        let subscription = try await client.topic(name, of: Int.self).subscribe()
        let waits = [
            Task { _ = try await client.lock(name).acquire() },
            Task { _ = try await client.event(name).wait() },
            Task { for try await _ in subscription {} },
        ]
        let last = try await queue.put(5)
        await client.close()

        #expect(try await !last.value.isEmpty)
        for wait in waits { await #expect(throws: IsthmusError.closed) { try await wait.value } }
        await #expect(throws: IsthmusError.closed) { try await iterator.next() }
        await #expect(throws: IsthmusError.closed) { try await queue.put(6) }
        #expect(try await shared.queue(name, of: Int.self).drain() == [1, 2, 3, 4, 5])
        try await shared.lock(name).acquire().release()
    }

    @Test func `Open calls go on while the scheduler is killed twice`() async throws {
        let cluster = try DurableCluster()
        let client = try await Client(connecting: cluster.address)
        let (queue, counter) = (client.queue("jobs", of: Int.self), client.counter("count"))
        let (topic, lock) = (client.topic("news", of: Int.self), client.lock("lock"))
        let (subscription, held) = (try await topic.subscribe(), try await lock.acquire())
        let waiting = Task { try await lock.acquire() }
        let cancelled = Task { try await client.queue("other", of: Int.self).get() }
        let consumer = Task {
            var values: [Int] = []
            for try await message in queue.prefix(300) {
                values.append(message.value)
                message.ack()
                try await counter.add()
            }
            return values
        }
        for number in 0..<300 {
            try await queue.put(number)
            try await topic.publish(number)
            if number == 100 { try await counter.wait(atLeast: 20) }
            guard number == 150 || number == 250 else { continue }
            cluster.kill()
            cancelled.cancel()
            try cluster.start()
            if number == 150 { try await counter.wait(atLeast: 120) }
        }
        #expect(try await consumer.value == Array(0..<300))
        #expect(try await subscription.prefix(300).reduce(into: []) { $0.append($1) } == Array(0..<300))
        #expect(try await counter.get() == 300)
        let status = try await queue.status()
        #expect((status.ready, status.held) == (0, 0))
        await #expect(throws: CancellationError.self) { try await cancelled.value }
        #expect(try await client.queue("other", of: Int.self).status().consumers == 0)
        try await held.release().value
        #expect(try await waiting.value.token > held.token)
        await client.close()
    }

    @Test func `Open calls end when the session is lost`() async throws {
        let cluster = try DurableCluster()
        let client = try await Client(connecting: cluster.address)
        let (queue, lock) = (client.queue("jobs", of: Int.self), client.lock("lock"))
        let subscription = try await client.topic("news", of: Int.self).subscribe()
        cluster.kill()
        let unconfirmed = try await queue.put(0)
        let waits = [
            Task { _ = try await unconfirmed.value }, Task { _ = try await lock.acquire() },
            Task { for try await _ in queue {} }, Task { for try await _ in subscription {} },
        ]
        try cluster.start(state: "other")
        for wait in waits {
            let error = await #expect(throws: IsthmusError.self) { try await wait.value }
            #expect(error?.description.contains("does not know the session") == true)
        }
    }
}
