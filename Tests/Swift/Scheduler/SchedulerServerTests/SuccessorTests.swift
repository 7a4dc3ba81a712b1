import SchedulerServer
import SessionTransport
import TaskModel
import TestTraits
import Testing
import Wire

/// What the next scheduler knows, and what workers keep for it.
@Suite(.exclusive) struct SuccessorTests {
    let state: TestState

    init() throws { state = try TestState() }

    @Test func aCancellationSurvivesASnapshot() async throws {
        let cluster = try await TestCluster(state: state)
        let (worker, client) = (try TestWorker(cluster).connected(), try TestClient(cluster).connected())
        client.submit(1)
        try client.peer.flush()
        _ = try worker.assignment()
        client.cancel(1, alsoRunning: true)
        try takeSnapshot(after: client)

        let next = try await succeed(cluster, reading: state.current.commits)
        #expect(try client.returning(to: next).expectedOutcome(1).head.status == .cancelled)
        try await next.stop()
    }

    @Test func aDispatchThatIsNotConfirmedYetSurvivesASnapshot() async throws {
        let cluster = try await TestCluster(state: state)
        let (worker, client) = (try TestWorker(cluster).connected(), try TestClient(cluster).connected())
        state.change { $0.isStalled = true }
        client.defineOptions(1, [Field("idempotent", .flag(false))])
        client.submit(1, options: 1)
        try takeSnapshot(after: client)
        state.change { $0.isStalled = false }
        _ = try worker.assignment()

        let next = try await succeed(cluster, reading: state.current.commits)
        #expect(try client.returning(to: next).expectedOutcome(1).head.reason == .notIdempotent)
        try await next.stop()
    }

    @Test func aStandbyGetsAFunctionThatWasDefinedBeforeASnapshot() async throws {
        let cluster = try await TestCluster(state: state)
        let client = try TestClient(cluster).connected()
        try client.define(1, name: "f")
        try takeSnapshot(after: client)
        client.submit(1, function: 1)
        _ = try client.peer.next(.accepted)

        let next = try await succeed(cluster, reading: state.current.appended)
        #expect(try TestWorker(next).connected().assignment().head.function == 1)
        try await next.stop()
    }

    @Test func aReturningClientIsToldWhatIsAccepted() async throws {
        let cluster = try await TestCluster(state: state)
        let client = try TestClient(cluster).connected()
        client.submit(1)
        _ = try client.peer.next(.accepted)

        let next = try await succeed(cluster, reading: state.current.commits)
        let accepted = try client.returning(to: next).peer.next(.accepted)
        #expect(try accepted.read { reader throws(WireError) in try reader.uint64("sequence") } == 1)
        try await next.stop()
    }

    @Test(arguments: [
        (" was not run: the actor 1-1 was killed", "actor_ended_before_call"),
        (
            " may have begun, but the rest of it was not run: the actor 1-1 has ended",
            "actor_ended_during_call"
        ),
        (" was not run: task 1-1, which it depends on, failed", ""),
    ])
    func aStoredOutcomeWithoutACodeGetsThatOfItsWording(words: String, code: String) async throws {
        let cluster = try await TestCluster(state: state)
        let (worker, client) = (try TestWorker(cluster).connected(), try TestClient(cluster).connected())
        client.submit(1)
        try client.peer.flush()
        let assignment = try worker.assignment()
        let detail = "task \(assignment.head.attempt.task)\(words)"
        let summary = try NeutralValue.map([NeutralPair(.string("task"), .string("1-1"))]).encoded()
        worker.finish(
            assignment, status: .exception, reason: .dependencyFailed, [7], detail: detail, summary: summary)
        try worker.peer.flush()
        _ = try client.outcome()

        let next = try await succeed(cluster, reading: state.current.commits)
        let restored = try client.returning(to: next).expectedOutcome(1)
        let facts = try NeutralValue(decoding: try #require(restored.parts.last).bytes)
        #expect(facts["code"]?.string ?? "" == code)
        #expect(facts["task"]?.string == "1-1")
        #expect(restored.detail == detail)
        #expect(restored.value == [7])
        try await next.stop()
    }

    @Test func aRestoredOutcomeNamesItsBackend() async throws {
        let cluster = try await TestCluster(state: state)
        let engines = try ["dask", "ray"].map {
            try TestWorker(cluster, offers: [Field("backend", .string($0), matters: true)]).connected()
        }
        let client = try TestClient(cluster).connected()
        client.defineOptions(1, [Field("backend", .string("ray"), matters: true)])
        client.submit(1, options: 1)
        try client.peer.flush()
        engines[1].finish(try engines[1].assignment(), [1])
        try engines[1].peer.flush()
        _ = try client.outcome()

        let next = try await succeed(cluster, reading: state.current.commits)
        let returned = try client.returning(to: next)
        let number = try returned.expectedOutcome(1).head.choice.backend
        let names = try returned.peer.next(.backends).read { reader throws(WireError) in
            try reader.backendNames()
        }
        #expect(names.first { $0.number == number }?.name == "ray")
        try await next.stop()
    }

    @Test func aWorkerKeepsAnOutcomeUntilItIsStored() async throws {
        let cluster = try await TestCluster(state: state)
        let (worker, client) = (try TestWorker(cluster).connected(), try TestClient(cluster).connected())
        client.submit(1)
        _ = try client.peer.next(.accepted)
        let (assignment, commits) = (try worker.assignment(), state.current.appended.count)
        state.change { $0.isStalled = true }
        worker.finish(assignment, [1])
        try worker.peer.turn("the commit") { _ in state.current.appended.count > commits }
        // The scheduler considers it every 50 ms.
        let later = state.current.lastTurn + .milliseconds(200)
        try worker.peer.turn("further turns") { _ in state.current.lastTurn > later }
        #expect(!worker.peer.records.contains { $0.type == .recorded })
        state.change { $0.isStalled = false }
        _ = try worker.peer.next(.recorded)
        try await cluster.stop()
    }

    /// Lets the scheduler read all that the client has written, and then take a snapshot.
    private func takeSnapshot(after client: TestClient) throws {
        client.peer.link.beginRecord(.memory)
        client.peer.link.writer.uint64(1)
        client.peer.link.endRecord()
        _ = try client.peer.next(.memoryReport)
        state.change { $0.wantsSnapshot = true }
        try client.peer.turn("the snapshot") { _ in !state.current.wantsSnapshot }
    }

    private func succeed(_ cluster: TestCluster, reading commits: [[UInt8]]) async throws -> TestCluster {
        try await cluster.stop()
        state.change { $0.commits = commits }
        return try await TestCluster(state: state)
    }
}

extension TestClient {
    private init(returned peer: TestPeer) { self.peer = peer }

    fileprivate func returning(to cluster: TestCluster) throws -> TestClient {
        TestClient(returned: try TestPeer(cluster, role: .client, fields: [], session: session).connected())
    }

    fileprivate func expectedOutcome(_ sequence: UInt64) throws -> TestOutcome {
        peer.link.beginRecord(.expect)
        peer.link.writer.uint64(sequence)
        peer.link.endRecord()
        return try outcome()
    }
}
