import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// A name that no other test on the shared cluster uses.
func uniqueName() -> String { UUID().uuidString }

/// The code of the `ServiceError` that `body` throws.
func serviceCode(_ body: () async throws -> some Any) async throws -> ServiceError.Code? {
    do {
        _ = try await body()
        return nil
    } catch let error as ServiceError {
        return error.code
    }
}

extension MessageQueue {
    /// Acknowledges the messages that are ready, and returns their values.
    func drain() async throws -> [Value] {
        var values: [Value] = []
        for try await message in consume(timeout: .zero) {
            values.append(message.value)
            message.ack()
        }
        return values
    }
}

private struct Order: Codable, Hashable, Sendable {
    var number: Int
    var note: String
}

@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct QueueTests {
    @Test func `Messages come by priority and then in order, and not before their delay`() async throws {
        let queue = try await SharedCluster.client.queue(uniqueName(), of: Order.self)
        let orders = (0..<4).map { Order(number: $0, note: "ü") }
        try await queue.put(orders[0], delay: .seconds(3_600))
        try await queue.put(contentsOf: orders[1...2])
        let id = try await queue.put(orders[3], priority: 5).value
        #expect(try await queue.peek(count: 2).map(\.value) == [orders[3], orders[1]])

        let first = try await queue.get()
        #expect((first.id, first.value, first.deliveries, first.priority) == (id, orders[3], 1, 5))
        #expect(first.reason == nil && abs(first.time.timeIntervalSinceNow) < 600)
        try await first.ack().value
        #expect(try await serviceCode { try await first.ack().value } == .lost)
        #expect(try await queue.drain() == [orders[1], orders[2]])
        #expect(try await serviceCode { try await queue.get(timeout: .milliseconds(20)) } == .timedOut)
        #expect(try await queue.status().delayed == 1)
        #expect(try await queue.purge() == 1)
    }

    @Test func `Each of many messages arrives once and in order`() async throws {
        let queue = try await SharedCluster.client.queue(uniqueName(), of: Int.self)
        let consumer = Task {
            var messages: [QueueMessage<Int>] = []
            for try await message in queue.prefix(5_300) { messages.append(message) }
            try await queue.ack(messages).value
            return messages.map(\.value)
        }
        for number in 0..<300 { try await queue.put(number) }
        #expect(try await queue.put(contentsOf: 300..<5_300).value == 5_000)
        #expect(try await consumer.value == Array(0..<5_300))
        let status = try await queue.status()
        #expect((status.ready, status.held, status.consumers) == (0, 0, 0))
    }

    @Test func `A message that is rejected or dropped comes again until it is a dead letter`() async throws {
        let queue = try await SharedCluster.client.queue(uniqueName(), of: Int.self, maxDeliveries: 2)
        try await queue.put(7)
        #expect(try await queue.get().deliveries == 1)
        let again = try await queue.get()
        #expect(again.deliveries == 2)
        again.nack(reason: "no stock")
        #expect(try await queue.deadLetters.peek().first?.reason?.contains("no stock") == true)
        #expect(try await queue.refill() == 1)
        #expect(try await queue.drain() == [7])
    }

    @Test func `Only a message that cannot be decoded becomes a dead letter`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let queue = client.queue(name, of: Int.self)
        try await queue.put(1)
        try await client.queue(name).put("two")
        try await queue.put(3)
        #expect(try await queue.drain() == [1, 3])
        let dead = try #require(try await queue.deadLetters.peek().first)
        #expect(dead.value == nil && dead.reason?.contains("cannot read it as Int") == true)
        // Among dead letters, it is skipped and stays.
        try await queue.deadLetters.put(4)
        #expect(try await queue.deadLetters.drain() == [4])
        #expect(try await client.queue(name, of: String.self).deadLetters.drain() == ["two"])
    }

    @Test func `Leaving a loop returns what was prefetched, and that does not count`() async throws {
        let queue = try await SharedCluster.client.queue(uniqueName(), of: Int.self, maxDeliveries: 1)
        try await queue.put(contentsOf: 0..<10)
        for try await message in queue.consume(prefetch: 4) {
            #expect(try await queue.status().held == 4)
            message.ack()
            break
        }
        try await eventually("the messages are back") { try await queue.status().held == 0 }
        #expect(try await queue.drain() == Array(1..<10))
    }

    @Test func `A slow consumer takes one message at a time`() async throws {
        let queue = try await SharedCluster.client.queue(uniqueName(), of: Int.self)
        try await queue.put(contentsOf: 0..<10)
        for try await message in queue.prefix(4) {
            // This is the work. It is slow also beside the round trip of a busy machine.
            try await Task.sleep(for: .milliseconds(500))
            #expect(try await queue.status().held == 1)
            message.ack()
        }
    }

    @Test func `A cancelled get takes no message, whenever it is cancelled`() async throws {
        let queue = try await SharedCluster.client.queue(uniqueName(), of: Int.self, maxDeliveries: 1)
        let waiting = Task { try await queue.get() }
        try await eventually("it waits") { try await queue.status().consumers == 1 }
        waiting.cancel()
        await #expect(throws: CancellationError.self) { try await waiting.value }
        for number in 0..<30 {
            try await queue.put(number)
            let racing = Task { try await queue.get() }
            for _ in 0..<number { await Task.yield() }
            racing.cancel()
            let message = if let won = try? await racing.value { won } else { try await queue.get() }
            #expect((message.value, message.deliveries) == (number, 1))
            message.ack()
        }
    }

    @Test func `A full queue refuses a put or holds back its own producer`() async throws {
        let client = try await SharedCluster.client
        let queue = client.queue(uniqueName(), of: Data.self, maxMessages: 1)
        try await queue.put(Data())
        #expect(try await serviceCode { try await queue.put(Data(), whenFull: .fail).value } == .full)
        let large = Data(count: (8 << 20) - 16)
        for _ in 0..<5 { try await queue.put(large) }
        let sixth = Task { try await queue.put(Data([6])).value }
        _ = try await client.queue(uniqueName()).put(1).value
        #expect(try await queue.status().waitingPuts == 5)
        var sizes: [Int] = []
        for try await message in queue.prefix(7) {
            sizes.append(message.value.count)
            message.ack()
        }
        #expect(sizes == [0] + repeatElement(large.count, count: 5) + [1])
        _ = try await sixth.value
    }

    @Test func `Wrong names, settings and messages are refused at once`() async throws {
        let client = try await SharedCluster.client
        let queue = client.queue(uniqueName(), of: Data.self)
        let huge = Data(count: (8 << 20) + 1)
        #expect(try await serviceCode { try await queue.put(huge) } == .tooLarge)
        #expect(try await serviceCode { try await queue.put(contentsOf: [Data(), huge]) } == .tooLarge)
        #expect(try await serviceCode { try await queue.put(Data(), priority: .max) } == .invalid)
        #expect(try await serviceCode { try await queue.put(Data(), delay: .seconds(-1)) } == .invalid)
        #expect(try await serviceCode { for try await _ in queue.consume(prefetch: 0) {} } == .invalid)
        #expect(try await queue.status().ready == 0)
        for name in ["", String(repeating: "n", count: 70_000)] {
            #expect(try await serviceCode { try await client.queue(name).put(1) } == .invalid)
        }
        #expect(try await serviceCode { try await client.queue("q", maxBytes: 0).put(1) } == .invalid)
    }

    @Test func `The cluster serves a queue with a Swift or a Python function`() async throws {
        let (client, counter) = (try await SharedCluster.client, uniqueName())
        let names = client.queue(uniqueName(), of: String.self)
        try await names.serve(.swift("count"), concurrency: 1)
        try await names.put(contentsOf: [counter, counter, counter])
        #expect(try await client.counter(counter).wait(atLeast: 3) == 3)
        #expect(try await names.status().servedBy == "swift:count")
        #expect(try await names.unserve())

        let numbers = client.queue(uniqueName(), of: Int.self)
        try await numbers.serve(.python("math:sqrt"), options: TaskOptions(retries: 1))
        try await numbers.put(contentsOf: [4, -1])
        let dead = try await numbers.deadLetters.get()
        #expect(dead.value == -1 && dead.reason?.contains("ValueError") == true)
        dead.ack()
        try await numbers.delete()
        #expect(try await numbers.status().servedBy == nil)
    }

    @Test func `Swift and Python read each other's messages`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let answer = TaskFunction.python(
            source: """
                import fractions, isthmus
                def answer(name):
                    client = isthmus.current()
                    message = client.queue(name).get()
                    back = client.queue(name + "-back")
                    back.put(fractions.Fraction(1, 3))
                    back.put({"number": message.value["number"] + 1, "note": message.value["note"] * 2})
                    message.ack()
                """, name: "answer")
        try await client.queue(name).put(Order(number: 1, note: "é"))
        _ = try await client.submit(answer, name, as: Int?.self).value
        let back = client.queue(name + "-back", of: Order.self)
        #expect(try await back.drain() == [Order(number: 2, note: "éé")])
        #expect(try await back.deadLetters.peek().first?.reason?.contains("pickled") == true)
    }
}
