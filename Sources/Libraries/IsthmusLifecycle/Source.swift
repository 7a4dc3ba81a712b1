public import Isthmus
public import Logging

extension IsthmusService {
    /// Makes the client of a service, for a program that does not describe it by a `Client.Configuration`.
    public struct Source: Sendable {
        let open: @Sendable (Logger) async throws -> Client

        /// Give the client the logger, and `renewSession` to outlive restarts.
        public init(_ open: @escaping @Sendable (Logger) async throws -> Client) { self.open = open }
    }

    /// Starts nothing; `run` or `started` does.
    ///
    /// With an embedded cluster, the service has started when the packages are installed, the modules have
    /// arrived and the initializer has run. So a mistake in them stops the server, instead of failing its
    /// requests.
    ///
    /// - Parameters:
    ///   - configuration: the cluster to start or to connect to. Unless it says otherwise, the client has the
    ///     service's logger and outlives restarts of its cluster.
    ///   - logger: gets the client's warnings, each cause of a failed call, the log of an embedded cluster,
    ///     and the records of Python's `logging`.
    public convenience init(_ configuration: Client.Configuration, logger: Logger = Logger(label: "isthmus"))
    {
        self.init(Source { try await Self.open(configuration, logger: $0) }, logger: logger)
    }

    private static func open(_ given: Client.Configuration, logger: Logger) async throws -> Client {
        var configuration = given
        configuration.logger = given.logger ?? logger
        configuration.renewSession = given.renewSession ?? true
        configuration.isOfService = true
        let client = try await Client(configuration: configuration)
        guard configuration.address == nil, configuration.cluster.slots != 0 else { return client }
        do {
            let first = client.options(TaskOptions(name: "the start of IsthmusService"))
            _ = try await first.submit(.python("builtins:int"), as: Int.self).value
        } catch {
            await client.close()
            throw error
        }
        return client
    }
}
