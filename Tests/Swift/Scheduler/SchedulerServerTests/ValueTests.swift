import SchedulerServer
import SessionTransport
import TaskModel
import TestTraits
import Testing
import Wire

/// How large values are sent to the workers that need them.
@Suite(.exclusive) struct ValueTests {
    private static let value = [UInt8](repeating: 7, count: 70_000)

    private static func tasks(_ record: TestRecord) throws -> [TaskID] {
        try record.read { reader throws(WireError) in try reader.taskIDs() }
    }

    private static func reference(_ assignment: TestAssignment) throws -> ObjectReference {
        let bytes = try #require(assignment.dependencies.first)
        var reader = unsafe ByteReader(bytes.span.bytes)
        return try ObjectReference(decoding: &reader)
    }

    @Test func aValueIsReferencedAtTheWorkerThatProducedIt() async throws {
        let cluster = try await TestCluster()
        let worker = try TestWorker(cluster).connected()
        let client = try TestClient(cluster).connected()
        client.submit(1)
        client.submit(2, after: [1])
        try client.peer.flush()
        worker.finish(try worker.assignment(), Self.value, held: true)
        try worker.peer.flush()
        let second = try worker.assignment()
        #expect(second.forms == [.reference])
        let reference = try Self.reference(second)
        #expect(reference == ObjectReference(client.id(1), at: worker.peer.session, size: 70_000))
        #expect(try client.outcome().value == Self.value)
        worker.finish(second, [1])
        client.release(1, count: 2)
        try worker.peer.flush()
        try client.peer.flush()
        #expect(try Self.tasks(try worker.peer.next(.forgetValues)) == [client.id(1)])
        let counters = try await cluster.control.status().counters
        #expect(counters.dependencyBytesSaved == 70_000)
        #expect(counters.dependencyBytesSent == 0)
        try await cluster.stop()
    }

    /// A task goes to the worker with its largest value, although that arrived behind a small one.
    @Test func valuesInOneFrameKeepTheirOwnSizes() async throws {
        let cluster = try await TestCluster()
        let worker = try TestWorker(cluster, slots: 2).connected()
        let client = try TestClient(cluster).connected()
        client.submit(1)
        client.submit(2)
        try client.peer.flush()
        let (first, second) = (try worker.assignment(), try worker.assignment())
        let other = try TestWorker(cluster).connected()
        client.submit(3)
        client.submit(4, after: [2, 3])
        try client.peer.flush()
        other.finish(try other.assignment(), [UInt8](repeating: 1, count: 140_000), held: true)
        try other.peer.flush()
        worker.finish(first, Self.value, held: true)
        worker.finish(second, [UInt8](repeating: 2, count: 280_000), held: true)
        try worker.peer.flush()
        let last = try worker.assignment()
        #expect(last.head.attempt.number == 1, "it went to the other worker first")
        let reference = try Self.reference(last)
        #expect(reference == ObjectReference(client.id(2), at: worker.peer.session, size: 280_000))
        try await cluster.stop()
    }

    @Test func aValueIsSentOnceToEachWorker() async throws {
        let cluster = try await TestCluster()
        let maker = try TestWorker(cluster).connected()
        let client = try TestClient(cluster).connected()
        client.submit(1)
        try client.peer.flush()
        let first = try maker.assignment()
        let other = try TestWorker(cluster).connected()
        for sequence in UInt64(2)...9 { client.submit(sequence, after: [1]) }
        try client.peer.flush()
        // This worker is lost before it gets a dependent task. The scheduler still has the value.
        maker.finish(first, Self.value, held: true)
        try maker.peer.flush()
        _ = try client.outcome()
        try maker.peer.close()
        var finished = 0
        while finished < 8 {
            let assignment = try other.assignment()
            #expect(assignment.forms == [.reference])
            let reference = try Self.reference(assignment)
            #expect(reference.owner == other.peer.session)
            other.finish(assignment, [2])
            try other.peer.flush()
            finished += 1
        }
        let sent = try other.peer.next(.value)
        let task = try sent.read { reader throws(WireError) in try SentValue(decoding: &reader).task }
        #expect(task == client.id(1))
        #expect(sent.attachments == [Self.value])
        #expect(!other.peer.takeAll().contains { $0.type == .value })
        try await cluster.stop()
    }

    /// The worker is told to drop the value, no matter what has happened to the task.
    @Test func aHeldValueThatArrivesTooLateIsDropped() async throws {
        let cluster = try await TestCluster()
        let worker = try TestWorker(cluster, slots: 2).connected()
        let client = try TestClient(cluster).connected()
        client.submit(1)
        try client.peer.flush()
        let first = try worker.assignment()
        client.cancel(1, alsoRunning: true)
        try client.peer.flush()
        _ = try worker.peer.next(.stop)
        worker.finish(first, Self.value, held: true)
        try worker.peer.flush()
        #expect(try Self.tasks(try worker.peer.next(.forgetValues)) == [client.id(1)])
        #expect(try client.outcome().head.status == .cancelled)

        let brief = try TestClient(cluster).connected()
        brief.submit(1)
        try brief.peer.flush()
        let second = try worker.assignment()
        try brief.peer.close()
        _ = try worker.peer.next(.forgetSession)
        worker.finish(second, Self.value, held: true)
        try worker.peer.flush()
        #expect(try Self.tasks(try worker.peer.next(.forgetValues)) == [brief.id(1)])
        try await cluster.stop()
    }

    @Test func aSmallValueIsSentWithItsTask() async throws {
        let cluster = try await TestCluster()
        let worker = try TestWorker(cluster).connected()
        let client = try TestClient(cluster).connected()
        client.submit(1)
        client.submit(2, after: [1])
        client.submit(3, after: [1])
        try client.peer.flush()
        worker.finish(try worker.assignment(), [1, 2, 3])
        for _ in 2...3 {
            try worker.peer.flush()
            let assignment = try worker.assignment()
            #expect(assignment.forms == [.inline])
            #expect(assignment.dependencies == [[1, 2, 3]])
            worker.finish(assignment, [4])
        }
        try worker.peer.flush()
        let counters = try await cluster.control.status().counters
        #expect(counters.dependencyBytesSent == 6)
        try await cluster.stop()
    }
}
