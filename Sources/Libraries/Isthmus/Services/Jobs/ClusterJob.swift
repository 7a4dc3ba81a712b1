public import FoundationEssentials
import Posix
import TaskModel
package import Wire

extension Client {
    /// Hands a call to the cluster, which runs it without this client. Returns when the cluster has it.
    ///
    ///     let job = try await client.enqueue(.python("shop:remind"), 7, delay: .seconds(600))
    ///
    /// - Parameters:
    ///   - arguments: as in `submit`. It waits for the tasks, steps and jobs among them.
    ///   - delay: it starts no earlier than after this time.
    ///   - time: likewise, by the clock of the scheduler.
    ///   - key: while a job with this key is unfinished, that one is returned, and nothing is enqueued.
    ///   - rate: limits the starts of all jobs that name this rate.
    ///   - keep: how long its status and result stay after its end; nil: an hour, or two weeks if it fails.
    /// - Throws: `ServiceError`, and what `submit` throws.
    @discardableResult
    nonisolated(nonsending) public func enqueue<each Argument: Encodable>(
        _ function: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], delay: Duration? = nil, at time: Date? = nil,
        key: String? = nil, rate: JobOptions.Rate? = nil, keep: Duration? = nil,
        options: TaskOptions = TaskOptions()
    ) async throws -> ClusterJob<DynamicValue> {
        var encoder = CallEncoder(function)
        for argument in repeat each arguments { try encoder.append(argument) }
        let job = JobOptions(delay: delay, at: time, key: key, rate: rate, keep: keep)
        let call = try await encoder.finishStored(keywords: keywords)
        return try await enqueue(function, call: call, job: job, options: options)
    }

    /// Like the other `enqueue`, with all rules that a job can have.
    ///
    ///     try await client.enqueue(.python("shop:sync"), 7, job: JobOptions(limit: .init("account-7")))
    @discardableResult
    nonisolated(nonsending) public func enqueue<each Argument: Encodable>(
        _ function: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], job: JobOptions,
        options: TaskOptions = TaskOptions()
    ) async throws -> ClusterJob<DynamicValue> {
        var encoder = CallEncoder(function)
        for argument in repeat each arguments { try encoder.append(argument) }
        let call = try await encoder.finishStored(keywords: keywords)
        return try await enqueue(function, call: call, job: job, options: options)
    }

    nonisolated(nonsending) func enqueue(
        _ function: TaskFunction, call: NeutralEncoding, job: JobOptions, options: TaskOptions
    ) async throws -> ClusterJob<DynamicValue> {
        let envelope = try Envelope.current(for: function, options)
        var rules = try job.arguments()
        let definition = try SharedDefinition(function, options, of: lease.session)
        rules["definition"] = .string(definition.name)
        return try await send(
            definition, rules, EncodedValue(.neutral, call.joined(after: envelope)))
    }

    private func send(
        _ definition: SharedDefinition, _ rules: ServiceArguments, _ call: EncodedValue
    ) async throws -> ClusterJob<DynamicValue> {
        let id = "\(SessionID(randomUInt64()))\(SessionID(randomUInt64()))"
        let endpoint = ServiceEndpoint(self, "jobs", id)
        while true {
            if let found = try await endpoint.call("enqueue", rules, [call]).value.string {
                return ClusterJob(id: found, isNew: found == id, client: self)
            }
            try await endpoint.named(definition.name).call("define", definition.arguments, definition.values)
        }
    }

    /// The job with this id, which any client may have enqueued. This does not ask the scheduler.
    public func job(_ id: String) -> ClusterJob<DynamicValue> {
        ClusterJob(id: id, isNew: false, client: self)
    }

    /// The jobs that were enqueued last, the latest first.
    ///
    /// - Parameter limit: at most 1,000.
    public func jobs(state: JobStatus.State? = nil, limit: Int = 100) async throws -> [JobStatus] {
        let arguments: ServiceArguments = [
            "state": state.map { .string($0.rawValue) }, "limit": NeutralValue(limit),
        ]
        return try await ServiceEndpoint(self, "jobs", nil).call("list", arguments).decoded()
    }
}

extension TaskContext {
    /// Shows in the status of the running job how far it is. Returns false if this task is not a job.
    @discardableResult
    public func reportProgress(_ done: Int, of total: Int? = nil, message: String = "") async throws -> Bool {
        let arguments: ServiceArguments = [
            "attempt": NeutralValue(attempt), "done": NeutralValue(done),
            "total": total.map { NeutralValue($0) }, "message": .string(message),
        ]
        return try await ServiceEndpoint(client, "jobs", task).call("progress", arguments).decoded()
    }
}

extension ServiceError.Code {
    /// There is no job with this id, or it has expired.
    public static let notFound = ServiceError.Code(rawValue: "notFound")
}

/// A call that belongs to the cluster. Only `cancel` stops it. As an argument, it stands for its value.
///
/// Its methods throw `ServiceError` with the code `notFound` if there is no such job, or no longer.
public struct ClusterJob<Value: Decodable & Sendable>: Sendable {
    /// What `Client.job` takes, in any program.
    public let id: String
    /// Whether the call that has returned this has made the job, and not found it by its key or id.
    public let isNew: Bool
    let client: Client

    /// No job has an id that the protocol cannot carry.
    var endpoint: ServiceEndpoint {
        get throws(ServiceError) {
            guard (1...Limits.serviceNameBytesMax).contains(id.utf8.count) else { throw .unknownJob(id) }
            return ServiceEndpoint(client, "jobs", id)
        }
    }

    /// Its state and progress.
    public func status() async throws -> JobStatus { try await found(endpoint.call("status")).decoded() }

    /// Stops it, also if it runs. Returns true only if its function has not been called and never will be.
    @discardableResult
    public func cancel() async throws -> Bool { try await found(endpoint.call("cancel")).decoded() }

    /// Like ``cancel()``.
    ///
    /// - Parameters:
    ///   - running: if false, a job that has begun goes on.
    ///   - cleanUp: whether a job with steps has 60 s for the steps that it starts after its cancellation.
    @discardableResult
    public func cancel(running: Bool = true, cleanUp: Bool = true) async throws -> Bool {
        try await found(endpoint.call("cancel", ["running": .bool(running), "cleanup": .bool(cleanUp)]))
            .decoded()
    }

    /// Suspends until it has ended, and returns its value. The job goes on if the caller stops waiting.
    ///
    /// - Parameter timeout: after so long, it throws `ServiceError` with the code `timedOut`, which says what
    ///   holds up the job; nil: no limit.
    /// - Throws: what `RemoteTask.value` throws, and `ServiceError` if the outcome could not be kept.
    public func result(timeout: Duration? = nil) async throws -> Value {
        try await result(as: Value.self, timeout: timeout)
    }

    /// Like `result(timeout:)`, for a value of another type.
    public func result<Other: Decodable & Sendable>(as type: Other.Type, timeout: Duration? = nil)
        async throws
        -> Other
    {
        try await outcome(timeout: timeout) { try await $0.value(as: type, client) }
    }

    private func outcome<Read>(timeout: Duration?, _ read: (JobOutcome) async throws -> Read) async throws
        -> Read
    {
        var cause = ""
        let answer = try await endpoint.wait(
            "result", [:], timeout: timeout, noteCause: { cause = ": \($0)" })
        guard let reply = answer else {
            throw ServiceError(.timedOut, "the job \(id) did not end within \(timeout ?? .zero)\(cause)")
        }
        let status: JobStatus = try found(reply).decoded()
        if status.state == .succeeded, Read.self == NoValue.self, let nothing = NoValue() as? Read {
            return nothing
        }
        guard status.state != .cancelled else {
            throw IsthmusError.cancelled(
                TaskFailure(
                    task: status.task ?? "", function: status.function, attempt: status.attempt, worker: "",
                    detail: "the job \(id) was cancelled", output: ""))
        }
        let record = try await record(in: reply)
        guard !record.isEmpty else {
            throw ServiceError(
                .limit,
                "the job \(id) has \(status.state), but its outcome is not kept: \(status.error ?? "")")
        }
        return try await read(JobOutcome(record, function: status.function))
    }

    /// An outcome that does not fit into one reply is read in pieces.
    func record(in reply: ServiceReply) async throws -> [EncodedValue] {
        guard case .array(let sizes)? = reply.value["sizes"] else { return reply.values }
        var record: [EncodedValue] = []
        for case .int(let size) in sizes {
            var bytes: [UInt8] = []
            while bytes.count < size {
                let place: ServiceArguments = [
                    "part": NeutralValue(record.count), "offset": NeutralValue(bytes.count),
                ]
                bytes += try await found(endpoint.call("read", place)).values.flatMap(\.bytes)
            }
            record.append(EncodedValue(.raw, bytes))
        }
        return record
    }

    func found(_ reply: ServiceReply) throws -> ServiceReply {
        guard case .null = reply.value else { return reply }
        throw ServiceError.unknownJob(id)
    }
}

extension ClusterJob where Value == DynamicValue {
    /// For a job without a type, the result has the type that the caller needs.
    @_disfavoredOverload
    public func result<Other: Decodable & Sendable>(timeout: Duration? = nil) async throws -> Other {
        try await result(as: Other.self, timeout: timeout)
    }
}

extension ClusterJob: TaskInput {
    /// A job stands for its value.
    public typealias InputValue = Value

    /// Always throws: a job can only be encoded as an argument of a call.
    public func encode(to encoder: any Encoder) throws {
        throw AwaitedValue.refusal(of: self, "job \(id)", in: encoder)
    }
}

extension ClusterJob: NeutralRepresentable {
    package func neutralValue(_ dependencies: NeutralDependencies) -> NeutralValue {
        AwaitedValue("the value of the job \(id)", of: client) { reader in
            try await outcome(timeout: nil) { try $0.argument(for: reader) }
        }.placeholder(among: dependencies)
    }
}

extension ServiceError {
    static func unknownJob(_ id: String) -> ServiceError {
        ServiceError(
            .notFound,
            "there is no job \"\(id.prefix(Limits.serviceNameBytesMax))\": the id is wrong, or the job has "
                + "ended longer ago than its `keep`, or it was deleted or dropped for lack of room, or the "
                + "cluster has restarted without durable state")
    }
}

/// The state of a job at one moment.
public struct JobStatus: Sendable, Hashable, Decodable {
    /// Where a job is in its life.
    public enum State: String, Sendable, Decodable {
        /// Its delay, a snooze or a long sleep has not ended.
        case scheduled
        /// An attempt has failed, and the backoff before the next one has not ended.
        case retryable
        /// It waits for its rate, its limit, a worker or a slot.
        case waiting
        /// An attempt or one of its steps is running.
        case running
        /// It has ended in this way.
        case succeeded, failed, cancelled
    }

    /// The id of the job.
    public let id: String
    /// Where it is in its life.
    public let state: State
    /// The name of its function.
    public let function: String
    /// The key with which it was enqueued.
    public let key: String?
    /// The id of its task, as `isthmus explain` takes it; nil while it has none.
    public let task: String?
    /// The number of its latest attempt; 0 before the first.
    public let attempt: Int
    /// How much that attempt has done, by its last `reportProgress`.
    public let done: Int?
    /// How much it has to do in all.
    public let total: Int?
    /// The message of that report.
    public let message: String
    /// Why it or its last attempt has failed, why no worker can run it, or why its value is not kept.
    public let error: String?
    /// The name of its limit.
    public let limit: String?
    /// How often it has snoozed.
    public let snoozes: Int
    /// Its place in listings.
    let number: Int64
    private let cancelling: Bool?
    private let enqueuedMicroseconds: Int64
    private let dueMicroseconds: Int64
    private let endedMicroseconds: Int64?

    /// Whether it is cancelled, and its cleanup has not ended.
    public var isCancelling: Bool { cancelling ?? false }
    /// When the cluster got it.
    public var enqueued: Date { Date(microseconds: enqueuedMicroseconds) }
    /// The earliest time of its next attempt.
    public var due: Date { Date(microseconds: dueMicroseconds) }
    /// When it has ended; nil if it has not.
    public var ended: Date? { endedMicroseconds.map { Date(microseconds: $0) } }

    private enum CodingKeys: String, CodingKey {
        case id, state, function, key, task, attempt, done, total, message, error, limit, snoozes, number
        case cancelling
        case enqueuedMicroseconds = "enqueued"
        case dueMicroseconds = "due"
        case endedMicroseconds = "ended"
    }
}
