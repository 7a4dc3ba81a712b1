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
    private let source: Source
    private let logger: Logger
    private let hasRun = Atomic(false)
    private let opened = Promise<Client>()

    /// Starts nothing; `run` does.
    ///
    /// - Parameters:
    ///   - source: the cluster to start or to connect to.
    ///   - logger: gets the client's warnings, the log of an embedded cluster, and the records of Python's
    ///     `logging`.
    public init(_ source: Source, logger: Logger = Logger(label: "isthmus")) {
        (self.source, self.logger) = (source, logger)
    }

    /// The client, which stays the same through restarts. Waits until `run` has made it.
    ///
    /// - Throws: the error with which the start has failed, or `CancellationError`.
    public var client: Client {
        get async throws { try await opened.value }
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
        opened.resolve(.success(client))
        if let error = await cancelWhenGracefulShutdown({ await client.end() }) { throw error }
        await client.shutdown()
    }

    /// A value that is made on first use, and again after each restart of the cluster. It is for what ends
    /// with a session: actors, pools, Python objects and the results of `put`.
    public func perSession<Value: Sendable>(
        _ make: @escaping @Sendable (Client) async throws -> Value
    ) -> SessionValue<Value> {
        SessionValue(of: self, make)
    }

    /// A service that runs `body`, such as a loop over a queue. If that throws because the cluster has
    /// restarted, it runs again. A graceful shutdown cancels it. List it after this service.
    public func background(_ body: @escaping @Sendable (Client) async throws -> Void) -> some Service {
        Background(service: self, body: body)
    }
}

private struct Background: Service {
    let service: IsthmusService
    let body: @Sendable (Client) async throws -> Void

    func run() async throws {
        try await cancelWhenGracefulShutdown {
            do {
                try await runInEachSession(of: service.client)
            } catch {
                if !Task.isCancelled { throw error }
            }
        }
    }

    private func runInEachSession(of client: Client) async throws {
        while true {
            let session = client.sessionNumber
            do {
                return try await body(client)
            } catch {
                // Errors are wrapped in many ways, but the number has changed before any of them is thrown.
                if client.sessionNumber == session || Task.isCancelled { throw error }
            }
        }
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
