public import Isthmus
public import Logging

extension IsthmusService {
    /// Where the client of a service comes from.
    public struct Source: Sendable {
        let open: @Sendable (Logger) async throws -> Client

        /// For the arguments of `Client` that the other sources lack. Give it the logger, and
        /// `renewSession: true` to outlive restarts.
        public init(_ open: @escaping @Sendable (Logger) async throws -> Client) { self.open = open }

        /// A cluster on this machine, which is started again if its process ends. The arguments are those of
        /// `Client.makeEmbedded`.
        ///
        /// The service has started when the packages are installed, the modules have arrived and the
        /// initializer has run. So a mistake in them stops the server, instead of failing its requests.
        public static func embedded(
            project: String? = nil, packages: [String] = [], pythonModules: [String] = [],
            python: String? = nil, slots: Int? = nil, swiftExecutable: String? = nil, backends: [String] = [],
            environment: [String: String] = [:], initializer: TaskInitializer? = nil
        ) -> Source {
            Source { logger in
                let client = try await Client.makeEmbedded(
                    slots: slots, python: python, swiftExecutable: swiftExecutable, backends: backends,
                    initializer: initializer, forwardOutput: false, pythonModules: pythonModules,
                    environment: environment, packages: packages, project: project, logger: logger,
                    renewSession: true)
                do {
                    let first = client.options(TaskOptions(name: "the start of IsthmusService"))
                    if slots != 0 { _ = try await first.submit(.python("builtins:int"), as: Int.self).value }
                } catch {
                    await client.close()
                    throw error
                }
                return client
            }
        }

        /// A cluster that runs elsewhere. The arguments are those of `Client(connecting:)`.
        public static func connect(
            _ address: String, keys: String? = nil, project: String? = nil, packages: [String] = [],
            pythonModules: [String] = [], environment: [String: String] = [:],
            initializer: TaskInitializer? = nil
        ) -> Source {
            Source { logger in
                try await Client(
                    connecting: address, keys: keys, initializer: initializer, pythonModules: pythonModules,
                    environment: environment, renewSession: true, packages: packages, project: project,
                    logger: logger)
            }
        }
    }
}
