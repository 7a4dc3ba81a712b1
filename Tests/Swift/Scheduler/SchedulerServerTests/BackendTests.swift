import SchedulerServer
import TaskModel
import TestTraits
import Testing
import Wire

/// Workers that represent another engine, over the wire.
@Suite(.exclusive) struct BackendTests {
    private static let ray = [Field("backend", .string("ray"), matters: true)]

    @Test func tasksGoToTheBackendThatTheyAskFor() async throws {
        let cluster = try await TestCluster()
        let native = try TestWorker(cluster, slots: 4, name: "native").connected()
        let engine = try TestWorker(cluster, slots: 4, name: "engine", offers: Self.ray).connected()
        let client = try TestClient(cluster).connected()
        client.defineOptions(1, [Field("backend", .string("ray"), matters: true)])
        client.defineOptions(2, [Field("backend", .string("native"), matters: true)])
        client.submit(1, options: 1)
        client.submit(2, options: 2)
        client.submit(3)
        try client.peer.flush()
        #expect(try engine.assignment().head.attempt.task == client.id(1))
        let others = [try native.assignment(), try native.assignment()]
        #expect(Set(others.map(\.head.attempt.task)) == [client.id(2), client.id(3)])
        try await cluster.stop()
    }

    @Test func aClientIsToldWhereAndWhyItsTaskRan() async throws {
        let cluster = try await TestCluster()
        _ = try TestWorker(cluster, slots: 4, name: "native").connected()
        let engine = try TestWorker(cluster, slots: 4, name: "engine", offers: Self.ray).connected()
        let client = try TestClient(cluster).connected()
        client.defineOptions(1, [Field("backend", .string("ray"), matters: true)])
        client.defineOptions(2, [Field("kind", .string("ml"), matters: true)])
        client.submit(1, options: 1)
        client.submit(2, options: 2)
        try client.peer.flush()
        for _ in 1...2 {
            engine.finish(try engine.assignment(), [1])
            try engine.peer.flush()
        }
        var choices: [UInt64: BackendChoice] = [:]
        for _ in 1...2 {
            let head = try client.outcome().head
            choices[head.attempt.task.sequence] = head.choice
        }
        #expect(choices == [1: BackendChoice(1, .requested), 2: BackendChoice(1, .ruled)])
        _ = try client.peer.next(.backends)
        try await cluster.stop()
    }

    @Test func aMissingBackendIsNamed() async throws {
        let cluster = try await TestCluster { $0.unservableGrace = .milliseconds(50) }
        _ = try TestWorker(cluster, offers: Self.ray).connected()
        let client = try TestClient(cluster).connected()
        client.defineOptions(1, [Field("backend", .string("dask"), matters: true)])
        client.submit(1, options: 1)
        try client.peer.flush()
        let outcome = try client.outcome()
        #expect(outcome.head.status == .refused)
        #expect(outcome.head.reason == .unservable)
        #expect(outcome.detail.contains("it needs a worker with the backend dask and Python 3.11"))
        #expect(outcome.detail.contains("connected are ray; start it with `isthmus worker --backend dask`"))
        try await cluster.stop()
    }
}
