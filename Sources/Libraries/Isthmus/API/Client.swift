public import Logging
import Posix
import Synchronization
import TaskModel
import Wire

/// A program's session with an Isthmus cluster. It submits tasks and receives their outcomes.
///
///     let client = try await Client.makeEmbedded(slots: 2)
///     let length = try await client.submit(.python("math:hypot"), 3.0, 4.0, as: Double.self).value
///
/// A client can be shared between Swift tasks. The session ends with `close()`, or when the client and all
/// its `RemoteTask`s have been deallocated. The cluster then drops the tasks that have not ended, unless
/// they belong to a batch: see `name` and `detached`.
public final class Client: Sendable {
    /// The client of the innermost `Client.run` around this code; nil outside of `run`.
    @TaskLocal public static var current: Client?

    let lease: SessionLease
    let settings: ClientSettings
    let interpreter = Mutex<PythonInterpreter?>(nil)
    /// Keeps the embedded cluster of a detached client running.
    private let owner: Client?
    /// The address of the scheduler, with which other clients can join the same cluster.
    public let address: String
    /// The control socket of an embedded cluster, for `isthmus status --control`; empty for other clusters.
    public let control: String
    /// The URL of the page of `makeEmbedded(dashboard: true)`, with its token; otherwise empty.
    public let dashboardURL: String
    /// The name of this client in the cluster's listings. If the client is durable or detached, its tasks and
    /// results are kept under this name when it has gone, see `attach`.
    public let name: String

    /// Starts a cluster on this machine that lives as long as the client.
    ///
    /// - Parameters:
    ///   - on: a cluster of Ray or Dask that hosts the workers, as `ray://head:10001` or `dask://head:8786`.
    ///     `autoscale` is then `0...8` by default, and `python` needs the engine's client.
    ///   - slots: how many tasks run at once; nil: one per core of this machine. With 0, only the workers of
    ///     `backends`, `on` or `autoscale` run tasks, and those that join.
    ///   - autoscale: the least and the most local workers, which come and go with the tasks. `slots` is
    ///     then for each of them, and 1 by default.
    ///   - python: the `python` of the environment in which Python functions run; nil: what `isthmus up`
    ///     chooses, which is `ISTHMUS_PYTHON`, the active virtual environment, or the first `python3` on
    ///     the `PATH`.
    ///   - swiftExecutable: an executable whose `main` calls `TaskRegistry.main()`, to run its Swift
    ///     functions. Pass `Client.thisExecutable` for the running program, which must have called
    ///     `TaskRegistry.serveIfExecutor()`.
    ///   - backends: other engines that the cluster can run tasks on, such as
    ///     `["dask", "ray://host:10001"]`. A task selects one with `TaskOptions.Placement.backend`.
    ///   - dashboard: whether the cluster serves a dashboard, at `dashboardURL`.
    ///   - binary: the `isthmus` executable; nil: `ISTHMUS_BINARY`, else this program if it depends on
    ///     IsthmusEmbedded, else the first one found next to this executable, in `.build/release` of a folder
    ///     above it, in the environment of `python`, in the virtual environment, or on the `PATH`.
    ///   - name: the name of this client in listings.
    ///   - initializer: called once in each executor before its first task of this client.
    ///   - forwardOutput: whether to print the output of tasks here, as in `init(connecting:)`. By default
    ///     it is printed if standard output is a terminal.
    ///   - reconnectTimeout: how long to try to reach a scheduler that does not answer, as in
    ///     `init(connecting:)`. If the process of the cluster has ended, unfinished tasks end at once.
    ///   - lease: how long the scheduler keeps this client's tasks after the connection is lost; nil: 15
    ///     seconds.
    ///   - durability: nil or `memory`, because an embedded cluster keeps no state.
    ///   - pythonModules: as in `init(connecting:)`, like the next five.
    ///   - workingDirectory: a folder in whose copy Python tasks run.
    ///   - environment: variables for Python tasks.
    ///   - maxTasksPerChild: after this many tasks of this client, a Python executor is replaced.
    ///   - packages: requirements that are installed for Python tasks.
    ///   - project: a `pyproject.toml` whose dependencies are installed likewise.
    ///   - logger: as in `init(connecting:)`. It also gets the log of the cluster, instead of standard error.
    ///   - renewSession: whether a cluster whose process has ended is started again, and the client goes on
    ///     as in `init(connecting:)`. It excludes `dashboard`, whose URL would change.
    /// - Throws: `IsthmusError.connection` if the cluster cannot be started, with the reason;
    ///   `IsthmusError.invalidOptions` if `slots`, `reconnectTimeout` or `lease` is out of range, or if
    ///   more `durability` is asked for.
    public static func makeEmbedded(
        on: String? = nil, slots: Int? = nil, autoscale: ClosedRange<Int>? = nil, python: String? = nil,
        swiftExecutable: String? = nil, backends: [String] = [], dashboard: Bool = false,
        binary: String? = nil, name: String = "", initializer: TaskInitializer? = nil,
        forwardOutput: Bool? = nil, reconnectTimeout: Duration? = Client.unsetTimeout,
        lease: Duration? = nil,
        durability: Durability? = nil, pythonModules: [String] = [], workingDirectory: String? = nil,
        environment: [String: String] = [:], maxTasksPerChild: Int? = nil, packages: [String] = [],
        project: String? = nil, logger: Logger? = nil, renewSession: Bool = false
    ) async throws -> Client {
        if swiftExecutable != nil { OwnExecutor.exitIfCircular() }
        if let slots, slots < 0 { throw IsthmusError.invalidOptions("slots cannot be negative") }
        if let autoscale, autoscale.lowerBound < 0 || !(1...Limits.workersMax).contains(autoscale.upperBound)
        {
            throw IsthmusError.invalidOptions(
                "autoscale must begin at 0 or above, and end between 1 and \(Limits.workersMax)")
        }
        try check(reconnectTimeout: reconnectTimeout, lease: lease)
        if let durability, durability != .memory {
            throw IsthmusError.invalidOptions(
                "an embedded cluster ends with this program, so it cannot have the durability \(durability): "
                    + "start `isthmus up --state DIR`, and pass its address to Client(connecting:)")
        }
        if renewSession, dashboard {
            throw IsthmusError.invalidOptions(
                "a cluster that starts again would have another dashboardURL: leave out renewSession or "
                    + "dashboard, or connect to `isthmus up --dashboard`")
        }
        let environment = PythonLogRecord.environment(environment, for: logger)
        let shipment = try Shipment(
            pythonModules, workingDirectory, environment, maxTasks: maxTasksPerChild, packages: packages,
            project: project)
        let operations = ["on": on != nil, "autoscale": autoscale != nil, "dashboard": dashboard]
        let needs = ClusterCommand.Needs(
            python: python, installsPackages: shipment.packages != nil,
            operations: operations.filter(\.value).keys.sorted(), logger: logger)
        let command = try await ClusterCommand.find(binary: binary, for: needs)
        let cluster = try await EmbeddedCluster.start { () throws(IsthmusError) in
            try EmbeddedCluster(
                command, slots: slots, python: python, swiftExecutable: swiftExecutable, backends: backends,
                on: on, autoscale: autoscale, dashboard: dashboard, logger: logger)
        }
        let settings = ClientSettings(
            address: cluster.address, name: name, initializer: initializer,
            forwardOutput: forwardOutput ?? StandardStream.output.isTerminal,
            reconnectTimeout: reconnectTimeout, renewsSession: renewSession, lease: lease,
            durability: durability, shipment: shipment, logger: logger)
        return try await Client(settings, cluster: cluster)
    }

    /// Connects to a running cluster.
    ///
    /// - Parameters:
    ///   - address: `ipc:///…/scheduler.ipc` or `tcp://host:port`, as printed by `isthmus up` and
    ///     `isthmus scheduler`. The addresses of a leader and its standbys are separated by commas.
    ///   - keys: the path of a client's key file (`isthmus keys` writes `client.key`); required for `tcp`,
    ///     except in a task of that cluster.
    ///   - name: the name of this client in listings. A durable client with a name is a batch: its tasks go
    ///     on after it has closed, and `attach` finds their results.
    ///   - initializer: called once in each executor before its first task of this client.
    ///   - forwardOutput: whether to print the output of each task here when the task ends, each line
    ///     prefixed with the task's name. If the terminal is too slow, some output is not printed; it is
    ///     still available in `RemoteTask.output`.
    ///   - reconnectTimeout: how long to try to reach a lost scheduler before unfinished tasks end with
    ///     `IsthmusError.sessionLost`, which says what is known about each task; nil: no limit. The default
    ///     is 60 seconds, or 180 if the client is durable; on another machine, at least `--outage-max`.
    ///   - lease: how long the scheduler keeps this client's tasks while the client is silent or
    ///     disconnected; nil: the scheduler's default, which is 60 seconds. Over `ipc`, only a lost
    ///     connection counts, not silence, and the default is 15 seconds.
    ///   - durability: the least that this client accepts; `memory`: its tasks are not stored; nil: what the
    ///     scheduler has.
    ///   - pythonModules: paths of Python modules and packages that are sent to the workers for this client.
    ///   - workingDirectory: a folder that is sent likewise. Python tasks run in the copy and import from it.
    ///   - environment: environment variables for this client's Python tasks.
    ///   - maxTasksPerChild: after this many tasks of this client, a Python executor is replaced.
    ///   - renewSession: whether the client goes on when its session is lost, as in a restart of a cluster
    ///     without state. What is pending ends with `IsthmusError.sessionLost`, and later calls work.
    ///   - packages: requirements such as `numpy==2.3.1`. Workers install them with uv, in an environment for
    ///     this client's Python tasks. If they cannot, these end with `IsthmusError.initializerFailed`.
    ///   - project: a `pyproject.toml` or its folder. Its dependencies are installed likewise, in the
    ///     versions of a `uv.lock` beside it.
    ///   - logger: gets this client's warnings, and the `logging` records of its Python tasks, when
    ///     each task ends. They have their level, and the task in their metadata.
    /// - Throws: `IsthmusError.connection` if no scheduler answers within ten seconds,
    ///   `IsthmusError.sessionRefused` if the scheduler rejects this client, `IsthmusError.invalidOptions` if
    ///   a time is out of range or code cannot be read, `IsthmusError.limit` if the code is too large,
    ///   `CancellationError` if the Swift task is cancelled while it connects.
    public convenience init(
        connecting address: String, keys: String? = nil, name: String = "",
        initializer: TaskInitializer? = nil, forwardOutput: Bool = false,
        reconnectTimeout: Duration? = Client.unsetTimeout, lease: Duration? = nil,
        durability: Durability? = nil, pythonModules: [String] = [], workingDirectory: String? = nil,
        environment: [String: String] = [:], maxTasksPerChild: Int? = nil, renewSession: Bool = false,
        packages: [String] = [], project: String? = nil, logger: Logger? = nil
    ) async throws {
        let environment = PythonLogRecord.environment(environment, for: logger)
        try Client.check(reconnectTimeout: reconnectTimeout, lease: lease)
        let settings = ClientSettings(
            address: address, keys: keys, name: name, initializer: initializer, forwardOutput: forwardOutput,
            reconnectTimeout: reconnectTimeout, renewsSession: renewSession, lease: lease,
            durability: durability,
            shipment: try Shipment(
                pythonModules, workingDirectory, environment, maxTasks: maxTasksPerChild, packages: packages,
                project: project), logger: logger)
        try await self.init(settings, cluster: nil)
    }

    init(_ settings: ClientSettings, cluster: EmbeddedCluster?, owner: Client? = nil) async throws {
        var settings = settings
        settings.shipment = settings.shipment.forNewSession()
        self.settings = settings
        self.owner = owner
        address = settings.address
        name = settings.name
        control = cluster?.control ?? owner?.control ?? ""
        dashboardURL = cluster?.dashboardURL ?? owner?.dashboardURL ?? ""
        lease = try SessionLease(settings, cluster: cluster)
        let session = lease.session
        let problem = await withTaskCancellationHandler {
            await session.opened.value
        } onCancel: {
            session.requestClose()
        }
        if let problem {
            try Task.checkCancellation()
            throw problem
        }
        ClusterMetrics.attach(session)
        if settings.shipment.packages != nil, settings.purpose != .tasks {
            session.followPackages(in: settings.logger)
        }
    }

    /// What this client's accepted tasks and their outcomes survive.
    public var durability: Durability { lease.session.state.withLock { $0.durability } }

    /// Changes when `renewSession` begins another session, before what was pending fails.
    package var sessionNumber: UInt64 { lease.session.id.rawValue }

    /// Waits until this client is over for good, and returns why; nil if the Swift task is cancelled.
    package func end() async -> IsthmusError? { await lease.end() }

    /// The path of the running executable, to pass as `swiftExecutable`.
    public static var thisExecutable: String? { try? executablePath() }

    /// Submits a task and returns without waiting for its outcome. Suspends while this client has as many
    /// unfinished tasks, or bytes of arguments, as the cluster allows.
    ///
    /// - Parameters:
    ///   - function: what to call.
    ///   - arguments: positional arguments, as `Codable` values. In Python, arrays become lists,
    ///     dictionaries and structs become dictionaries, `[UInt8]` becomes `bytes`, and `NDArray` becomes a
    ///     NumPy array. A `RemoteTask` is replaced by its value, which does not pass through this client.
    ///     Inside arrays and dictionaries, use its `argument`. A `PythonObject` stands for a copy.
    ///   - keywords: keyword arguments. A Swift function takes them if it names its parameters.
    ///   - type: the type of the value.
    ///   - options: how to run the task.
    /// - Throws: `IsthmusError.argumentNotEncodable`, `limit`, `invalidFunction`, `invalidOptions`,
    ///   `connection` or `closed`; `CancellationError` if the Swift task is cancelled while it is
    ///   suspended.
    nonisolated(nonsending) public func submit<each Argument: Encodable, Value: Decodable & Sendable>(
        _ function: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Value.Type = Value.self,
        options: TaskOptions = TaskOptions()
    ) async throws -> RemoteTask<Value> {
        var encoder = CallEncoder(function)
        for argument in repeat each arguments { try encoder.append(argument) }
        let call = try encoder.finish(keywords: keywords)
        let handle = try await lease.session.submit(
            function, options, call.encoding, dependencies: try call.tasks(), lease: lease)
        return RemoteTask(handle: handle)
    }

    /// Sends a value to the cluster once. The result stands for it in the arguments of any number of calls,
    /// and the value is freed when the result and these calls are gone.
    ///
    /// It needs no slot, unless the value contains tasks: then a Python task makes it. Throws what `submit`
    /// throws.
    nonisolated(nonsending) public func put<Value: Codable & Sendable>(
        _ value: Value
    ) async throws -> RemoteTask<Value> {
        try await put(value, options: TaskOptions())
    }

    nonisolated(nonsending) func put<Value: Codable & Sendable>(
        _ value: Value, options: TaskOptions
    ) async throws -> RemoteTask<Value> {
        let identity = TaskFunction.python("isthmus_bridge.calls:put")
        guard let encoding = try CallEncoder(identity).value(value), options.result == .neutral else {
            return try await submit(identity, value, options: options)
        }
        let handle = try await lease.session.submit(
            identity, options, encoding, dependencies: [], isValue: true, lease: lease)
        return RemoteTask(handle: handle)
    }

    /// The state of the stores that keep large values: one for each worker, and the scheduler's own.
    ///
    /// - Throws: `IsthmusError.sessionLost` or `closed`; `CancellationError` if the Swift task is cancelled
    ///   while it waits for the scheduler's answer.
    public func memory() async throws -> [StoreMemory] { try await lease.session.memory() }

    /// Calls a function once per element, many calls at a time, and returns the values in the order of the
    /// elements. With several sequences there is one call per row, until the shortest sequence ends.
    ///
    /// Elements are sent in chunks of `chunkSize`, or of a size that adapts to their run time. Sequences
    /// are read lazily, a bounded number of elements ahead of the awaited one, so an endless sequence needs
    /// bounded memory. Each element is a task of its own if the options have a timeout but no `chunkSize`
    /// is given, have retries, ask for another result codec, or say that the task is not idempotent.
    ///
    /// Values that come before an error are delivered; then the error ends the sequence. If the iteration
    /// is abandoned, tasks that have not ended are cancelled. Nothing is submitted before the iteration
    /// begins. Therefore a detached client has no map: its iteration throws `IsthmusError.invalidOptions`.
    ///
    /// - Parameters:
    ///   - chunkSize: the number of elements per task; nil: chosen from the measured run time.
    ///   - bufferSize: the maximum number of elements that are read ahead.
    ///   - options: how to run the tasks. `timeout` applies to each call.
    public func map<each Inputs: Sequence, Value: Decodable & Sendable>(
        _ function: TaskFunction, over inputs: repeat each Inputs, as type: Value.Type = Value.self,
        chunkSize: Int? = nil, bufferSize: Int? = nil, options: TaskOptions = TaskOptions()
    ) -> RemoteValues<Value> where repeat (each Inputs).Element: Encodable {
        // Executors count tasks, so with `maxTasksPerChild` each call is one.
        let chunkSize = chunkSize ?? (settings.shipment.maxTasks == nil ? nil : 1)
        return RemoteValues(
            lease: lease, function: function, rows: MapRows(repeat each inputs), chunkSize: chunkSize,
            bufferSize: bufferSize, options: options)
    }

    /// Submits a node and all nodes that it depends on. Returns the task of the node.
    nonisolated(nonsending) public func compute<Value>(
        _ node: TaskNode<Value>
    ) async throws -> RemoteTask<Value> {
        try await compute([node], options: TaskOptions())[0]
    }

    /// Submits nodes and all nodes that they depend on. A node that several others depend on runs once.
    nonisolated(nonsending) public func compute<Value>(
        _ nodes: [TaskNode<Value>]
    ) async throws -> [RemoteTask<Value>] {
        try await compute(nodes, options: TaskOptions())
    }

    nonisolated(nonsending) func compute<Value>(
        _ nodes: [TaskNode<Value>], options: TaskOptions
    ) async throws -> [RemoteTask<Value>] {
        var submission = GraphSubmission(lease, options)
        return try await submission.submit(nodes.map(\.node)).map { RemoteTask(handle: $0) }
    }

    /// A view of this client whose tasks use these options.
    public func options(_ options: TaskOptions) -> TaskView { TaskView(client: self, options: options) }

    /// Asks the cluster to stop all unfinished tasks of this client.
    ///
    /// - Parameter running: whether to stop running tasks too; false: only those that have not started.
    public func cancelAll(running: Bool = true) { lease.session.cancelAll(running: running) }

    /// Makes this client `Client.current` while `body` runs, then waits until all tasks have ended and
    /// closes the client. If `body` throws, unfinished tasks are dropped instead.
    nonisolated(nonsending) public func run<Result>(
        _ body: (Client) async throws -> Result
    ) async throws -> Result {
        let result: Result
        do {
            result = try await Client.$current.withValue(self) { try await body(self) }
        } catch {
            await close()
            throw error
        }
        await shutdown()
        return result
    }

    /// Accepts no more tasks, waits until all tasks have ended and their values have arrived, then ends the
    /// session and an embedded cluster. If the Swift task is cancelled during the wait, unfinished tasks
    /// are dropped.
    ///
    /// A value of more than 1 MiB that was an argument of another task and has not been awaited is not
    /// fetched, and cannot be read afterwards. A detached client only waits until its tasks are accepted.
    ///
    /// - Parameter cancelsPending: whether to cancel tasks that have not started instead of waiting for
    ///   them.
    public func shutdown(cancelsPending: Bool = false) async {
        if !lease.session.isDetached {
            await lease.session.drain(cancelsPending: cancelsPending)
        } else if cancelsPending {
            cancelAll(running: false)
        }
        await lease.close()
    }

    /// Ends the session at once and stops an embedded cluster. The cluster drops unfinished tasks, which
    /// end with `IsthmusError.closed` here. Returns when everything has stopped.
    ///
    /// The tasks of a batch go on in the cluster. A detached client first waits until they are accepted.
    public func close() async { await lease.close() }
}
