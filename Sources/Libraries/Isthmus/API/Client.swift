import Posix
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

    /// Whether an `IsthmusService` is making its client, also through a closure of the program.
    @TaskLocal package static var isOfServer = false

    let lease: SessionLease
    let settings: ClientSettings
    let interpreter = ClientMutex<PythonInterpreter?>(nil)
    /// Keeps the embedded cluster of a detached client running.
    private let owner: Client?
    private let hasStartedCluster: Bool
    /// The address of the scheduler, with which other clients can join the same cluster.
    public let address: String
    /// The control socket of an embedded cluster, for `isthmus status --control`; empty for other clusters.
    public let control: String
    /// The URL of the page of `makeEmbedded(dashboard: true)`, with its token; otherwise empty.
    public let dashboardURL: String
    /// The name of this client in the cluster's listings. If the client is durable or detached, its tasks and
    /// results are kept under this name when it has gone, see `attach`.
    public let name: String

    init(_ settings: ClientSettings, cluster: EmbeddedCluster?, owner: Client? = nil) async throws {
        var settings = settings
        settings.shipment = settings.shipment.forNewSession()
        self.settings = settings
        self.owner = owner
        hasStartedCluster = cluster != nil
        address = settings.address
        name = settings.name
        control = cluster?.control ?? owner?.control ?? ""
        dashboardURL = cluster?.dashboardURL ?? owner?.dashboardURL ?? ""
        lease = try SessionLease(settings, cluster: cluster, owner: owner?.lease.session)
        let session = lease.session
        let problem = await withTaskCancellationHandler {
            await session.opened.value
        } onCancel: {
            session.requestClose()
        }
        // A cancellation has closed the session, even if that had just opened.
        try Task.checkCancellation()
        if let problem { throw problem }
        ClusterMetrics.attach(session)
        owner?.lease.detached.withLock { $0 = $0.filter { $0() != nil } + [{ [weak session] in session }] }
        if settings.shipment.packages != nil, settings.purpose != .tasks {
            session.followPackages(in: settings.logger)
        }
    }

    /// The client that has started the embedded cluster; nil for another cluster.
    var clusterOwner: Client? { hasStartedCluster ? self : owner }

    /// What this client's accepted tasks and their outcomes survive.
    public var durability: Durability { lease.session.state.withLock { $0.durability } }

    /// Changes when `renewSession` begins another session, before what was pending fails.
    package var sessionNumber: UInt64 { lease.session.id.rawValue }

    /// Waits until this client is over for good, and returns why; nil if the Swift task is cancelled.
    package func end() async -> IsthmusError? { await lease.end() }

    /// Lets the jobs in the state folder of a service's embedded cluster start.
    package func releaseJobs() { lease.cluster?.releaseJobs() }

    /// The path of the running executable, to pass as `swiftExecutable`.
    public static var thisExecutable: String? { try? executablePath() }

    /// Submits a task and returns without waiting for its outcome. Suspends while this client has as many
    /// unfinished tasks, or bytes of arguments, as the cluster allows, and until the jobs and steps among the
    /// arguments have ended.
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
        // A nested task has to be submitted before its parent ends.
        if call.waitsForPool, TaskContext.current == nil {
            let checked = try lease.session.check(function, options)
            return RemoteTask(handle: try await DeferredTask.start(checked, call, lease: lease))
        }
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
        let identity = TaskFunction.putting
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
        map(function, MapRows(repeat each inputs), chunkSize: chunkSize, bufferSize: bufferSize, options)
    }

    func map<Value>(
        _ function: TaskFunction, _ rows: MapRows, chunkSize: Int?, bufferSize: Int?, _ options: TaskOptions
    ) -> RemoteValues<Value> {
        // Executors count tasks, so with `maxTasksPerChild` each call is one.
        let chunkSize = chunkSize ?? (settings.shipment.maxTasks == nil ? nil : 1)
        return RemoteValues(
            lease: lease, function: function, rows: rows, chunkSize: chunkSize,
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

    /// Makes this client `Client.current` while `body` runs, and then calls `shutdown`, or `close` if `body`
    /// has thrown.
    ///
    /// - Throws: what `body` throws; `IsthmusError.invalidOptions` if work is lost; see `close`.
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
        try lease.cluster?.lostWork.throwLoss()
        try lease.session.lostWork?.throwLoss()
        return result
    }

    /// Accepts no more tasks, waits until all tasks have ended and their values have arrived, then ends the
    /// session and an embedded cluster; see `close`. If the Swift task is cancelled during the wait,
    /// unfinished tasks are dropped.
    ///
    /// A value of more than 1 MiB that was an argument of another task and has not been awaited is not
    /// fetched, and cannot be read afterwards. A detached client only waits until its tasks are accepted.
    ///
    /// - Parameter cancelsPending: whether to cancel tasks that have not started instead of waiting for
    ///   them. An embedded cluster then finishes only its running jobs.
    public func shutdown(cancelsPending: Bool = false) async {
        if !lease.session.isDetached {
            if !cancelsPending { await lease.awaitInterpreters() }
            await lease.session.drain(cancelsPending: cancelsPending)
        } else if cancelsPending {
            cancelAll(running: false)
        }
        if cancelsPending { lease.cluster?.limitWait(to: .running) }
        await lease.awaitDetached()
        await lease.cluster?.awaitWork()
        if cancelsPending { return await lease.close() }
        await lease.session.waitingForRoom(isEmbedded: clusterOwner != nil) { [lease] in await lease.close() }
    }

    /// Ends the session at once. The cluster drops unfinished tasks, which end with `IsthmusError.closed`
    /// here. The tasks of a batch go on in the cluster. A detached client first waits until they are
    /// accepted.
    ///
    /// An embedded cluster then finishes its jobs, batches, served messages and the tasks that ended tasks
    /// have submitted, unless the Swift task is cancelled. Without `state`, work is lost if it cannot end,
    /// or has failed and nobody has read that. On any cluster, so is a `ServiceConfirmation` that has failed
    /// unread. An error is then logged and the program's exit status is 1; `run` and `withClient` throw.
    public func close() async { await lease.close() }
}
