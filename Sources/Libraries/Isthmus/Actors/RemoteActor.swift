import TaskModel
import Wire

/// An object in an executor of its own, whose methods are called as tasks.
///
///     let counter = try await client.actor(.swift("Counter"), 10)
///     let sum = try await counter.call("add", 5, as: Int.self).value
///
/// A handle can be an argument or the value of a task, in both languages. Dropping it does not end the actor.
public struct RemoteActor: Sendable {
    /// The actor's id, as `isthmus actors` shows it. It stays the same through restarts.
    public let id: String
    let about: ActorAbout
    /// Nil in a handle that was decoded.
    var boundClient: Client?
    /// While it is held, the cluster keeps the exception of a constructor for the calls.
    var host: TaskHandle?
    /// Nil unless a pool has made the handle.
    var pool: PoolRole?

    /// The name of its Python class, or the one under which the Swift actor is registered.
    public var type: String { about.type }

    /// A handle whose calls are tasks of this client. One that was decoded otherwise uses `Client.current`,
    /// or inside a task `TaskContext.client`.
    public func using(_ client: Client) -> RemoteActor {
        RemoteActor(id: id, about: about, boundClient: client, host: host)
    }

    /// Calls a method, and returns without waiting for its outcome. The calls of one client start in the
    /// order in which they were made.
    ///
    /// If the actor has ended, the task fails with `IsthmusError.dependencyFailed`, whose cause says why.
    ///
    /// - Parameters:
    ///   - method: its name.
    ///   - arguments: as for `Client.submit`; a `RemoteTask` is replaced by its value.
    ///   - keywords: keyword arguments, for Python methods and Swift methods that name their parameters.
    ///   - type: the type of the value.
    ///   - options: how to run the call. Resources, placement and concurrency are those of the actor.
    /// - Throws: what `Client.submit` throws.
    @discardableResult
    nonisolated(nonsending) public func call<each Argument: Encodable, Value: Decodable & Sendable>(
        _ method: String, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Value.Type = Value.self,
        options: TaskOptions = TaskOptions()
    ) async throws -> RemoteTask<Value> {
        let submission = try submission(of: method, options)
        var encoder = CallEncoder(submission.function)
        try encoder.append(method)
        for argument in repeat each arguments { try encoder.append(argument) }
        return RemoteTask(handle: try await submit(submission, options, &encoder, keywords, areLists: false))
    }

    /// - Parameters:
    ///   - encoder: has the name of the method, and its positional arguments.
    ///   - areLists: whether the arguments for a batched method are lists already.
    ///   - isOneInput: whether each of these has the one element of one input. The value is then no list.
    ///   - listSettings: the keywords or positions of the lists that apply to the whole batch.
    nonisolated(nonsending) func submit(
        _ submission: MethodSubmission, _ options: TaskOptions, _ encoder: inout CallEncoder,
        _ keywords: [String: any Encodable & Sendable], areLists: Bool, isOneInput: Bool = false,
        listSettings: [String] = []
    ) async throws -> TaskHandle {
        if case .whole(let pool)? = pool {
            var kind = try pool.members.dispatcher.kind(of: submission.method, options)
            if areLists, !isOneInput, kind.batchSize != nil, try encoder.listCount(keywords) > 1 {
                // One of the lists may be a setting, such as the labels to choose from.
                kind = CallKind(kind.method, kind.options, kind.call, batchSize: nil)
            }
            var arguments = try encoder.finish(
                keywords, for: kind, areLists: areLists, listSettings: listSettings)
            if isOneInput, var rows = arguments.rows {
                rows.areLists = false
                arguments.rows = rows
            }
            return try await pool.members.dispatcher.submit(kind, arguments)
        }
        let call = try encoder.finish(keywords: keywords)
        let lease = if let boundClient { boundClient.lease } else { try await client.lease }
        let checked = try lease.session.check(submission.function, submission.options)
        return try await submit(checked, call.encoding, try call.tasks(), through: lease)
    }

    nonisolated(nonsending) func submit(
        _ call: CheckedCall, _ arguments: NeutralEncoding, _ dependencies: [TaskHandle],
        through lease: SessionLease
    ) async throws -> TaskHandle {
        if case .member(let pool, _)? = pool { pool.sendWaitingCalls() }
        let handle = try await lease.session.submit(call, arguments, dependencies: dependencies, lease: lease)
        if case .member(let pool, let replica)? = pool { pool.count(handle.entry, for: replica) }
        return handle
    }

    /// What the actor is doing; nil if it has ended.
    ///
    /// - Throws: `ServiceError`, `IsthmusError.sessionLost` or `closed`, or `CancellationError`.
    public func status() async throws -> ActorStatus? {
        if case .whole(let pool)? = pool { return try await pool.leastBusy.status() }
        return try await client.status(ofActor: id)
    }

    /// Ends the actor at once. Its running calls are stopped, and the waiting ones fail.
    ///
    /// - Returns: false if it had ended before.
    /// - Throws: the same errors as `status`.
    @discardableResult
    public func kill() async throws -> Bool {
        if case .whole(let pool)? = pool {
            let wasAlive = try await status() != nil
            try await pool.kill()
            return wasAlive
        }
        _ = try await ServiceEndpoint(try await client, "actors", id).call("hurry")
        return try await end()
    }

    /// Ends the actor, whose process then has the usual time for its threads and exit handlers.
    @discardableResult
    func end() async throws -> Bool {
        try await ServiceEndpoint(try await client, "actors", id).call("kill").decoded()
    }

    /// Stops this client's streams of the actor, waits for its other calls, then ends the actor.
    ///
    /// - Throws: the same errors as `status`.
    public func close() async throws {
        if case .whole(let pool)? = pool { return try await pool.close() }
        if case .member(let pool, _)? = pool { pool.sendWaitingCalls() }
        try await awaitCalls()
        try await end()
    }

    func awaitCalls() async throws {
        let session = try await client.lease.session
        let calls = session.state.withLock { state in
            state.entries.values.filter { !$0.isProbe }.map(\.entry).filter {
                $0.options.role == .call(actor: id)
            }
        }
        for call in calls where call.options.isStream { session.cancel(call.id, running: true) }
        for call in calls {
            let waiter = Waiter<TaskEnd>()
            call.wait(waiter)
            _ = await withTaskCancellationHandler {
                await session.lendingSlot { await waiter.value }
            } onCancel: {
                waiter.give(.interrupted)
            }
            try Task.checkCancellation()
        }
    }

    /// The client that submits the calls.
    var client: Client {
        get async throws {
            if let client = boundClient ?? Client.current { return client }
            if let context = TaskContext.current { return try await context.client }
            throw IsthmusError.connection(
                "the handle of the actor \(id) was decoded, and has no client: call `using(client)` on it, "
                    + "or use it inside `client.run`")
        }
    }

    func submission(of method: String, _ options: TaskOptions) throws(IsthmusError) -> MethodSubmission {
        guard options.resources == .init(), options.placement == .init(), options.concurrency == nil,
            options.mode == .process
        else {
            throw .invalidOptions(
                "a call runs in the executor of its actor, so it has no resources, placement, mode or "
                    + "concurrency of its own: give them in the ActorOptions")
        }
        // An actor that this process has made usually lasts only as long as the cached call that uses it.
        if host == nil, pool == nil { CachedCall.computing?.note(unseen: "calls the actor \(about.type)") }
        var options = options
        options.role = .call(actor: id)
        options.isIdempotent = options.isIdempotent && about.repeatsCalls
        guard options.isIdempotent || options.retries.count == 0 else {
            throw .invalidOptions("a retry repeats a call of the actor: allow that with repeatsCalls")
        }
        options.name = options.name ?? "\(about.type).\(method)"
        return MethodSubmission(function: about.dispatcher, method: method, options: options)
    }
}

/// How a method is submitted as a task: its name comes before its arguments.
struct MethodSubmission: Sendable {
    let function: TaskFunction
    let method: String
    let options: TaskOptions
}

extension RemoteActor: Codable {
    private enum CodingKeys: String, CodingKey {
        case id = "isthmus.actor"
        case about
    }

    /// Reads a handle that a Swift or Python program has written.
    public init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            id: try fields.decode(String.self, forKey: .id),
            about: try ActorAbout(text: fields.decode(String.self, forKey: .about)))
    }

    /// Writes the id and the kind of the actor, but not the client.
    public func encode(to encoder: any Encoder) throws {
        if case .whole? = pool {
            let words = "the queue of a pool is in this program: send one of its `actors` instead"
            throw EncodingError.invalidValue(
                self, .init(codingPath: encoder.codingPath, debugDescription: words))
        }
        var fields = encoder.container(keyedBy: CodingKeys.self)
        try fields.encode(id, forKey: .id)
        try fields.encode(about.text, forKey: .about)
    }
}

extension RemoteActor: Hashable, CustomStringConvertible {
    /// Whether both handles stand for the same actor.
    public static func == (left: RemoteActor, right: RemoteActor) -> Bool { left.id == right.id }

    /// Hashes the id.
    public func hash(into hasher: inout Hasher) { hasher.combine(id) }

    /// For example `actor 0123456789abcdef-17 (Counter)`.
    public var description: String { "actor \(id) (\(type))" }
}
