import Foundation
import Isthmus
import TestSupport
import TestTraits
import Testing

@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct JobTests {
    @Test func `A job is found by its id, with its progress and its result`() async throws {
        let (client, soon) = (try await SharedCluster.client, Date() + 0.2)
        let job = client.job(try await client.enqueue(.swift("reportHalf"), at: soon).id)
        #expect(try await job.result(as: Bool.self))
        let status = try await job.status()
        #expect(
            status.state == .succeeded && status.done == 1 && status.total == 2 && status.message == "half")
        #expect(try #require(status.ended) >= soon)
        #expect(try await client.jobs(state: .succeeded).contains(status))
        for id in ["none", "", String(repeating: "x", count: 256)] {
            #expect(try await serviceCode { _ = try await client.job(id).status() } == .notFound)
            #expect(try await serviceCode { _ = try await client.job(id).result(as: Int.self) } == .notFound)
            #expect(try await serviceCode { try await client.job(id).runNow() } == .notFound)
        }
        #expect(try await serviceCode { try await client.job("*").delete() } == .notFound)
        #expect(try await serviceCode { try await client.job("*").retry() } == .notFound)
        #expect(try await serviceCode { try await client.findJobs(error: "").delete() } == .invalid)
        #expect(try await job.status() == status)
    }

    @Test func `A job waits for its rate, and keeps its key until it is cancelled`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let rate = JobOptions.Rate(name, 1, per: .seconds(3_600))
        #expect(
            try await client.enqueue(.python("math:hypot"), 3, 4, rate: rate).result(as: Double.self) == 5)
        let job = try await client.enqueue(.swift("answer"), key: name, rate: rate)
        let twin = try await client.enqueue(.swift("answer"), key: name)
        #expect(job.isNew && !twin.isNew && twin.id == job.id)
        let code = try await serviceCode {
            _ = try await job.result(as: Int.self, timeout: .milliseconds(20))
        }
        #expect(code == .timedOut)
        #expect(try await job.status().state == .waiting)
        #expect(try await twin.cancel())
        await #expect(throws: IsthmusError.self) { try await job.result(as: Int.self) }
    }

    @Test func `Swift reads the values and exceptions of Python's jobs`() async throws {
        let client = try await SharedCluster.client
        let source = "import isthmus\ndef f(n): return isthmus.get_client().enqueue(bytes, n).id"
        func enqueued(_ size: Int) async throws -> ClusterJob<DynamicValue> {
            client.job(
                try await client.submit(.python(source: source, name: "f"), size, as: String.self).value)
        }
        #expect(try await enqueued(500_000).result(as: Data.self) == Data(count: 500_000))
        do {
            _ = try await enqueued(-1).result(as: Data.self)
            Issue.record("it has a value")
        } catch IsthmusError.python(let exception) {
            #expect(exception.type == "ValueError")
        }
    }

    private struct Call: Decodable, Equatable {
        let args: [Int]
        let kwargs: [String: Int]
    }

    @Test func `Failed jobs are found, read, and run again with another function`() async throws {
        let (client, name) = (try await SharedCluster.client, "f\(UInt64.random(in: 0 ... .max))")
        func version(_ body: String) -> TaskFunction {
            .python(source: "def \(name)(a, b):\n    print(a)\n    return \(body)", name: name)
        }
        var jobs: [ClusterJob<DynamicValue>] = []
        for number in 1...3 {
            jobs.append(try await client.enqueue(version("a // b"), number, keywords: ["b": 0]))
        }
        for job in jobs { await #expect(throws: IsthmusError.self) { try await job.result(as: Int.self) } }
        let failed = client.findJobs(state: .failed, function: name, since: Date() - 600, error: "Zero")
        let page = try await failed.list(limit: 2)
        #expect(try await (page + failed.list(after: page.last)).map(\.id) == jobs.reversed().map(\.id))
        #expect(try await jobs[1].arguments(as: Call.self) == Call(args: [2], kwargs: ["b": 0]))
        let details = try await jobs[1].details()
        #expect(details.stdout == "2\n" && details.errors.map(\.attempt) == [1])

        try await jobs[2].delete()
        #expect(try await client.findJobs().update(to: version("a + b")).changed == 2)
        #expect(try await client.findJobs(function: name).pause())
        #expect(try await [failed.retry().changed, failed.retry().changed] == [2, 0])
        #expect(try await serviceCode { try await jobs[0].delete() } == .invalid)
        #expect(try await client.findJobs(function: name).resume())
        #expect(try await jobs[1].result(as: Int.self) == 2)
        #expect(try await !jobs[1].retry())
    }

    @Test func `Swift reads pickled arguments, and a value of several replies`() async throws {
        let client = try await SharedCluster.client
        let source =
            "import isthmus\ndef f(): return isthmus.get_client().enqueue(divmod, 7, 0, delay=3600).id"
        let job = client.job(
            try await client.submit(.python(source: source, name: "f"), as: String.self).value)
        #expect(try await job.arguments(as: Call.self) == Call(args: [7, 0], kwargs: [:]))
        #expect(try await job.cancel())
        let large = try await client.enqueue(.python("builtins:bytes"), 9 << 20, keep: .zero)
        #expect(try await large.result(as: Data.self) == Data(count: 9 << 20))
    }

    @Test func `A paused schedule runs on request, and a paused queue delivers nothing`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        try await client.schedule(name, .every(.seconds(3_600)), .swift("answer"))
        let schedule = try #require(try await client.getSchedule(name))
        #expect(try await schedule.pause())
        let task = try await schedule.runNow()
        let status = try #require(try await schedule.status())
        #expect(status.isPaused && status.lastTask == task && status.next == schedule.next)
        #expect(try await schedule.resume())
        try await schedule.remove()

        let queue = client.queue(name, of: Int.self)
        #expect(try await queue.pause())
        try await queue.put(7)
        #expect(try await serviceCode { _ = try await queue.get(timeout: .zero) } == .timedOut)
        #expect(try await queue.status().isPaused)
        #expect(try await queue.resume())
        #expect(try await queue.get().value == 7)
    }

    @Test func `A job has the environment of the client that has enqueued it`() async throws {
        let client = try await SharedCluster.client
        for region in ["eu", "us"] {
            let other = try await Client(connecting: client.address, environment: ["REGION": region])
            let id = try await other.enqueue(.python("os:getenv"), "REGION", delay: .milliseconds(100)).id
            await other.close()
            #expect(try await client.job(id).result(as: String.self) == region)
        }
    }
}
