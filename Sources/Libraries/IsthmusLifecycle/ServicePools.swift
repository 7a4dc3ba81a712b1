public import Isthmus
internal import ServiceLifecycle

extension IsthmusService {
    /// A pool that is a part of this service. The parameters are those of `Client.pool`.
    ///
    /// The pool loads when the service starts, and calls wait for that. If it cannot load, the service fails
    /// with the reason. After a restart of the cluster, it loads again in its latest version and size.
    ///
    /// A pool that is made while the service runs loads at once. Only its callers get its error.
    ///
    /// Swift functions and jobs find the pool by its constructor call, its name, and the module of `file`.
    public func pool<Instance>(
        _ constructor: ConstructorCall<Instance>, size: Int,
        options: ActorOptions = ActorOptions(restarts: .max), serving: ServingOptions = ServingOptions(),
        file: String = #fileID
    ) -> ActorPool<Instance> {
        var serving = serving
        let identity =
            serving.name ?? "\(file.prefix { $0 != "/" }) \(options.name ?? "") \(constructor.identity)"
        serving.identity = identity
        let pool = perSession { [serving] client in
            try await client.pool(constructor, size: size, options: options, serving: serving).actorPool
        }
        pools.add(pool)
        return ActorPool(
            ServicePool(
                constructor, identity: identity, loaded: { pool.present }, load: { try await pool.value },
                isHere: { self.hasBegun }))
    }
}

/// The pools that a service keeps loaded.
final class ServicePools: Sendable {
    /// A pool holds its service, so a strong reference would keep the cluster of a forgotten service alive.
    private struct Reference: Sendable {
        weak let pool: SessionValue<ActorPool<Any>>?
    }

    private struct State {
        var pools: [Reference] = []
        /// Set when `keepLoaded` has begun.
        var latePools: AsyncStream<SessionValue<ActorPool<Any>>>.Continuation?
    }

    private let state = ClientMutex(State())

    func add(_ pool: SessionValue<ActorPool<Any>>) {
        let latePools = state.withLock { state in
            state.pools.append(Reference(pool: pool))
            return state.latePools
        }
        latePools?.yield(pool)
    }

    /// Loads all pools at once, and throws the first error.
    func load() async throws {
        let pools = state.withLock { $0.pools }.compactMap(\.pool)
        try await withThrowingDiscardingTaskGroup { group in
            for pool in pools { group.addTask { _ = try await pool.value } }
        }
    }

    /// Runs until it is cancelled, or until a pool that was made in advance has failed to load at first.
    func keepLoaded() async throws {
        let (latePools, continuation) = AsyncStream.makeStream(of: SessionValue<ActorPool<Any>>.self)
        let early = state.withLock { state in
            state.latePools = continuation
            return state.pools
        }
        try await withThrowingDiscardingTaskGroup { group in
            for pool in early.compactMap(\.pool) { group.addTask { try await pool.run() } }
            // An error cancels the children of the group, but not its body.
            group.addTask {
                await withDiscardingTaskGroup { group in
                    // A request may have asked for it, and must not stop the server. `run` logs the error.
                    for await pool in latePools { group.addTask { try? await pool.run() } }
                }
            }
        }
    }
}
