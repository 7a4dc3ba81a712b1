// Creates and ends the actors of a pool.

import CoreMetrics
import Logging
import TaskModel
import Wire

extension Limits {
    /// How often the restarts of a pool's actors are counted, if the process has a backend for metrics.
    fileprivate static let poolRestartsInterval = Duration.seconds(1)
    /// After a probe that the scheduler has refused, or that was lost.
    fileprivate static let poolProbePause = Duration.milliseconds(100)
    /// How often a pool asks the scheduler about an actor that has never been ready.
    fileprivate static let poolStartInterval = Duration.seconds(1)
    /// An actor that has restarted so often without ever being ready cannot load.
    fileprivate static let poolFailedStartsMax = 3
}

/// What the actors of a pool are made from.
struct PoolVersion: Sendable {
    let constructor: TaskFunction
    let call: EncodedCall
}

final class PoolMembership: Sendable {
    private struct State {
        var version: PoolVersion
        var size: Int
        var isOver = false
    }

    private static let closed = IsthmusError.invalidOptions("the pool was closed or killed: make a new one")

    let dispatcher: PoolDispatcher
    let options: ActorOptions
    private let client: Client
    private let state: ClientMutex<State>
    /// One change of size or version at a time.
    private let turns = PythonTurns()

    init(
        _ client: Client, _ version: PoolVersion, size: Int, _ options: ActorOptions, serving: ServingOptions?
    )
        async throws
    {
        try Self.check(size: size)
        if let problem = serving?.problem { throw IsthmusError.invalidOptions(problem) }
        guard serving == nil || !client.lease.session.isDetached else {
            throw IsthmusError.invalidOptions(
                "the queue of a pool ends with this program, so a detached client has no `serving`")
        }
        (self.client, self.options) = (client, options)
        state = ClientMutex(State(version: version, size: size))
        dispatcher = PoolDispatcher(
            client.lease, concurrency: options.concurrency, serving: serving,
            name: options.name ?? version.constructor.shortName)
        let replicas = try await start(size, of: version, awaitsThem: false)
        dispatcher.state.withLock { _ in for replica in replicas { replica.role = .member } }
        if dispatcher.metrics != nil { countRestarts() }
    }

    private static func check(size: Int) throws(IsthmusError) {
        guard (1...Limits.poolSizeMax).contains(size) else {
            throw .invalidOptions("size is between 1 and \(Limits.poolSizeMax), not \(size)")
        }
    }

    private var members: [Replica] { dispatcher.state.withLock { $0.queue.members } }

    // MARK: Starting

    /// Creates actors that get no calls yet. If this throws, none of them is left.
    private func start(_ count: Int, of version: PoolVersion, awaitsThem: Bool) async throws -> [Replica] {
        var started: [Replica] = []
        do {
            var taken = Set(dispatcher.state.withLock { $0.queue.replicas.map(\.number) })
            for number in 0... where taken.insert(number).inserted {
                if started.count == count { break }
                var own = options
                own.name = options.name.map { "\($0)-\(number)" }
                let actor = try await client.createActor(version.constructor, version.call, own)
                let replica = Replica(actor, number: number)
                started.append(replica)
                dispatcher.state.withLock { state in
                    state.queue.replicas.append(replica)
                    if !dispatcher.session.isDetached { dispatcher.probe(replica) }
                }
            }
            if awaitsThem { try await awaitReady(started, besides: members) }
            if state.withLock({ $0.isOver }) { throw Self.closed }
            return started
        } catch {
            // In a Swift task of its own, because this one may be cancelled.
            await Task { [started] in await remove(started) }.value
            throw error
        }
    }

    func ready() async throws {
        // An actor without calls may have died unnoticed.
        dispatcher.state.withLock { state in
            for replica in state.queue.members where replica.load == 0 { dispatcher.probe(replica) }
        }
        try await awaitReady(nil, besides: [])
    }

    /// - Parameters:
    ///   - replicas: nil for whichever are the members.
    ///   - others: it is an error if these keep one from starting.
    private func awaitReady(_ replicas: [Replica]?, besides others: [Replica]) async throws {
        let began = ContinuousClock.now
        var asksAt = began + Limits.poolStartInterval
        while true {
            let (late, change) = try dispatcher.state.withLock { state in
                let late = (replicas ?? state.queue.members).filter { !$0.isReady }
                if let error = late.lazy.compactMap(\.end).first { throw error }
                for replica in late { dispatcher.probe(replica) }
                return (late, state.nextChange())
            }
            if late.isEmpty { return }
            await dispatcher.session.lendingSlot { await change.wait(within: Limits.poolProbePause) }
            try Task.checkCancellation()
            guard ContinuousClock.now >= asksAt else { continue }
            // An actor that is ending makes room soon.
            let holders = ContinuousClock.now - began >= Limits.heldUpDelay ? others : []
            for replica in dispatcher.state.withLock({ _ in late.filter { !$0.wasReady } }) {
                try await checkStart(of: replica, besides: holders)
            }
            asksAt = .now + Limits.poolStartInterval
        }
    }

    private func checkStart(of replica: Replica, besides others: [Replica]) async throws {
        let row = try await ServiceEndpoint(client, "actors", replica.actor.id).call("find").value
        if case .int(let restarts)? = row["restarts"], restarts >= Limits.poolFailedStartsMax {
            throw IsthmusError.executorCrashed(
                TaskFailure(
                    task: replica.actor.id, function: replica.actor.type, attempt: 0, worker: "",
                    detail:
                        "An actor of the pool has failed \(restarts) times in its constructor, and was never "
                        + "ready. The cluster's log has the causes", output: ""))
        }
        guard let why = row["held_up"]?.string, others.contains(where: { why.contains("\($0.actor.id) (") })
        else {
            return
        }
        throw IsthmusError.refused(
            TaskFailure(
                task: replica.actor.id, function: replica.actor.type, attempt: 0, worker: "",
                detail:
                    "A new actor of the pool \(why). The present actors stay; `resize(to:)` can make room",
                output: ""))
    }

    // MARK: Changing

    func resize(to size: Int) async throws {
        try Self.check(size: size)
        try await turns.enter()
        defer { turns.leave() }
        let (version, living) = (state.withLock { $0.version }, try await livingMembers())
        let added = try await start(max(size - living.count, 0), of: version, awaitsThem: true)
        state.withLock { $0.size = size }
        let kept = dispatcher.state.withLock { _ in
            // A busy one may have a long stream, behind which all later calls would wait.
            living.sorted { ($0.isReady ? 0 : 1, $0.load) < ($1.isReady ? 0 : 1, $1.load) }.prefix(size)
        }
        try await setMembers(kept + added)
    }

    /// The scheduler also knows of those that have ended without a call.
    private func livingMembers() async throws -> [Replica] {
        var living: [Replica] = []
        for replica in members where try await replica.actor.status() != nil { living.append(replica) }
        return living
    }

    func replace(with version: PoolVersion) async throws {
        try await turns.enter()
        defer { turns.leave() }
        let (present, size) = state.withLock { ($0.version.constructor, $0.size) }
        guard (present.kind, present.usesHints) == (version.constructor.kind, version.constructor.usesHints)
        else {
            throw IsthmusError.invalidOptions(
                "the waiting calls are encoded for \(present), so its successor has the same language and "
                    + "the same value of `hints`")
        }
        let (shipment, session) = (client.settings.shipment, dispatcher.session)
        let before = try await restartCounts()
        let formerFiles = present.kind == .python ? try shipment.restartIfChanged(in: session) : nil
        let started: [Replica]
        do {
            started = try await start(size, of: version, awaitsThem: true)
        } catch {
            // The present actors would otherwise get the code that has failed when they restart.
            if let formerFiles, !session.isOver {
                try shipment.restart(in: session, with: formerFiles)
                // In a Swift task of its own, because this one may be cancelled.
                try await Task { try await renewMembers(restartedSince: before) }.value
            }
            throw error
        }
        state.withLock { $0.version = version }
        try await setMembers(started)
    }

    private func restartCounts() async throws -> [String: Int] {
        var counts: [String: Int] = [:]
        for replica in members { counts[replica.actor.id] = try await replica.actor.status()?.restarts }
        return counts
    }

    /// Replaces the members that may have loaded the files of a version that has failed.
    private func renewMembers(restartedSince before: [String: Int]) async throws {
        let now = try await restartCounts()
        let kept = members.filter { now[$0.actor.id] == nil || now[$0.actor.id] == before[$0.actor.id] }
        guard kept.count < members.count else { return }
        let version = state.withLock { $0.version }
        try await setMembers(kept + start(members.count - kept.count, of: version, awaitsThem: true))
    }

    /// The former members leave even if the caller does not wait for that.
    private func setMembers(_ members: [Replica]) async throws {
        let leaving = dispatcher.update { state, _, _ in
            let leaving = state.queue.members.filter { old in !members.contains { $0 === old } }
            for replica in leaving { replica.role = .leaving }
            for replica in members { replica.role = .member }
            return leaving
        }
        dispatcher.kinds.withLock { $0 = [:] }
        let left = Promise<Void>()
        Task.detached { [self] in
            await withDiscardingTaskGroup { group in
                for replica in leaving { group.addTask { await self.retire(replica) } }
            }
            left.resolve(.success(()))
        }
        await dispatcher.session.lendingSlot { await left.wait() }
        try Task.checkCancellation()
    }

    /// It does not wait for streams, because the caller may be the one who reads them.
    private func retire(_ replica: Replica) async {
        await wait { replica.load == replica.longTasks }
        guard dispatcher.state.withLock({ _ in replica.load > 0 }) else { return await remove([replica]) }
        Task.detached { [self] in
            await wait { replica.load == 0 }
            await remove([replica])
        }
    }

    private func wait(until isOver: () -> Bool) async {
        while let change = dispatcher.state.withLock({ isOver() ? nil : $0.nextChange() }) {
            await change.wait()
        }
    }

    // MARK: Ending

    private func remove(_ replicas: [Replica]) async {
        for replica in replicas {
            do {
                try await replica.actor.end()
            } catch {
                guard options.outlivesClient else { continue }
                dispatcher.session.logger.warning(
                    "the \(replica.actor) has left its pool, but lives on: \(error)")
            }
        }
        dispatcher.state.withLock {
            $0.queue.replicas.removeAll { gone in replicas.contains { $0 === gone } }
        }
    }

    func kill() async throws { try await end { try await $0.kill() } }

    private func end(_ one: (RemoteActor) async throws -> Bool) async throws {
        state.withLock { $0.isOver = true }
        let replicas = dispatcher.state.withLock { state in
            state.isPaused = true
            return state.queue.replicas
        }
        defer { dispatcher.update { state, _, _ in state.isPaused = false } }
        for replica in replicas {
            _ = try await one(replica.actor)
            dispatcher.state.withLock { _ in replica.health = .ended(Self.closed) }
        }
    }

    func close() async throws {
        let calls = dispatcher.state.withLock { $0.queue.openCalls }
        for call in calls where call.isStream { dispatcher.cancel(call, running: true) }
        for call in calls {
            await dispatcher.session.lendingSlot { await call.entry.ended() }
            try Task.checkCancellation()
        }
        for replica in dispatcher.state.withLock({ $0.queue.replicas }) {
            try await replica.actor.awaitCalls()
        }
        try await end { try await $0.end() }
    }

    private func countRestarts() {
        Task.detached { [weak self] in
            // The sleep only throws when this is cancelled.
            while (try? await Task.sleep(for: Limits.poolRestartsInterval)) != nil, let self,
                !self.dispatcher.session.isOver, self.dispatcher.state.withLock({ $0.queue.hasLivingMember })
            {
                for replica in self.members {
                    // A later look makes up for one that fails.
                    guard let count = try? await replica.actor.status()?.restarts else { continue }
                    let before = self.dispatcher.state.withLock { _ in
                        exchange(&replica.restarts, with: count)
                    }
                    // The count begins anew after a failover.
                    self.dispatcher.metrics?.restarts.increment(by: count < before ? count : count - before)
                }
            }
        }
    }
}

extension PoolDispatcher.State {
    fileprivate mutating func nextChange() -> Promise<Void> {
        let next = change ?? Promise()
        change = next
        return next
    }
}
