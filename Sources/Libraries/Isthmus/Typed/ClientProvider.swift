/// What runs typed calls: a `Client`, an `IsthmusService`, or the `TaskContext` of a Swift function.
public protocol ClientProvider: Sendable {
    /// The client that gets the calls.
    nonisolated(nonsending) var client: Client { get async throws }
}

extension Client: ClientProvider {
    /// This client.
    public var client: Client { self }
}

extension TaskContext: ClientProvider {}

extension ClientProvider {
    /// Submits a call as a task, and returns without waiting for its outcome; see `Client.submit`.
    @discardableResult
    nonisolated(nonsending) public func submit<Value>(
        _ call: TaskCall<Value>, options: TaskOptions = TaskOptions()
    ) async throws -> RemoteTask<Value> {
        try await client.submit(
            call.function, call.arguments, keywords: call.arguments.keywords, as: Value.self, options: options
        )
    }

    /// Runs a generator as a task, and returns its items; see `Client.stream`.
    nonisolated(nonsending) public func stream<Item>(
        _ call: StreamCall<Item>, resumes: Bool = false, options: TaskOptions = TaskOptions()
    ) async throws -> RemoteStream<Item> {
        try await client.startStream(
            call.function, [call.arguments], call.arguments.keywords, resumes: resumes, options: options)
    }

    /// Hands a call to the cluster, which runs it without this client; see `Client.enqueue`.
    ///
    /// - Parameters:
    ///   - retries: takes the place of `options.retries`.
    ///   - job: when the job runs, and its key and limits.
    @discardableResult
    nonisolated(nonsending) public func enqueue<Value>(
        _ call: TaskCall<Value>, retries: TaskOptions.Retries? = nil, job: JobOptions = JobOptions(),
        options: TaskOptions = TaskOptions()
    ) async throws -> ClusterJob<Value> {
        var options = options
        options.retries = retries ?? options.retries
        let enqueued = try await client.enqueue(
            call.function, call.arguments, keywords: call.arguments.keywords, job: job, options: options)
        return ClusterJob(id: enqueued.id, isNew: enqueued.isNew, client: enqueued.client)
    }

    /// The job with this id, which any client may have enqueued. This does not ask the scheduler, so a wrong
    /// id or type is an error of the job's methods.
    nonisolated(nonsending) public func job<Value>(
        _ id: String, as type: Value.Type
    ) async throws -> ClusterJob<Value> {
        ClusterJob(id: id, isNew: false, client: try await client)
    }

    /// Makes the cluster run a call at each tick; see `Client.schedule`.
    @discardableResult
    nonisolated(nonsending) public func schedule<Value>(
        _ name: String, _ timing: ClusterSchedule.Timing, _ call: TaskCall<Value>,
        missed: ClusterSchedule.Missed = .once, overlap: ClusterSchedule.Overlap = .allow,
        options: TaskOptions = TaskOptions()
    ) async throws -> ClusterSchedule {
        try await client.schedule(
            name, timing, call.function, call.arguments, keywords: call.arguments.keywords, missed: missed,
            overlap: overlap, options: options)
    }
}
