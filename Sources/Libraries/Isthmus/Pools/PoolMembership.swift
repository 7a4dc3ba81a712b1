// Creates and ends the actors of a pool.

import Logging
import Posix
import TaskModel
import Wire

extension Limits {
    /// After a probe that the scheduler has refused, or that was lost.
    fileprivate static let poolProbePause = Duration.milliseconds(100)
    /// A failure that is reported so soon after a wait has begun may have a cause that was mended before.
    fileprivate static let poolStaleFailureTime = Duration.seconds(1)
    /// How often the programs that share a pool look for a new version.
    fileprivate static let poolFollowInterval = Duration.milliseconds(500)
}

final class PoolMembership: Sendable {
    private static let closed = IsthmusError.invalidOptions("the pool was closed or killed: make a new one")

    let dispatcher: PoolDispatcher
    let options: ActorOptions
    let client: Client
    let address: PoolAddress
    private let plan: PoolPlan
    private let label: PoolLabel
    private let stage = ClientMutex((isClosing: false, isOver: false))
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
        self.client = client
        self.options = options
        address = PoolAddress(
            identity: serving?.name ?? serving?.identity ?? "\(randomUInt64())", version.constructor,
            batching: serving?.batching ?? [:])
        plan = PoolPlan(version, size: size, options, serving)
        SessionValueAttempt.current?.add(plan)
        label = PoolLabel(
            serving?.name ?? options.name ?? version.constructor.shortName, in: client.lease.session)
        dispatcher = PoolDispatcher(
            client.lease, options, serving: serving, name: label.text)
        if isShared, let generation = try await laterGeneration()?.pool?.generation {
            plan.replace(with: plan.version.renumbered(generation, foreignDigest: plan.version.foreignDigest))
        }
        let replicas = try await start(plan.size, of: plan.version, awaitsThem: false)
        dispatcher.state.withLock { _ in for replica in replicas { replica.role = .member } }
        if isShared { followOtherPrograms() }
    }

    /// Whether other programs may use its actors too.
    var isShared: Bool { dispatcher.serving?.name != nil }
    var isClosing: Bool { stage.withLock { $0.isClosing } }

    func refusal(_ detail: String) -> IsthmusError {
        .refused(
            TaskFailure(task: "", function: label.text, attempt: 0, worker: "", detail: detail, output: ""))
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
            // The generations of a shared pool differ in their names.
            var taken = Set(isShared ? [] : dispatcher.state.withLock { $0.queue.replicas.map(\.number) })
            for number in 0... where taken.insert(number).inserted {
                if started.count == count { break }
                let actor = try await actor(number, of: version)
                let replica = Replica(actor, number: number, version: version)
                started.append(replica)
                dispatcher.state.withLock { state in
                    state.queue.replicas.append(replica)
                    if !dispatcher.session.isDetached { dispatcher.probe(replica) }
                }
                watch(replica)
            }
            if awaitsThem { try await awaitReady(started, besides: members) }
            if stage.withLock({ $0.isOver }) { throw Self.closed }
            return started
        } catch {
            // In a Swift task of its own, because this one may be cancelled.
            let endsThem = !isShared || (awaitsThem && version.foreignDigest == nil)
            await Task { [started] in await remove(started, endsThem: endsThem) }.value
            throw error
        }
    }

    private func actor(_ number: Int, of version: PoolVersion) async throws -> RemoteActor {
        var own = options
        if dispatcher.serving != nil {
            own.pool = PoolMember(id: address.id, generation: version.generation, size: plan.size)
        }
        if let name = dispatcher.serving?.name {
            let suffix = version.generation == 0 ? "" : ".\(version.generation)"
            return try await version.sharedActor(named: "\(name)-\(number)\(suffix)", own, client)
        }
        own.name = options.name.map { "\($0)-\(number)" }
        return try await client.createActor(version.constructor, version.call, own, code: version.code)
    }

    func ready() async throws {
        // The news of an actor that has just died may still be on its way.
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
        var restartsAtFirst: [String: Int] = [:]
        while true {
            let (late, change) = try dispatcher.state.withLock { state in
                let late = (replicas ?? state.queue.members).filter { !$0.isReady }
                if let error = late.lazy.compactMap(\.end).first { throw error }
                for replica in late { dispatcher.probe(replica) }
                return (late.map { (actor: $0.actor, report: $0.report) }, state.nextChange())
            }
            if late.isEmpty { return }
            // An actor that is ending makes room soon.
            let holders = ContinuousClock.now - began >= Limits.heldUpDelay ? others : []
            for (actor, report) in late {
                let isEarly = ContinuousClock.now - began < Limits.poolStaleFailureTime
                let before = (isEarly ? nil : restartsAtFirst[actor.id]) ?? report.restarts
                restartsAtFirst[actor.id] = before
                if report.keepsFailing, report.restarts > before { throw report.failure(of: actor) }
                if let why = report.heldUp, holders.contains(where: { why.contains("\($0.actor.id) (") }) {
                    throw refusal(
                        "A new actor of the pool \(why). The present actors stay; `resize(to:)` can make room"
                    )
                }
            }
            await dispatcher.session.lendingSlot { await change.wait(within: Limits.poolProbePause) }
            try Task.checkCancellation()
        }
    }

    // MARK: Changing

    func resize(to size: Int) async throws {
        try Self.check(size: size)
        guard !isShared else {
            throw IsthmusError.invalidOptions(
                "a pool with a name keeps its size, because each program says how many actors it uses: make "
                    + "a pool with the same name and another size")
        }
        let turn = try await turns.enter()
        defer { turns.leave(turn) }
        let living = try await livingMembers()
        let added = try await start(max(size - living.count, 0), of: plan.version, awaitsThem: true)
        plan.resize(to: size)
        let kept = dispatcher.state.withLock { _ in
            // A busy one may have a long stream, behind which all later calls would wait.
            living.sorted { ($0.isReady ? 0 : 1, $0.load) < ($1.isReady ? 0 : 1, $1.load) }.prefix(size)
        }
        try await setMembers(kept + added)
    }

    /// It asks, because the news of an actor that was just killed may still be on its way.
    private func livingMembers() async throws -> [Replica] {
        var living: [Replica] = []
        for replica in members where try await replica.actor.status() != nil { living.append(replica) }
        return living
    }

    func replace(with constructor: TaskFunction, _ call: EncodedCall) async throws {
        let turn = try await turns.enter()
        defer { turns.leave(turn) }
        if isShared { try await follow() }
        let present = plan.version.constructor
        guard (present.kind, present.usesHints) == (constructor.kind, constructor.usesHints) else {
            throw IsthmusError.invalidOptions(
                "the waiting calls are encoded for \(present), so its successor has the same language and "
                    + "the same value of `hints`")
        }
        let (shipment, session) = (client.settings.shipment, dispatcher.session)
        let formerFiles = present.kind == .python ? try shipment.restartIfChanged(in: session) : nil
        let version = PoolVersion(constructor, call, shipment.code, generation: plan.version.generation + 1)
        let started: [Replica]
        do {
            started = try await start(plan.size, of: version, awaitsThem: true)
        } catch {
            // The client's tasks would otherwise go on with the code that has failed.
            if let formerFiles, !session.isOver { try shipment.restart(in: session, with: formerFiles) }
            throw error
        }
        plan.replace(with: version)
        try await setMembers(started)
    }

    /// Describes the actors that another program's `replace` has made ready; nil if there are none.
    private func laterGeneration() async throws -> ActorAbout? {
        let answering = try await client.actors().filter { $0.endedCalls > 0 }.map(\.actor.about)
        let generations = Dictionary(grouping: answering.filter { $0.pool?.id == address.id }) {
            $0.pool?.generation ?? 0
        }
        return generations.filter {
            $0.key > plan.version.generation && $0.value.count >= $0.value[0].pool?.size ?? 0
        }
        .max { $0.key < $1.key }?.value[0]
    }

    private func follow() async throws {
        guard let about = try await laterGeneration(), let pool = about.pool else { return }
        let version = plan.version.renumbered(pool.generation, foreignDigest: about.version)
        let found = try await start(min(plan.size, pool.size), of: version, awaitsThem: true)
        plan.replace(with: version)
        try await setMembers(found)
    }

    private func followOtherPrograms() {
        let session = client.sessionNumber
        // Sleeping and entering throw only on cancellation, and nothing cancels this Swift task.
        Task.detached { [weak self] in
            while (try? await Task.sleep(for: Limits.poolFollowInterval)) != nil {
                guard let self, !stage.withLock({ $0.isOver }), !dispatcher.session.isOver,
                    client.sessionNumber == session, let turn = try? await turns.enter()
                else { return }
                // The next round tries again, and the calls report a pool that has no actors.
                try? await follow()
                turns.leave(turn)
            }
        }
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
        guard dispatcher.state.withLock({ _ in replica.load > 0 }) else { return await release(replica) }
        Task.detached { [self] in
            await wait { replica.load == 0 }
            await release(replica)
        }
    }

    /// The program that has replaced an actor ends it, once the calls of jobs and other programs have left.
    private func release(_ replica: Replica) async {
        let endsIt = plan.version.foreignDigest == nil
        // This runs in a detached Swift task, so no sleep is cancelled. If the status cannot be read, the
        // wait ends, and a call that the actor still has fails with an error.
        if endsIt, dispatcher.serving != nil, dispatcher.state.withLock({ _ in replica.isReady }) {
            if isShared { try? await Task.sleep(for: Limits.poolFollowInterval * 2) }
            while let status = try? await replica.actor.status(), status.isRunning,
                status.waitingCalls + status.runningCalls > 0
            {
                try? await Task.sleep(for: Limits.poolProbePause)
            }
        }
        await remove([replica], endsThem: endsIt)
    }

    private func wait(until isOver: () -> Bool) async {
        while let change = dispatcher.state.withLock({ isOver() ? nil : $0.nextChange() }) {
            await change.wait()
        }
    }

    // MARK: Ending

    private func remove(_ replicas: [Replica], endsThem: Bool) async {
        for replica in replicas where endsThem {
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
        stage.withLock { $0.isOver = true }
        label.release()
        let replicas = dispatcher.state.withLock { state in
            state.isPaused = true
            return state.queue.replicas
        }
        defer { dispatcher.update { state, _, _ in state.isPaused = false } }
        for replica in replicas {
            _ = try await one(replica.actor)
            dispatcher.state.withLock { _ in
                replica.health = .ended(Self.closed)
                if isShared { replica.refusal = Self.closed }
            }
        }
    }

    func close() async throws {
        stage.withLock { $0.isClosing = true }
        let calls = dispatcher.state.withLock { $0.queue.openCalls }
        for call in calls where call.isStream { dispatcher.cancel(call, running: true) }
        for call in calls {
            await dispatcher.session.lendingSlot { await call.entry.ended() }
            try Task.checkCancellation()
        }
        for replica in dispatcher.state.withLock({ $0.queue.replicas }) {
            try await replica.actor.awaitCalls()
        }
        try await end { if isShared { false } else { try await $0.end() } }
    }
}

extension PoolDispatcher.State {
    fileprivate mutating func nextChange() -> Promise<Void> {
        let next = change ?? Promise()
        change = next
        return next
    }
}
