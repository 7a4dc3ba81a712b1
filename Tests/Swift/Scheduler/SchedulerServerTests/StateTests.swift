import Posix
import SchedulerCore
import SchedulerServer
import SessionTransport
import TaskModel
import TestSupport
import TestTraits
import Testing
import Wire

/// What a scheduler stores, and the batches that it keeps.
@Suite(.exclusive) struct StateTests {
    @Test func aSnapshotMayHaveMoreFunctionsThanAClientAtOnce() async throws {
        let (state, count) = (try TestState(), 16_385)
        let first = try await TestCluster(state: state) { $0.unservableGrace = nil }
        let client = try TestClient(first).connected()
        for number in 1...UInt32(count) {
            client.define(number, .pickle, [1])
            client.submit(UInt64(number), function: number)
            client.forgetFunction(number)
        }
        _ = try client.ask(.list)
        state.change { $0.wantsSnapshot = true }
        try await eventually("the snapshot") { !state.current.wantsSnapshot }
        try await first.stop()

        let second = try await TestCluster(state: state)
        try await eventually("the tasks") { try await second.control.status().tasks.ready == count }
        try await second.stop()
    }

    @Test func aRepairSkipsOnlyTheEntryThatCannotBeUsed() async throws {
        let state = try TestState()
        let first = try await TestCluster(state: state) { $0.unservableGrace = nil }
        let client = try TestClient(first).connected()
        client.submit(1)
        _ = try client.peer.next(.accepted)
        try await first.stop()
        // An entry that closes an unknown session, in the commit of the submission and before it.
        state.change { content in
            let commit = content.commits.removeLast()
            var writer = ByteWriter()
            writer.raw(Array(commit[..<8]) + [2, 0, 0, 8, 0, 0, 0])
            writer.uint64(99)
            writer.raw(Array(commit[8...]))
            writer.patch(UInt32(writer.count), at: 4)
            content.commits.append(writer.take())
        }

        let error = await #expect(throws: TransportError.self) { try await TestCluster(state: state) }
        #expect("\(try #require(error))".contains("--state-repair"))
        // One start with the flag is enough.
        for repairs in [true, false] {
            let next = try await TestCluster(state: state) { $0.repairsState = repairs }
            try await eventually("the task") { try await next.control.status().tasks.ready == 1 }
            try await next.stop()
        }
    }

    @Test func aBatchIsSaidToBeDroppedOnlyWhenThatIsStored() async throws {
        let state = try TestState()
        let cluster = try await TestCluster(state: state) { $0.unservableGrace = nil }
        try TestClient(cluster, batch: "night").connected().leaveTask()
        try await eventually("the client has left") { try await cluster.control.status().clients == 0 }
        let client = try TestClient(cluster).connected()
        state.change { $0.isStalled = true }
        client.write(BatchRequest(number: 7, .forget, name: "night"))
        // Later requests overtake it, also in a later turn.
        #expect(try [client.ask(.list), client.ask(.list)] == [0, 0])
        state.change { $0.isStalled = false }
        #expect(try client.answeredRequest() == 7)
        try await cluster.stop()
    }

    @Test func aDurableClientIsWelcomedOnlyWhenItsSessionIsStored() async throws {
        let state = try TestState()
        let cluster = try await TestCluster(state: state)
        let passing = try TestClient(cluster, fields: [Field("durability", .string("none"))]).connected()
        state.change { $0.isStalled = true }
        let (client, before) = (try TestClient(cluster), state.current.commits.count)
        try client.peer.turn("the commit of the session") { _ in state.current.commits.count > before }
        _ = try passing.ask(.list)
        try client.peer.flush()
        #expect(client.peer.welcome == nil)
        state.change { $0.isStalled = false }
        _ = try client.connected()
        try await cluster.stop()
    }

    @Test func aTaskWithOptionsOfANewerReleaseIsNotRestoredWithoutThem() async throws {
        let state = try TestState()
        let first = try await TestCluster(state: state) { $0.unservableGrace = nil }
        let client = try TestClient(first).connected()
        client.defineOptions(1, [Field("idempotent", .flag(false), matters: true)])
        client.submit(1, options: 1)
        _ = try client.peer.next(.accepted)
        try await first.stop()
        state.change {
            $0.commits = $0.commits.map { $0.replacing("idempotent".utf8, with: "unheard_of".utf8) }
        }
        let error = await #expect(throws: TransportError.self) { try await TestCluster(state: state) }
        #expect("\(try #require(error))".contains("unheard_of"))
    }

    @Test func definitionsMayBeRepeatedAtTheirLimits() async throws {
        let cluster = try await TestCluster()
        let client = try TestClient(cluster).connected()
        for _ in 0..<2 {
            for number in 1...4_096 { client.defineOptions(UInt32(number), []) }
            for number in 0..<64 { client.setUp(function: 0, [UInt8(number)]) }
        }
        #expect(try client.ask(.list) == 0)
        try await cluster.stop()
    }

    @Test func aClientWithALongLeaseHasThatLongToReturn() async throws {
        let state = try TestState()
        let first = try await TestCluster(state: state)
        let clients = try [[Field("lease_ms", .unsigned(3_600_000))], []].map {
            try TestClient(first, fields: $0).connected()
        }
        try await first.stop()
        let acceptor = try Acceptor(
            AcceptorConfiguration(addresses: [], epoch: Epoch(0)), context: first.context)
        var loop = try SchedulerLoop(
            SchedulerConfiguration(name: "test", addresses: []), acceptor: acceptor, store: TestStore(state),
            now: .origin)
        var kept: [[Bool]] = []
        for seconds: Int64 in [0, 0, 600, 3_601] {
            loop.turn(at: Instant.origin + Interval.seconds(seconds))
            kept.append(clients.map { loop.core.session($0.session) != nil })
        }
        #expect(kept == [[true, true], [true, true], [true, false], [false, false]])
    }

    @Test func restoredSessionsThatAreDoneGiveWayInTheFirstTurnOfALeader() async throws {
        let state = try TestState()
        let first = try await TestCluster(state: state)
        let done = try TestClient(first, batch: "old").connected()
        done.submit(1)
        done.cancel(1)
        _ = try done.outcome()
        try done.peer.close()
        try await eventually("the client has left") { try await first.control.status().clients == 0 }
        try await first.stop()

        var configuration = SchedulerConfiguration(name: "test", addresses: [])
        configuration.askedLeftSessionsMax = 1
        let acceptor = try Acceptor(
            AcceptorConfiguration(addresses: [first.address], epoch: Epoch(0)), context: first.context)
        var loop = try SchedulerLoop(
            configuration, acceptor: acceptor, store: TestStore(state), now: MonotonicClock.now)
        let client = try TestClient(first, batch: "new")
        // The first turn only reads the state, so the hello waits for the one that begins to lead.
        try client.peer.turn("an answer") { peer in
            loop.turn(at: MonotonicClock.now)
            return peer.welcome != nil || peer.refusal != nil
        }
        #expect(client.peer.refusal?.message == nil)
        #expect(loop.core.session(done.session) != nil)
    }

    @Test func aReleaseInABatchSkipsTheNumbersWithoutTasks() async throws {
        let cluster = try await TestCluster(state: try TestState()) { $0.unservableGrace = nil }
        let first = try TestClient(cluster, batch: "night").connected()
        try first.leaveTask()
        try await eventually("the client has left") { try await cluster.control.status().clients == 0 }
        let client = try TestClient(cluster, fields: [], session: first.session).connected()
        // Each claims that the store has lost so many tasks. No loop over their numbers would end in time.
        for step: UInt64 in 1...1_024 {
            client.peer.link.beginRecord(.expect)
            client.peer.link.writer.uint64(step << 27)
            client.peer.link.endRecord()
        }
        client.release(1, count: .max)
        #expect(try client.ask(.list) == 0)
        try await cluster.stop()
    }

    @Test func aClientThatHasLeftItsBatchTakesNoPlaceOfAClient() async throws {
        let cluster = try await TestCluster { $0.unservableGrace = nil }
        for _ in 0...Limits.sessionsMax { try TestClient(cluster, batch: "night").connected().leaveTask() }
        try await eventually("the clients have left") { try await cluster.control.status().clients == 0 }
        #expect(try await cluster.control.status().tasks.ready == Limits.sessionsMax + 1)
        _ = try TestClient(cluster).connected().ask(.forget, "night")
        #expect(try await cluster.control.status().tasks.ready == 0)
        try await cluster.stop()
    }

    @Test func aSessionThatIsOnlyKeptForItsResultsLosesItsFunctionsEverywhere() async throws {
        let (state, definition) = (try TestState(), [UInt8](repeating: 0xAB, count: 64))
        let first = try await TestCluster(state: state)
        let worker = try TestWorker(first).connected()
        let client = try TestClient(first, batch: "web").connected()
        client.define(1, .pickle, definition)
        client.submit(1, function: 1)
        try client.peer.flush()
        try client.peer.close()
        worker.finish(try worker.assignment(), [1])
        let forgotten = try worker.peer.next(.forgetSession)
        #expect(
            try forgotten.read { reader throws(WireError) in try reader.uint64("session") }
                == client.session.rawValue)
        try await first.stop()

        // First from the commits, then from the snapshot of those.
        for _ in 0..<2 {
            let next = try await TestCluster(state: state)
            try await eventually("the result") { try await next.control.status().tasks.kept == 1 }
            state.change { $0.wantsSnapshot = true }
            try await eventually("the snapshot") { !state.current.wantsSnapshot }
            #expect(!state.current.commits.contains { $0.contains(definition) })
            try await next.stop()
        }
    }
}

extension TestClient {
    fileprivate init(
        _ cluster: TestCluster, fields: [Field], session: SessionID = SessionID(randomUInt64())
    ) throws {
        let python = [Field("python", .string("3.11")), Field("cloudpickle", .string("3.1.2"))]
        peer = try TestPeer(cluster, role: .client, fields: python + fields, session: session)
    }

    fileprivate init(_ cluster: TestCluster, batch: String) throws {
        try self.init(cluster, fields: [Field("batch", .string(batch)), Field("detached", .flag(true))])
    }

    /// Submits a task and closes, so that the session is left to its batch.
    fileprivate func leaveTask() throws {
        submit(1)
        try peer.flush()
        try peer.close()
    }

    fileprivate func write(_ request: BatchRequest) {
        peer.link.beginRecord(.batches)
        request.encode(into: &peer.link.writer)
        peer.link.endRecord()
    }

    /// The number of the request that the next answer is for.
    fileprivate func answeredRequest() throws -> UInt64 {
        try peer.next(.batchReport).read { reader throws(WireError) in try reader.uint64("request") }
    }

    /// Sends a request with the number 0, and returns the number of the next answer.
    fileprivate func ask(_ verb: BatchRequest.Verb, _ name: String = "") throws -> UInt64 {
        write(BatchRequest(number: 0, verb, name: name))
        return try answeredRequest()
    }
}
