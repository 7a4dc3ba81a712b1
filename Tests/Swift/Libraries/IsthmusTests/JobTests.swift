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
        #expect(try await serviceCode { _ = try await client.job("none").status() } == .notFound)
    }

    @Test func `A job waits for its rate, and keeps its key until it is cancelled`() async throws {
        let (client, name) = (try await SharedCluster.client, uniqueName())
        let rate = ClusterJob.Rate(name, 1, per: .seconds(3_600))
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
        func enqueued(_ size: Int) async throws -> ClusterJob {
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
