import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

/// Topics, locks, events, counters and schedules.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct CoordinationTests {
    @Test func `Every subscriber gets each message that it can decode`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let topic = client.topic(name, of: Int.self)
        #expect(try await topic.publish(-1).value == 0)
        let dropping = try await topic.subscribe(whenSlow: .drop)
        let waiting = try await topic.subscribe(whenSlow: .wait)
        #expect(try await client.topic(name).publish("no number").value == 2)
        #expect(try await topic.publish(contentsOf: 0..<3_000).value == 3_000)
        #expect(try await serviceCode { _ = try await waiting.first { _ in true } } == .missed)
        for subscription in [dropping, waiting] {
            #expect(
                try await subscription.prefix(3_000).reduce(into: []) { $0.append($1) } == Array(0..<3_000))
            #expect(subscription.missed == 1)
            let reader = Task { try await subscription.first { _ in true } }
            subscription.close()
            #expect(try await reader.value == nil)
        }
        #expect(try await topic.publish(0).value == 0)
    }

    @Test func `A slow subscriber gets an error at the gap, and can go on behind it`() async throws {
        let topic = try await SharedCluster.client.topic(uniqueName(), of: Data.self)
        let subscription = try await topic.subscribe()
        for number in UInt8(0)..<14 { try await topic.publish(Data(repeating: number, count: 7 << 20)) }
        _ = try await topic.publish(Data([14])).value
        var seen: [UInt8] = []
        var gaps = 0
        while seen.last != 14 {
            do {
                if let data = try await subscription.first(where: { _ in true }) { seen.append(data[0]) }
            } catch let error as ServiceError where error.code == .missed {
                gaps += 1
            }
        }
        #expect(gaps > 0 && subscription.missed + seen.count == 15)
        #expect(seen == seen.sorted())
    }

    @Test func `A subscription ends after its timeout, and when it is dropped`() async throws {
        let topic = try await SharedCluster.client.topic(uniqueName(), of: Int?.self)
        #expect(try await topic.subscribe(timeout: .milliseconds(10)).contains { _ in true } == false)
        let subscription = try await topic.subscribe()
        #expect(try await topic.publish(nil).value == 1)
        #expect(try await subscription.contains(nil))
    }

    @Test func `A lock has one holder at a time, with rising tokens`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let (lock, last, inside) = (client.lock(name), client.counter(name), client.counter(uniqueName()))
        try await withThrowingDiscardingTaskGroup { group in
            for _ in 0..<20 {
                group.addTask {
                    try await lock.withLock { held in
                        #expect(try await inside.add() == 1)
                        #expect(try await last.set(held.token) < held.token)
                        try await inside.add(-1)
                    }
                }
            }
        }
        await #expect(throws: CocoaError.self) {
            try await lock.withLock { _ in throw CocoaError(.fileNoSuchFile) }
        }
        let released = try await serviceCode {
            try await lock.withLock(timeout: .zero) { try await $0.release().value }
        }
        #expect(released == .lost)
    }

    @Test func `A semaphore admits its limit, and a cancelled caller holds nothing`() async throws {
        let semaphore = try await SharedCluster.client.semaphore(uniqueName(), limit: 2)
        let (first, _) = (try await semaphore.acquire(), try await semaphore.acquire(timeout: .zero))
        for timeout in [Duration.zero, .milliseconds(20)] {
            #expect(try await serviceCode { try await semaphore.acquire(timeout: timeout) } == .timedOut)
        }
        first.release()
        for turns in 0..<30 {
            let racing = Task { try await semaphore.acquire() }
            for _ in 0..<turns { await Task.yield() }
            racing.cancel()
            (try? await racing.value)?.release()
            try await semaphore.acquire().release().value
        }
    }

    @Test func `Events and counters can be waited for`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let (event, counter) = (client.event(name), client.counter(name))
        async let isSet = event.wait(timeout: .seconds(Int64.max))
        async let reached = counter.wait(atLeast: 5)
        #expect(try await !event.wait(timeout: .milliseconds(5)))
        #expect(try await serviceCode { try await counter.wait(atLeast: 1, timeout: .zero) } == .timedOut)
        try await event.set()
        #expect(try await counter.add(6) == 6)
        let (wasSet, value) = try await (isSet, reached)
        #expect(wasSet && value == 6)
        #expect(try await event.isSet)
        try await event.clear()
        #expect(try await !event.isSet)
        #expect(try await counter.get() == 6)
    }

    @Test(.needs(.timeZones)) func `A schedule runs its function until it is removed`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let schedule = try await client.schedule(
            name, .every(.seconds(1)), .swift("count"), name, overlap: .skip)
        try await client.counter(name).wait(atLeast: 1)
        let status = try #require(try await schedule.status())
        #expect((status.every, status.cron, status.overlap) == (.seconds(1), nil, .skip))
        #expect(status.runs >= 1 && status.next > schedule.next && status.last != nil)

        try await client.schedule(name, .cron("0 3 1 1 *", timeZone: "Europe/Berlin"), .python("time:time"))
        #expect(try await client.schedules().first { $0.name == name }?.timeZone == "Europe/Berlin")
        #expect(try await schedule.remove())
        #expect(try await schedule.status() == nil)
        let wrong = try await serviceCode {
            try await client.schedule(name, .cron("61 * * * *"), .swift("answer"))
        }
        #expect(wrong == .invalid)
    }
}
