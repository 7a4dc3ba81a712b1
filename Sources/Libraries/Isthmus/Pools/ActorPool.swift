import TaskModel
import Wire

extension Client {
    /// Creates equal actors, which share the calls that are made on the pool.
    ///
    /// - Parameters:
    ///   - constructor: as for `actor`.
    ///   - arguments: as for `actor`; each actor gets the same.
    ///   - keywords: as for `actor`.
    ///   - size: the number of actors.
    ///   - options: those of each actor. A name gets a suffix: `model-0`, `model-1`, and so on.
    /// - Throws: what `actor` throws. None of the actors is left then.
    nonisolated(nonsending) public func actorPool<each Argument: Encodable>(
        _ constructor: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], size: Int, options: ActorOptions = ActorOptions()
    ) async throws -> ActorPool {
        var encoder = CallEncoder(constructor)
        for argument in repeat each arguments { try encoder.append(argument) }
        let version = PoolVersion(constructor, try encoder.finish(keywords: keywords), settings.shipment.code)
        return ActorPool(try await PoolMembership(self, version, size: size, options, serving: nil))
    }

    /// Creates a pool that forms batches, or limits the calls that wait. The other parameters are as for
    /// a pool without `serving`.
    ///
    /// Its calls become tasks only when an actor takes them. Until then, their `id` is empty and `flush` does
    /// not cover them. The same holds for a task that has one as an argument, until that call has ended.
    /// `submit` and the calls of such a pool return without waiting for it. Whatever else takes one as an
    /// argument waits, such as the call of an actor, which must keep its place in the order.
    nonisolated(nonsending) public func actorPool<each Argument: Encodable>(
        _ constructor: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], size: Int, options: ActorOptions = ActorOptions(),
        serving: ServingOptions
    ) async throws -> ActorPool {
        var encoder = CallEncoder(constructor)
        for argument in repeat each arguments { try encoder.append(argument) }
        let version = PoolVersion(constructor, try encoder.finish(keywords: keywords), settings.shipment.code)
        return ActorPool(try await PoolMembership(self, version, size: size, options, serving: serving))
    }
}

/// Equal actors with one queue. Each call goes to an actor that is ready and free.
public struct ActorPool: Sendable {
    /// What a pool is doing.
    public struct Status: Hashable, Sendable {
        /// The actors that have not ended.
        public let size: Int
        /// Those among them that are not known to be starting or stuck.
        public let ready: Int
        /// The calls that no actor has yet.
        public let waitingCalls: Int
        /// The calls that actors have.
        public let runningCalls: Int
        /// One sentence for each actor that is not ready, with the reason.
        public let problems: [String]
    }

    let members: PoolMembership
    private var dispatcher: PoolDispatcher { members.dispatcher }

    init(_ members: PoolMembership) { self.members = members }

    /// Its present members, which can also be called one by one.
    public var actors: [RemoteActor] { dispatcher.memberHandles }

    /// The member that has the fewest unfinished calls now. Its calls count as those of the pool, but pass
    /// the queue by; see `anyActor`.
    public var leastBusy: RemoteActor { dispatcher.leastBusyHandle }

    /// A handle whose calls go through the queue, for a generated type around it:
    /// `Shop.Model(pool.anyActor).predict(row)`. Such a type passes lists to a batched method. If a call has
    /// one list, the pool joins it with those of other callers. A call with several lists runs alone, because
    /// one of them may be a setting.
    ///
    /// Closing or killing it ends the pool. It cannot be sent to a task.
    public var anyActor: RemoteActor {
        var actor = dispatcher.anyMember
        actor.pool = .whole(self)
        return actor
    }

    /// What this client knows of the pool now.
    public var status: Status { dispatcher.state.withLock { $0.queue.status } }

    /// Throws unless an actor is ready and the scheduler is reachable, with the reasons. It asks nobody, so
    /// it suits a health check.
    public func checkHealth() throws {
        if dispatcher.session.state.withLock({ $0.isInOutage }) {
            throw members.refusal("The pool has no connection to the scheduler")
        }
        let status = status
        guard status.ready == 0 else { return }
        throw members.refusal("No actor of the pool is ready: \(status.problems.joined(separator: "; "))")
    }

    /// Calls a method of one of the actors; see `RemoteActor.call`.
    ///
    /// - Throws: also `IsthmusError.poolFull`, if `maximumWaiting` calls wait.
    @discardableResult
    nonisolated(nonsending) public func call<each Argument: Encodable, Value: Decodable & Sendable>(
        _ method: String, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Value.Type = Value.self,
        options: TaskOptions = TaskOptions()
    ) async throws -> RemoteTask<Value> {
        let kind = try dispatcher.kind(of: method, options)
        var encoder = CallEncoder(kind.call.function)
        try encoder.append(method)
        for argument in repeat each arguments { try encoder.append(argument) }
        return RemoteTask(handle: try await dispatcher.submit(kind, try encoder.finish(keywords, for: kind)))
    }

    /// Calls a generator of one of the actors; see `RemoteActor.stream`. It keeps its place there until it
    /// has ended.
    nonisolated(nonsending) public func stream<each Argument: Encodable, Item: Decodable & Sendable>(
        _ method: String, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Item.Type = Item.self,
        resumes: Bool? = nil, options: TaskOptions = TaskOptions()
    ) async throws -> RemoteStream<Item> {
        var listed: [any Encodable] = []
        for argument in repeat each arguments { listed.append(argument) }
        return try await anyActor.startStream(method, listed, keywords, resumes: resumes, options: options)
    }

    /// Calls a method once per element, and returns the values in the order of the elements, as `Client.map`
    /// does. Each element is a call of its own. These wait even if `maximumWaiting` calls do.
    ///
    /// - Parameter bufferSize: the most elements that are read ahead; nil: four for each call that can run.
    public func map<each Inputs: Sequence, Value: Decodable & Sendable>(
        _ method: String, over inputs: repeat each Inputs, as type: Value.Type = Value.self,
        bufferSize: Int? = nil, options: TaskOptions = TaskOptions()
    ) -> RemoteValues<Value> where repeat (each Inputs).Element: Encodable {
        let places = members.options.concurrency * max(status.size, 1)
        let running = places * (dispatcher.serving?.batching[method] ?? 1)
        return RemoteValues(
            lease: dispatcher.lease, function: dispatcher.anyMember.about.dispatcher,
            rows: MapRows(repeat each inputs), chunkSize: nil,
            bufferSize: bufferSize ?? Limits.poolCallsAhead * running, options: options,
            pool: PoolCalls(method: method, dispatcher: dispatcher))
    }

    /// Waits until the constructors of all actors have run, also those that are restarting.
    ///
    /// - Throws: the error of a constructor, also of one that keeps failing at restarts; why an actor has
    ///   ended; `IsthmusError.invalidOptions` if `batching` names an unknown method, or lacks one that has
    ///   `@isthmus.batched`; `CancellationError`.
    public func ready() async throws { try await members.ready() }

    /// Adds actors and waits until they are ready, or removes some as `replace` does. Actors that have ended
    /// are replaced.
    ///
    /// - Throws: what `replace` throws. The pool then stays as it was.
    public func resize(to size: Int) async throws { try await members.resize(to: size) }

    /// Starts new actors beside the present ones, and gives them the calls as soon as all are ready. Returns
    /// when the calls of the former ones have ended. One that has a stream ends after it.
    ///
    /// If `pythonModules` or the `workingDirectory` have changed, this first calls `Client.restartExecutors`.
    /// The present actors keep their own files, also when they restart.
    ///
    /// - Throws: the error of a constructor; `IsthmusError.refused` if the present actors hold the resources
    ///   that the new ones need; what `Client.actor` throws. The present actors then stay.
    nonisolated(nonsending) public func replace<each Argument: Encodable>(
        with constructor: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:]
    ) async throws {
        var encoder = CallEncoder(constructor)
        for argument in repeat each arguments { try encoder.append(argument) }
        try await members.replace(with: constructor, try encoder.finish(keywords: keywords))
    }

    /// Ends all actors at once; see `RemoteActor.kill`.
    public func kill() async throws { try await members.kill() }

    /// Stops the streams, waits for the other calls that were made so far, then ends the actors. An actor
    /// whose constructor keeps failing is given up, and the calls that need it fail with that error.
    public func close() async throws { try await members.close() }
}

/// What a handle has to do with a pool.
enum PoolRole: Sendable {
    /// Its calls count for this member.
    case member(PoolDispatcher, Replica)
    /// Its calls go through the queue.
    case whole(ActorPool)
}

/// Passes the elements of a map to a pool.
struct PoolCalls {
    let method: String
    let dispatcher: PoolDispatcher

    nonisolated(nonsending) func submit(
        _ row: [NeutralValue], _ dependencies: NeutralDependencies, _ options: TaskOptions
    ) async throws -> (task: TaskHandle, bytes: Int) {
        let kind = try dispatcher.kind(of: method, options)
        let arguments = try PoolArguments(
            [.string(method)] + row, [], dependencies, for: kind, areLists: false)
        return (try await dispatcher.submit(kind, arguments, isOfMap: true), arguments.call.encoding.count)
    }
}
