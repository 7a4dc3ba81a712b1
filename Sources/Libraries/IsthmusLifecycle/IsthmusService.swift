@_exported public import Isthmus
public import Logging
public import ServiceLifecycle
internal import Synchronization

/// A client that lives as long as a server, as a service of swift-service-lifecycle.
///
///     let python = IsthmusService(.embedded(Shop.self), logger: logger)
///     router.get("size") { _, _ in try await python.submit(Shop.describe(size: 3_000_000)).value }
///     try await Application(router: router, services: [python.started()]).runService()
///
/// It outlives restarts of the cluster: what was pending fails with `IsthmusError.sessionLost`, and later
/// calls work. A graceful shutdown waits for the unfinished tasks, and for the running jobs of an embedded
/// cluster. A cancellation drops them. An embedded cluster takes jobs, schedules, messages and batches only
/// if it has a `state`: a folder, or `":memory:"` if a restart may lose them.
public final class IsthmusService: Service, ClientProvider {
    /// A group starts all its services at once, so after this time one that has not run is in none.
    private static let unstartedWarningDelay = Duration.seconds(2)

    private let source: Source
    let logger: Logger
    private let hasRun = Atomic(false)
    private let opening = ClientMutex<Task<Void, Never>?>(nil)
    private let opened = Promise<Client>()
    let pools = ServicePools()

    /// For a client that your own code makes.
    public init(_ source: Source, logger: Logger = Logger(label: "isthmus")) {
        (self.source, self.logger) = (source, logger)
    }

    /// The client, which stays the same through restarts. Waits until `run` or `started` has made it. In a
    /// Swift function, it is the client of that task.
    ///
    /// - Throws: the error with which the start has failed, or `CancellationError`.
    public var client: Client {
        get async throws {
            if let result = opened.result { return try result.get() }
            // A Swift function runs in another process, where the service never starts.
            if !hasBegun, let context = TaskContext.current { return try await context.client }
            if !hasBegun {
                await opened.wait(within: Self.unstartedWarningDelay)
                if !hasBegun, !Task.isCancelled {
                    logger.warning(
                        "a caller waits for an IsthmusService that does not run: list it in services")
                }
            }
            return try await opened.value
        }
    }

    /// Makes the client, and keeps it until a graceful shutdown or a cancellation.
    ///
    /// - Throws: `IsthmusError` if the cluster cannot be started or reached at first, if a pool cannot load
    ///   at first, or if the client ends for good, as when a new scheduler refuses it.
    public func run() async throws {
        guard !hasRun.exchange(true, ordering: .relaxed) else {
            throw IsthmusError.invalidOptions("an IsthmusService runs only once: make another one")
        }
        let opening = beginOpening()
        await cancelWhenGracefulShutdown {
            await withTaskCancellationHandler {
                await opening.value
            } onCancel: {
                opening.cancel()
            }
        }
        let client: Client
        do {
            client = try await opened.value
        } catch IsthmusError.closed where opening.isCancelled {
            return
        }
        do {
            try await withThrowingTaskGroup { group in
                group.addTask {
                    async let _ = self.loadPools(beforeJobsOf: client)
                    try await self.pools.keepLoaded()
                }
                group.addTask {
                    if let error = await cancelWhenGracefulShutdown({ await client.end() }) { throw error }
                }
                try await group.next()
                group.cancelAll()
            }
        } catch {
            await client.close()
            throw error
        }
        await client.shutdown()
    }

    /// Starts the cluster unless it runs already, waits until the pools have loaded, and returns this
    /// service.
    ///
    ///     try await Application(router: router, services: [python.started()]).runService()
    ///
    /// A server then listens only when it can answer. A test or a script needs nothing else: without `run`,
    /// the cluster lives until the service and its pools are gone, or until the program ends.
    ///
    /// - Throws: the error with which the cluster or a pool has failed to start, or `CancellationError`.
    @discardableResult
    public func started() async throws -> IsthmusService {
        _ = beginOpening()
        try await loadPools(beforeJobsOf: opened.value)
        return self
    }

    /// The jobs in a state folder could take all slots for any length of time, so they wait for the pools.
    private func loadPools(beforeJobsOf client: Client) async throws {
        defer { client.releaseJobs() }
        try await pools.load()
    }

    /// The client belongs to no caller of `started`, so it is made in a Swift task of its own.
    private func beginOpening() -> Task<Void, Never> {
        opening.withLock { opening in
            let task = opening ?? Task { await open() }
            opening = task
            return task
        }
    }

    var hasBegun: Bool { opening.withLock { $0 != nil } }

    private func open() async {
        do {
            let client = try await Client.$isOfServer.withValue(true) { try await source.open(logger) }
            client.logFailures(in: logger)
            opened.resolve(.success(client))
        } catch {
            opened.resolve(.failure(error is CancellationError ? IsthmusError.closed : error))
        }
    }

    /// A value that is made on first use, and again after each restart of the cluster. It is for what ends
    /// with a session: actors, pools and the results of `put`. As a service, it does not wait for its use.
    public func perSession<Value: Sendable>(
        _ make: @escaping @Sendable (Client) async throws -> Value
    ) -> SessionValue<Value> {
        SessionValue(of: self, make)
    }
}

extension Promise {
    /// A cancellation ends only this caller's wait.
    var value: Value {
        get async throws {
            if let result { return try result.get() }
            await wait()
            guard let result else { throw CancellationError() }
            return try result.get()
        }
    }
}
