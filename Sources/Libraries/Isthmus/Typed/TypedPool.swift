/// An `ActorPool` of a Python class. Generated bindings add the methods of the class to it.
///
///     let classifier = python.pool(Shop.Classifier.make(weights: "v1"), size: 2)
///     let label = try await classifier.classify(image: bytes)
///
/// A batched method takes and returns single values here, and the pool forms the batches.
public struct TypedPool<Instance: Sendable>: Sendable {
    package typealias Lookup = nonisolated(nonsending) @Sendable () async throws -> ActorPool

    private let lookup: Lookup

    package init(_ lookup: @escaping Lookup) { self.lookup = lookup }

    /// The same pool without its type, for its `status` or to `close` it. A service makes another one after
    /// each restart of its cluster, so do not keep this value.
    nonisolated(nonsending) public var actorPool: ActorPool {
        get async throws { try await lookup() }
    }

    /// Waits until the constructors of all actors have run; see `ActorPool.ready`.
    public func ready() async throws { try await actorPool.ready() }

    /// Adds or removes actors; see `ActorPool.resize`.
    public func resize(to size: Int) async throws { try await actorPool.resize(to: size) }

    /// Starts a new version beside the present one, and gives it the calls as soon as it is ready. If it
    /// cannot load, this throws and the present version stays. See `ActorPool.replace`.
    public func replace(with constructor: ConstructorCall<Instance>) async throws {
        try await actorPool.replace(
            with: constructor.function, constructor.arguments, keywords: constructor.arguments.keywords)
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
    ) async throws -> TypedPool<Instance> {
        var serving = serving
        if let method = serving.batching.keys.sorted().first(where: { constructor.batching[$0] == nil }) {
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
        return TypedPool { pool }
    }
}

extension PythonBinding {
    /// Calls a method of a pool, and waits for its value. A batched method takes single values.
    nonisolated(nonsending) public func value<Value: Decodable & Sendable, Instance>(
        _ type: Value.Type, in pool: TypedPool<Instance>, _ options: TaskOptions?
    ) async throws -> Value {
        let arguments = bound
        return try await pool.actorPool
            .call(name, arguments, keywords: arguments.keywords, as: type, options: options ?? TaskOptions())
            .value
    }

    /// Calls a batched method of a pool with lists of one element, and with values for the whole batch.
    ///
    /// - Parameter listSettings: the keywords or positions of those values that may be lists themselves.
    nonisolated(nonsending) public func element<Value: Decodable & Sendable, Instance>(
        _ type: Value.Type, in pool: TypedPool<Instance>, _ options: TaskOptions?, listSettings: [String] = []
    ) async throws -> Value {
        try await result(
            type, in: pool.actorPool.anyActor, options, isOneInput: true, listSettings: listSettings)
    }

    /// Calls a generator of a pool.
    nonisolated(nonsending) public func stream<Item, Instance>(
        in pool: TypedPool<Instance>, _ options: TaskOptions?
    ) async throws -> RemoteStream<Item> {
        try await items(in: pool.actorPool.anyActor, options)
    }
}
