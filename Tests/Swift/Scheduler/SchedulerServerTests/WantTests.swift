import SchedulerServer
import SessionTransport
import TaskModel
import TestTraits
import Testing
import Wire

/// Large values are only sent to a client on request.
@Suite(.exclusive) struct WantTests {
    private static let value = [UInt8](repeating: 7, count: 70_000)

    @Test func aLargeValueIsOnlySentOnRequest() async throws {
        let cluster = try await TestCluster()
        let worker = try TestWorker(cluster).connected()
        let client = try TestClient(cluster, valueBytes: 1_000).connected()
        client.submit(1)
        try client.peer.flush()
        worker.finish(try worker.assignment(), Self.value, output: [104, 105], held: true)
        try worker.peer.flush()
        let first = try client.outcome()
        #expect(first.omitsValue && first.head.status == .value && first.value == nil)
        #expect(first.parts.map(\.bytes) == [[104, 105]])
        client.want(1)
        try client.peer.flush()
        let second = try client.outcome()
        #expect(!second.omitsValue && second.value == Self.value)
        #expect(second.parts.count == 2)
        // The value was sent before, so the second request has no effect.
        client.want(1)
        client.submit(2)
        try client.peer.flush()
        worker.finish(try worker.assignment(), [5])
        try worker.peer.flush()
        let third = try client.outcome()
        #expect(third.head.attempt.task == client.id(2) && third.value == [5])
        try await cluster.stop()
    }

    @Test func aValueRequestedEarlyIsSentWithTheOutcome() async throws {
        let cluster = try await TestCluster()
        let worker = try TestWorker(cluster).connected()
        let client = try TestClient(cluster, valueBytes: 1_000).connected()
        client.submit(1)
        client.want(1)
        try client.peer.flush()
        worker.finish(try worker.assignment(), Self.value, held: true)
        try worker.peer.flush()
        let outcome = try client.outcome()
        #expect(!outcome.omitsValue && outcome.value == Self.value)
        try await cluster.stop()
    }

    @Test func aClientWithoutALimitGetsAllValues() async throws {
        let cluster = try await TestCluster()
        let worker = try TestWorker(cluster).connected()
        let client = try TestClient(cluster).connected()
        client.submit(1)
        try client.peer.flush()
        worker.finish(try worker.assignment(), Self.value)
        try worker.peer.flush()
        #expect(try client.outcome().value == Self.value)
        try await cluster.stop()
    }

    @Test func aValueThatWasReleasedIsLost() async throws {
        let cluster = try await TestCluster()
        let worker = try TestWorker(cluster).connected()
        let client = try TestClient(cluster, valueBytes: 1_000).connected()
        client.submit(1)
        try client.peer.flush()
        worker.finish(try worker.assignment(), Self.value)
        try worker.peer.flush()
        #expect(try client.outcome().omitsValue)
        client.release(1)
        client.want(1)
        try client.peer.flush()
        let outcome = try client.outcome()
        #expect(outcome.head.status == .lost && outcome.detail.contains("released"))
        try await cluster.stop()
    }
}
