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
    ///   - serving: lets the pool form batches, or limit the calls that wait. Its calls then become tasks
    ///     only when an actor takes them. Until then, their `id` is empty and `flush` does not cover them.
    ///     The same holds for a task that has one as an argument, until that call has ended. `submit` and the
    ///     calls of such a pool return without waiting for it. Whatever else takes one as an argument waits,
    ///     such as the call of an actor, which must keep its place in the order.
    /// - Throws: what `actor` throws. None of the actors is left then.
    nonisolated(nonsending) public func actorPool<each Argument: Encodable>(
        _ constructor: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], size: Int, options: ActorOptions = ActorOptions(),
        serving: ServingOptions? = nil
    ) async throws -> ActorPool<Any> {
        var encoder = CallEncoder(constructor)
        for argument in repeat each arguments { try encoder.append(argument) }
        let version = PoolVersion(constructor, try encoder.finish(keywords: keywords), settings.shipment.code)
        return ActorPool(try await PoolMembership(self, version, size: size, options, serving: serving))
    }
}

/// What a pool is doing.
public struct PoolStatus: Hashable, Sendable {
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

/// Equal actors with one queue. Each call goes to an actor that is ready and free.
///
///     let classifier = python.pool(Shop.Classifier.make(weights: "v1"), size: 2)
///     let label = try await classifier.classify(image: bytes)
///     try await Steps.run("classify", classifier.classify(image: bytes))
///
/// Generated bindings add the methods of a Python class to its pool. A batched method takes and returns
/// single values there, and the pool forms the batches. An `ActorPool<Any>` takes the names of methods.
public struct ActorPool<Instance>: Sendable {
    enum Source: Sendable {
        case client(PoolMembership)
        case service(ServicePool)
    }

    let source: Source

    init(_ members: PoolMembership) { source = .client(members) }

    package init(_ pool: ServicePool) { source = .service(pool) }

    /// Nil while a service loads the pool.
    private var loaded: PoolMembership? {
        switch source {
        case .client(let members): members
        case .service(let pool): pool.loaded()?.members
        }
    }

    /// The same pool without its type. A service makes another one after each restart of its cluster, so do
    /// not keep this value.
    nonisolated(nonsending) public var actorPool: ActorPool<Any> {
        get async throws {
            switch source {
            case .client(let members): ActorPool<Any>(members)
            case .service(let pool): try await pool.load()
            }
        }
    }

    /// Its present members, which can also be called one by one.
    public var actors: [RemoteActor] { loaded?.dispatcher.memberHandles ?? [] }

    /// What this client knows of the pool now.
    public var status: PoolStatus {
        loaded?.dispatcher.state.withLock { $0.queue.status }
            ?? PoolStatus(size: 0, ready: 0, waitingCalls: 0, runningCalls: 0, problems: ["it is not loaded"])
    }

    /// Throws unless an actor is ready and the scheduler is reachable, with the reasons. It asks nobody, so
    /// it suits a health check.
    @_disfavoredOverload public func checkHealth() throws {
        let status = status
        let isInOutage = loaded?.dispatcher.session.state.withLock { $0.isInOutage } ?? false
        guard isInOutage || status.ready == 0 else { return }
        let detail =
            isInOutage
            ? "The pool has no connection to the scheduler"
            : "No actor of the pool is ready: \(status.problems.joined(separator: "; "))"
        throw loaded?.refusal(detail)
            ?? IsthmusError.refused(
                TaskFailure(task: "", function: "pool", attempt: 0, worker: "", detail: detail, output: ""))
    }

    /// Waits until the constructors of all actors have run, also those that are restarting.
    ///
    /// - Throws: the error of a constructor, also of one that keeps failing at restarts; why an actor has
    ///   ended; `IsthmusError.invalidOptions` if `batching` names an unknown method, or lacks one that has
    ///   `@isthmus.batched`; `CancellationError`.
    public func ready() async throws { try await actorPool.members.ready() }

    /// Adds actors and waits until they are ready, or removes some as `replace` does. Actors that have ended
    /// are replaced.
    ///
    /// - Throws: what `replace` throws. The pool then stays as it was.
    public func resize(to size: Int) async throws { try await actorPool.members.resize(to: size) }

    /// Starts a new version beside the present one, and gives it the calls as soon as it is ready. If it
    /// cannot load, this throws and the present version stays.
    public func replace(with constructor: ConstructorCall<Instance>) async throws {
        try await actorPool.replace(
            with: constructor.function, constructor.arguments, keywords: constructor.arguments.keywords)
    }

    /// Ends all actors at once; see `RemoteActor.kill`.
    @_disfavoredOverload public func kill() async throws { try await actorPool.members.kill() }

    /// Stops the streams, waits for the other calls that were made so far, then ends the actors. An actor
    /// whose constructor keeps failing is given up, and the calls that need it fail with that error.
    @_disfavoredOverload public func close() async throws { try await actorPool.members.close() }
}

extension ActorPool where Instance == Any {
    var members: PoolMembership {
        guard case .client(let members) = source else { preconditionFailure("a service's pool has a type") }
        return members
    }

    private var dispatcher: PoolDispatcher { members.dispatcher }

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
}

/// What a handle has to do with a pool.
enum PoolRole: Sendable {
    /// Its calls count for this member.
    case member(PoolDispatcher, Replica)
    /// Its calls go through the queue.
    case whole(ActorPool<Any>)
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
