import Foundation
import Isthmus
import IsthmusLifecycle
import Logging
import ServiceLifecycle
import TestSupport
import TestTraits
import Testing

/// Generated methods of a pool, and its life as a part of a service.
@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct TypedPoolTests {
    private typealias Pool = ActorPool<Depot.Classifier>

    private let v1 = Depot.Classifier.make(weights: "v1", size: 5)
    private let missing = Depot.Classifier.make(weights: "missing")

    /// Makes the calls wait for the only actor, in their order, and then lets it take them.
    private func queued(
        in pool: Pool, _ calls: [@Sendable () async throws -> Depot.Label],
        meanwhile: () async throws -> Void = {}
    ) async throws -> [Depot.Label?] {
        let (began, gate) = (Marker(), Marker())
        let held = Task { try await pool.hold(began: began.path, gate: gate.path) }
        try await eventually("the actor is busy") { began.isThere }
        var tasks: [Task<Depot.Label, any Error>] = []
        for call in calls {
            tasks.append(Task { try await call() })
            try await eventually("it waits") { try await pool.actorPool.status.waitingCalls == tasks.count }
        }
        try await meanwhile()
        _ = FileManager.default.createFile(atPath: gate.path, contents: nil)
        try await held.value
        var labels: [Depot.Label?] = []
        for task in tasks { labels.append(try? await task.value) }
        return labels
    }

    @Test func `Callers pass single values, which share the batches that Python declares`() async throws {
        let python = try IsthmusService.depot()
        let pool = python.pool(v1, size: 1, serving: ServingOptions(maximumWaiting: 6))
        try await python.started()
        #expect(try await pool.actorPool.status.ready == 1)

        func classify(_ order: Int) -> @Sendable () async throws -> Depot.Label {
            { try await pool.classify(invoice: .init(order: order, total: 0)) }
        }
        let labels = try await queued(in: pool, [1, 2, 5, 10, 0, 3].map(classify)) {
            let error = await #expect(throws: IsthmusError.self) { try await pool.version() }
            #expect(error?.code == .poolFull)
            #expect(error?.httpStatus == 503)
        }
        #expect(labels.map { $0?.text } == ["v1:10", "v1:5", "v1:2", "v1:1", nil, "v1:3"])
        #expect(labels[0]?.batch == 4)

        var letters: [String] = []
        for try await letter in try await pool.spell(text: "tea") { letters.append(letter) }
        #expect(letters == ["t", "e", "a"])
        try await python.client.close()
    }

    @Test func `A method of a pool is a task, a job and a step`() async throws {
        let python = try IsthmusService.depot()
        let pool = python.pool(v1, size: 1)
        #expect(pool.status.size == 0)
        #expect(throws: IsthmusError.self) { try pool.checkHealth() }
        try await python.started()
        try pool.checkHealth()
        let invoice = try await python.submit(Depot.invoice(order: 2))
        #expect(try await python.submit(pool.classify(invoice: invoice)).value.text == "v1:5")
        let job = try await python.enqueue(pool.cut(text: "green", suffix: "!", length: 3))
        #expect(try await job.result().text == "gre!")
        let failing = try await python.submit(pool.classify(invoice: .init(order: 0, total: 0)))
        let error = await #expect(throws: IsthmusError.self) { try await failing.value }
        #expect(error?.pythonException?.isInstance(of: "ZeroDivisionError") == true)

        let steps = TaskCall<[String]>(.swift("poolSteps"))
        #expect(try await python.enqueue(steps).result() == ["v1:2", "v1"])
        try await pool.replace(with: Depot.Classifier.make(weights: "v2"))
        #expect(try await python.enqueue(steps).result() == ["v2:2", "v2"])
        try await python.client.close()
    }

    @Test func `The programs that share a pool follow its replacement, and no call fails`() async throws {
        let python = try await IsthmusService.depot().started()
        let (client, serving) = (try await python.client, ServingOptions(name: "labels"))
        let first = try await client.pool(v1, size: 2, serving: serving)
        let second = try await client.pool(v1, size: 2, serving: serving)
        await #expect(throws: IsthmusError.self) { try await first.replace(with: missing) }
        #expect(try await client.actors().count == 2)

        let v2 = Depot.Classifier.make(weights: "v2")
        async let replaced: Void = first.replace(with: v2)
        try await eventually("the other program follows") { try await second.version() == "v2" }
        try await replaced
        #expect(try await client.actors().compactMap(\.name).sorted() == ["labels-0.1", "labels-1.1"])
        #expect(try await client.pool(v2, size: 2, serving: serving).version() == "v2")
        await #expect(throws: IsthmusError.self) { try await client.pool(v1, size: 2, serving: serving) }

        try await second.replace(with: v1)
        #expect(try await first.version() == "v1")
        try await first.kill()
        await client.close()
    }

    @Test func `Calls share a batch only if their other arguments are equal`() async throws {
        let python = try await IsthmusService.depot().started()
        let pool = try await python.client.pool(v1, size: 1)
        let labels = try await queued(
            in: pool,
            [
                { try await pool.cut(text: "green", suffix: "!") },
                { try await pool.cut(text: "black", suffix: "?") },
                { try await pool.cut(text: "white", suffix: ".", length: 4) },
            ])
        #expect(labels.map { $0?.text } == ["gr!", "bl?", "whit."])
        #expect(labels.map { $0?.batch } == [2, 2, 1])

        let error = await #expect(throws: IsthmusError.self) {
            try await python.client.pool(v1, size: 1, serving: ServingOptions(batching: ["version": 2]))
        }
        #expect(error?.description.contains("version, which is not a batched method") == true)
        try await python.client.close()
    }

    @Test func `A list that is no column is a setting of the whole batch`() async throws {
        let python = try await IsthmusService.depot().started()
        let pool = try await python.client.pool(v1, size: 1)
        let labels = try await queued(
            in: pool,
            [
                { try await pool.choose(labels: ["even", "odd"], text: "tea", ends: ["!"]) },
                { try await pool.choose(labels: ["even", "odd"], text: "mate", ends: ["!"]) },
                { try await pool.choose(labels: ["any"], text: "tea", ends: ["!"]) },
                { try await pool.choose(labels: ["any"], text: "tea", ends: ["?"]) },
            ])
        #expect(labels.map { $0?.text } == ["odd!", "even!", "any!", "any?"])
        #expect(labels.map { $0?.batch } == [2, 2, 1, 1])
        try await python.client.close()
    }

    @Test func `An untyped pool refuses a marked method that it would call wrongly`() async throws {
        let python = try await IsthmusService.depot().started()
        let client = try await python.client
        let plain = try await client.actorPool(.python("depot:Ruler"), size: 1)
        var error = await #expect(throws: IsthmusError.self) {
            try await plain.call("measure", "tea", as: [Int].self).value
        }
        #expect(error?.description.contains(#"{"measure": 4}"#) == true)
        await #expect(throws: IsthmusError.self) { try await plain.ready() }
        try await plain.kill()

        let named = try await client.actorPool(
            .python("depot:Ruler"), size: 1, serving: ServingOptions(batching: ["measure": 4]))
        #expect(try await named.call("measure", "tea", as: Int.self).value == 3)
        try await named.kill()

        let serving = ServingOptions(batching: ["classify": 4, "cut": 8, "choose": 8])
        let mixed = try await client.actorPool(.python("depot:Classifier"), "v1", size: 1, serving: serving)
        error = await #expect(throws: IsthmusError.self) { try await mixed.ready() }
        #expect(error?.description.contains("is batched and has settings") == true)
        try await python.client.close()
    }

    @Test func `A pool keeps its version and size when the cluster restarts, and ends after the server`()
        async throws
    {
        struct Server: Service {
            let pool: Pool

            func run() async throws {
                try await gracefulShutdown()
                #expect(try await pool.version() == "v2")
            }
        }
        let python = try IsthmusService.depot()
        let pool = python.pool(v1, size: 1)
        let group = ServiceGroup(
            services: [try await python.started(), Server(pool: pool)], logger: Logger(label: "test"))
        async let running: Void = group.run()

        try await pool.replace(with: Depot.Classifier.make(weights: "v2"))
        await #expect(throws: IsthmusError.self) { try await pool.replace(with: missing) }
        try await pool.resize(to: 2)
        #expect(try await pool.version() == "v2")

        // Only its callers learn that a later pool cannot load.
        let late = python.pool(missing, size: 1)
        await #expect(throws: IsthmusError.self) { try await late.version() }

        let cluster = try await python.submit(Depot.clusterProcess()).value
        try #require(cluster > 1 && cluster != getpid())
        kill(Int32(cluster), SIGKILL)
        try await eventually("the pool loads without a call", within: .seconds(100)) {
            guard let now = try? await python.submit(Depot.clusterProcess()).value else { return false }
            return now != cluster ? try await python.client.actors().count == 2 : false
        }
        #expect(try await pool.version() == "v2")
        await group.triggerGracefulShutdown()
        try await running
        await #expect(throws: IsthmusError.self) { try await pool.version() }
    }

    @Test(arguments: [true, false])
    func `A pool that cannot load stops the start, and leaves no actor`(waits: Bool) async throws {
        let python = try IsthmusService.depot()
        let pool = python.pool(missing, size: 2)
        let error = await #expect(throws: IsthmusError.self) {
            if waits { try await python.started() } else { try await python.run() }
        }
        #expect(error?.description.contains("FileNotFoundError") == true)
        if waits { #expect(try await python.client.actors().isEmpty) }
        try await python.client.close()
        withExtendedLifetime(pool) {}
    }

    @Test func `The cluster of a service that has only been started ends with its last reference`()
        async throws
    {
        func use() async throws -> Int {
            let python = try IsthmusService.depot()
            let pool = python.pool(v1, size: 1)
            let cluster = try await python.started().submit(Depot.clusterProcess()).value
            #expect(try await pool.version() == "v1")
            return cluster
        }
        let cluster = try await use()
        try await eventually("the cluster has ended") { kill(Int32(cluster), 0) != 0 }
    }
}
