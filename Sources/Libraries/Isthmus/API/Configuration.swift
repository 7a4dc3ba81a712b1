public import Logging

extension Client {
    /// Which cluster a client uses, and what it brings to it.
    ///
    ///     let configuration = Client.Configuration.embedded(slots: 2) { $0.packages = ["humanize"] }
    ///
    /// Pass it to `withClient`, `Client(configuration:)` or `IsthmusService`, which check it.
    public struct Configuration: Sendable {
        /// The cluster that a client without an `address` starts on this machine.
        public struct Cluster: Sendable, Hashable {
            /// How many tasks run at once; nil: one per core of this machine. With 0, only the workers of
            /// `backends`, `on` or `autoscale` run tasks, and those that join.
            public var slots: Int?
            /// The least and the most local workers, which come and go with the tasks. `slots` is then for
            /// each of them, and 1 by default.
            public var autoscale: ClosedRange<Int>?
            /// A cluster of Ray or Dask that hosts the workers, as `ray://head:10001` or `dask://head:8786`.
            /// `autoscale` is then `0...8` by default, and `python` needs the engine's client.
            public var on: String?
            /// The `python` of the environment in which Python functions run; nil: `ISTHMUS_PYTHON`, the
            /// active virtual environment, or the first `python3` on the `PATH`.
            public var python: String?
            /// Python modules, such as `["torch"]`, that are imported once for all executors. The cluster
            /// does not start if one leaves a thread, a socket or a CUDA context behind.
            public var preload: [String] = []
            /// An executable whose `main` calls `TaskRegistry.main()`, to run its Swift functions. Use
            /// `Client.thisExecutable` for the running program, which must have called
            /// `TaskRegistry.serveIfExecutor()`.
            public var swiftExecutable: String?
            /// Other engines that the cluster can run tasks on, such as `["dask", "ray://host:10001"]`. A
            /// task selects one with `TaskOptions.Placement.backend`.
            public var backends: [String] = []
            /// Whether the cluster serves a dashboard, at `Client.dashboardURL`.
            public var dashboard = false
            /// The `isthmus` executable; nil: `ISTHMUS_BINARY`, else this program if it depends on
            /// IsthmusEmbedded, else the first one found next to this executable, in `.build/release` of a
            /// folder above it, in the environment of `python`, in the virtual environment, or on the `PATH`.
            public var binary: String?
            /// A folder in which jobs, schedules, queues and batches outlive the program. It is created if it
            /// is missing, and is the same as that of `isthmus up --state`. One program at a time can use it.
            /// Plain tasks, actors, pools and locks still end with the program.
            ///
            /// `":memory:"` accepts that they end with the program. With nil, an `IsthmusService` refuses
            /// them, and it is an error to close a client while some of them cannot end.
            public var state: String?
            /// The longest that closing waits for the cluster's work, up to a day; nil: no limit. What is
            /// unfinished then stays in the state folder, or is dropped without an error.
            public var shutdownGrace: Duration?

            var stateFolder: String? { state == ":memory:" ? nil : state }
        }

        /// `ipc:///…/scheduler.ipc` or `tcp://host:port`, as printed by `isthmus up` and `isthmus scheduler`.
        /// The addresses of a leader and its standbys are separated by commas. nil: `cluster` is started.
        public var address: String?
        /// The path of a client's key file (`isthmus keys` writes `client.key`); required for `tcp`, except
        /// in a task of that cluster.
        public var keys: String?
        /// The settings of an embedded cluster. They exclude an `address`.
        public var cluster = Cluster()
        /// The name of this client in listings. A durable client with a name is a batch: its tasks go on
        /// after it has closed, and `attach` finds their results.
        public var name = ""
        /// Called once in each executor before its first task of this client.
        public var initializer: TaskInitializer?
        /// Whether to print the output of each task here when the task ends, each line prefixed with the
        /// task's name. If the terminal is too slow, some output is only in `RemoteTask.output`. nil: for an
        /// embedded cluster, with the names only on a terminal. Only the client that has started it also
        /// prints what jobs, served queues and nested tasks write, until its session ends.
        ///
        /// The output of an interpreter is printed unless this is false.
        public var forwardOutput: Bool?
        /// A service lets the jobs in its state folder start only once it runs.
        package var isOfService = false
        /// How long to try to reach a lost scheduler before unfinished tasks end with
        /// `IsthmusError.sessionLost`; nil: no limit. If the process of an embedded cluster has ended, they
        /// end at once. The initial value is negative, and stands for 60 seconds, or 180 if the client is
        /// durable; on another machine, for at least `--outage-max`.
        public var reconnectTimeout: Duration? = Client.unsetTimeout
        /// How long the scheduler keeps this client's tasks while the client is silent or disconnected; nil:
        /// the scheduler's default, which is 60 seconds. Over `ipc`, and so with an embedded cluster, only a
        /// lost connection counts, and the default is 15 seconds.
        public var lease: Duration?
        /// The least that this client accepts; `memory`: its tasks are not stored; nil: what the scheduler
        /// has. An embedded cluster stores a client's tasks only with `cluster.state`, and then only if the
        /// client has a `name` or asks for `journal`.
        public var durability: Durability?
        /// Paths of Python modules and packages that are sent to the workers for this client.
        public var pythonModules: [String] = []
        /// The folder of a `PythonProject`. It is sent whole, so that modules find the files beside them.
        var moduleFolder: String?
        /// A folder that is sent likewise. Python tasks run in the copy and import from it.
        public var workingDirectory: String?
        /// Environment variables for this client's Python tasks. On a worker that offers GPUs, these fail if
        /// `CUDA_VISIBLE_DEVICES` or `HIP_VISIBLE_DEVICES` among them selects GPUs.
        public var environment: [String: String] = [:]
        /// After this many tasks of this client, a Python executor is replaced.
        public var maxTasksPerChild: Int?
        /// Requirements such as `numpy==2.3.1`. Workers install them with uv, in an environment for this
        /// client's Python tasks. If they cannot, these end with `IsthmusError.initializerFailed`.
        public var packages: [String] = []
        /// A `pyproject.toml` or its folder. Its dependencies are installed like `packages`, in the versions
        /// of a `uv.lock` beside it.
        public var project: String?
        /// Gets this client's warnings, the log of an embedded cluster, and the `logging` records of Python
        /// tasks when each task ends. These have their level, and the task in their metadata.
        public var logger: Logger?
        /// Whether the client goes on when its session is lost, as in a restart of a cluster without state.
        /// What is pending ends with `IsthmusError.sessionLost`, and later calls work. An embedded cluster is
        /// started again, which excludes a `dashboard`. nil: only in an `IsthmusService`.
        public var renewSession: Bool?

        /// A cluster on this machine that lives as long as the client.
        ///
        /// - Parameters:
        ///   - folder: a generated module, such as `Shop.self`, whose modules and packages the workers get.
        ///   - configure: makes further settings. The other arguments set the properties of their names.
        public static func embedded(
            _ folder: (any PythonProject.Type)? = nil, project: String? = nil, packages: [String] = [],
            pythonModules: [String] = [], python: String? = nil, slots: Int? = nil,
            swiftExecutable: String? = nil, backends: [String] = [], environment: [String: String] = [:],
            initializer: TaskInitializer? = nil, state: String? = nil,
            _ configure: (inout Configuration) -> Void = { _ in }
        ) -> Configuration {
            var configuration = Configuration(
                cluster: Cluster(
                    slots: slots, python: python, swiftExecutable: swiftExecutable, backends: backends,
                    state: state),
                initializer: initializer, pythonModules: pythonModules, environment: environment,
                packages: packages, project: project)
            if let folder { configuration.add(folder: folder.pythonFolder) }
            configure(&configuration)
            return configuration
        }

        /// A cluster that is running. The other arguments are those of `embedded`.
        public static func connect(
            _ address: String, keys: String? = nil, _ folder: (any PythonProject.Type)? = nil,
            project: String? = nil, packages: [String] = [], pythonModules: [String] = [],
            environment: [String: String] = [:], initializer: TaskInitializer? = nil,
            _ configure: (inout Configuration) -> Void = { _ in }
        ) -> Configuration {
            var configuration = Configuration(
                address: address, keys: keys, initializer: initializer, pythonModules: pythonModules,
                environment: environment, packages: packages, project: project)
            if let folder { configuration.add(folder: folder.pythonFolder) }
            configure(&configuration)
            return configuration
        }
    }
}
