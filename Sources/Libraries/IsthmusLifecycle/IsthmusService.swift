@_exported public import Isthmus
public import Logging
public import ServiceLifecycle
internal import Synchronization

/// A client that lives as long as a server, as a service of swift-service-lifecycle.
///
///     let python = IsthmusService(.embedded(project: "python"), logger: logger)
///     router.get("length") { _, _ in
///         "\(try await python.client.submit(.python("math:hypot"), 3, 4, as: Double.self).value)"
///     }
///     let app = Application(router: router, services: [python])
///
/// It outlives restarts of the cluster: what was pending fails with `IsthmusError.sessionLost`, and later
/// calls work. A graceful shutdown waits for the unfinished tasks, and a cancellation drops them.
public final class IsthmusService: Service {
    /// A group starts all its services at once, so after this time one that has not run is in none.
    private static let unstartedWarningDelay = Duration.seconds(2)

    private let source: Source
    let logger: Logger
    private let hasRun = Atomic(false)
    private let opened = Promise<Client>()

    /// Starts nothing; `run` does.
    ///
    /// - Parameters:
    ///   - source: the cluster to start or to connect to.
    ///   - logger: gets the client's warnings, each cause of a failed call, the log of an embedded cluster,
    ///     and the records of Python's `logging`.
    public init(_ source: Source, logger: Logger = Logger(label: "isthmus")) {
        (self.source, self.logger) = (source, logger)
    }

    /// The client, which stays the same through restarts. Waits until `run` has made it.
    ///
    /// - Throws: the error with which the start has failed, or `CancellationError`.
    public var client: Client {
        get async throws {
            if !hasRun.load(ordering: .relaxed) {
                await opened.wait(within: Self.unstartedWarningDelay)
                if !hasRun.load(ordering: .relaxed), !Task.isCancelled {
                    logger.warning(
                        "a caller waits for an IsthmusService that does not run: list it in services")
                }
            }
            return try await opened.value
        }
    }

    /// Makes the client, and keeps it until a graceful shutdown or a cancellation.
    ///
    /// - Throws: `IsthmusError` if the cluster cannot be started or reached at first, or if the client ends
    ///   for good, as when a new scheduler refuses it.
    public func run() async throws {
        guard !hasRun.exchange(true, ordering: .relaxed) else {
            throw IsthmusError.invalidOptions("an IsthmusService runs only once: make another one")
        }
        let client: Client
        do {
            client = try await cancelWhenGracefulShutdown { try await self.source.open(self.logger) }
        } catch is CancellationError {
            return opened.resolve(.failure(IsthmusError.closed))
        } catch {
            opened.resolve(.failure(error))
            throw error
        }
        client.logFailures(in: logger)
        opened.resolve(.success(client))
        if let error = await cancelWhenGracefulShutdown({ await client.end() }) { throw error }
        await client.shutdown()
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
