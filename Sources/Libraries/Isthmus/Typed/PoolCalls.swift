import TaskModel
import Wire

/// What a task needs to call a pool that another process has made.
struct PoolAddress: Sendable {
    /// The pool's actors have it in their `ActorAbout`.
    let id: String
    let type: String
    let batchedMethods: Set<String>

    /// - Parameter identity: equal for the pools whose actors can stand in for each other.
    init(identity: String, _ constructor: TaskFunction, batching: [String: Int]) {
        id = blake2b128(Array(identity.utf8)).hexadecimal
        type = constructor.shortName
        batchedMethods = Set(batching.keys)
    }
}

/// The pool of a service, which is made again in each session.
package struct ServicePool: Sendable {
    let address: PoolAddress
    let loaded: @Sendable () -> ActorPool<Any>?
    let load: @Sendable () async throws -> ActorPool<Any>
    /// Whether the service runs in this process. That of a Swift function has the same value without a pool.
    let isHere: @Sendable () -> Bool

    package init<Instance>(
        _ constructor: ConstructorCall<Instance>, identity: String,
        loaded: @escaping @Sendable () -> ActorPool<Any>?,
        load: @escaping @Sendable () async throws -> ActorPool<Any>, isHere: @escaping @Sendable () -> Bool
    ) {
        address = PoolAddress(identity: identity, constructor.function, batching: constructor.batching)
        self.loaded = loaded
        self.load = load
        self.isHere = isHere
    }
}

extension ConstructorCall {
    /// A text that is the same in each process of a program. Arguments that cannot be encoded fail the pool.
    package var identity: String {
        var encoder = CallEncoder(function)
        try? encoder.append(arguments)
        let encoded = try? encoder.call(keywords: arguments.keywords).withSortedKeys.encoded()
        return "\(function) \(blake2b128(encoded ?? []).hexadecimal)"
    }
}

extension ActorPool {
    fileprivate var address: PoolAddress {
        switch source {
        case .client(let members): members.address
        case .service(let pool): pool.address
        }
    }

    /// The running task, if it is in another process than the pool's service.
    fileprivate var taskWithoutPool: TaskContext? {
        if case .service(let pool) = source, !pool.isHere() { TaskContext.current } else { nil }
    }
}

extension Client {
    /// Creates a pool, and waits until its actors are ready. The parameters are those of `actorPool`.
    ///
    /// - Parameters:
    ///   - options: by default, an actor is started again whenever it dies.
    ///   - serving: its `batching` changes the sizes that the Python class declares.
    /// - Throws: the error of the constructor, and what `actorPool` throws. None of the actors is left then.
    public func pool<Instance>(
        _ constructor: ConstructorCall<Instance>, size: Int,
        options: ActorOptions = ActorOptions(restarts: .max), serving: ServingOptions = ServingOptions()
    ) async throws -> ActorPool<Instance> {
        var serving = serving
        let unmarked = serving.batching.keys.sorted().first { constructor.batching[$0] == nil }
        if let method = unmarked, constructor.function.kind == .python {
            throw IsthmusError.invalidOptions(
                "batching names \(method), which is not a batched method of \(constructor.function): mark "
                    + "the method with @isthmus.batched, so that its Swift types are those of single values")
        }
        serving.batching.merge(constructor.batching) { given, _ in given }
        serving.passesSettings = true
        let pool = try await actorPool(
            constructor.function, constructor.arguments, keywords: constructor.arguments.keywords, size: size,
            options: options, serving: serving)
        do {
            try await pool.ready()
        } catch {
            // In a Swift task of its own, because this one may be cancelled.
            _ = await Task { try await pool.kill() }.result
            throw error
        }
        return ActorPool(pool.members)
    }
}

extension PythonBinding {
    /// Calls a method of a pool, and waits for its value. A batched method takes single values.
    nonisolated(nonsending) public func value<Value: Decodable & Sendable, Instance>(
        _ type: Value.Type, in pool: ActorPool<Instance>, _ options: TaskOptions?
    ) async throws -> Value {
        if let context = pool.taskWithoutPool {
            return try await context.submit(call(in: pool), options: options ?? TaskOptions()).value
        }
        let arguments = bound
        return try await pool.actorPool
            .call(name, arguments, keywords: arguments.keywords, as: type, options: options ?? TaskOptions())
            .value
    }

    /// Calls a batched method of a pool with lists of one element, and with values for the whole batch.
    ///
    /// - Parameter listSettings: the keywords or positions of those values that may be lists themselves.
    nonisolated(nonsending) public func element<Value: Decodable & Sendable, Instance>(
        _ type: Value.Type, in pool: ActorPool<Instance>, _ options: TaskOptions?, listSettings: [String] = []
    ) async throws -> Value {
        if let context = pool.taskWithoutPool {
            return try await context.submit(call(in: pool, hasLists: true), options: options ?? TaskOptions())
                .value
        }
        return try await result(
            type, in: pool.actorPool.anyActor, options, isOneInput: true, listSettings: listSettings)
    }

    /// This call of a pool's method, to be run later and anywhere in the cluster. It is a Python task that
    /// finds an actor of the pool, and waits for its answer.
    ///
    /// - Parameter hasLists: whether the arguments of a batched method are lists of one element already.
    public func call<Value, Instance>(in pool: ActorPool<Instance>, hasLists: Bool = false) -> TaskCall<Value>
    {
        let address = pool.address
        let inputs = hasLists ? "lists" : address.batchedMethods.contains(name) ? "singles" : "plain"
        let title = "\(address.type).\(name)"
        // The pool is named in the source, and not among the arguments. So the recorded steps of a job still
        // match after a deployment with another version of the pool.
        let source = """
            from isthmus._client.remote_pools import method_of_pool
            globals()["\(title)"] = method_of_pool("\(address.id)", "\(name)", "\(inputs)")
            """
        var function = TaskFunction.python(source: source, name: title)
        function.dispatchesWithHints = true
        return TaskCall(function, bound: bound)
    }

    /// Calls a generator of a pool.
    nonisolated(nonsending) public func stream<Item, Instance>(
        in pool: ActorPool<Instance>, _ options: TaskOptions?
    ) async throws -> RemoteStream<Item> {
        try await items(in: pool.actorPool.anyActor, options)
    }
}
