public import Isthmus
public import Logging

extension IsthmusService {
    /// Where the client of a service comes from.
    public struct Source: Sendable {
        let open: @Sendable (Logger) async throws -> Client

        /// For a client that your own code makes. Give it the logger, and `renewSession` to outlive restarts.
        public init(_ open: @escaping @Sendable (Logger) async throws -> Client) { self.open = open }

        /// Unless the configuration says otherwise, the client has the service's logger, outlives restarts
        /// of its cluster, and prints no output of tasks.
        ///
        /// With an embedded cluster, the service has started when the packages are installed, the modules
        /// have arrived and the initializer has run. So a mistake in them stops the server, instead of
        /// failing its requests.
        public init(configuration: Client.Configuration) {
            self.init { logger in
                var configuration = configuration
                configuration.logger = configuration.logger ?? logger
                configuration.renewSession = configuration.renewSession ?? true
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

        /// A cluster on this machine, which is started again if its process ends. The arguments are
        /// properties of `Client.Configuration`; see ``init(configuration:)``.
        public static func embedded(
            project: String? = nil, packages: [String] = [], pythonModules: [String] = [],
            python: String? = nil, slots: Int? = nil, swiftExecutable: String? = nil, backends: [String] = [],
            environment: [String: String] = [:], initializer: TaskInitializer? = nil, state: String? = nil
        ) -> Source {
            Source(
                configuration: .embedded(slots: slots, state: state) {
                    ($0.project, $0.packages, $0.pythonModules) = (project, packages, pythonModules)
                    ($0.environment, $0.initializer) = (environment, initializer)
                    ($0.cluster.python, $0.cluster.swiftExecutable) = (python, swiftExecutable)
                    $0.cluster.backends = backends
                })
        }

        /// A cluster on this machine with the modules and packages of a folder, as in `.embedded(Shop.self)`.
        /// `configure` makes further settings; see ``init(configuration:)``.
        public static func embedded(
            _ project: any PythonProject.Type, slots: Int? = nil, state: String? = nil,
            _ configure: (inout Client.Configuration) -> Void = { _ in }
        ) -> Source {
            Source(configuration: .embedded(project, slots: slots, state: state, configure))
        }

        /// A cluster that runs elsewhere, which gets the modules and packages of a folder.
        public static func connect(
            _ address: String, keys: String? = nil, _ project: any PythonProject.Type,
            _ configure: (inout Client.Configuration) -> Void = { _ in }
        ) -> Source {
            Source(configuration: .connect(address, keys: keys, project, configure))
        }

        /// A cluster that runs elsewhere. The arguments are those of `Client(connecting:)`.
        public static func connect(
            _ address: String, keys: String? = nil, project: String? = nil, packages: [String] = [],
            pythonModules: [String] = [], environment: [String: String] = [:],
            initializer: TaskInitializer? = nil
        ) -> Source {
            Source(
                configuration: .connect(address, keys: keys) {
                    ($0.project, $0.packages, $0.pythonModules) = (project, packages, pythonModules)
                    ($0.environment, $0.initializer) = (environment, initializer)
                })
        }
    }
}
