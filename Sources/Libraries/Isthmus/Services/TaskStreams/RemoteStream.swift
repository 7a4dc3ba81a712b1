import Posix
import TaskModel
import Wire

/// The items that a task yields, from `Client.stream`. Each is delivered once, in order.
///
/// An error of the task is thrown after the items before it. The task is stopped by `cancel`, when the last
/// copy of the stream and its iterators is gone, and when the Swift task that reads is cancelled.
public struct RemoteStream<Item: Decodable & Sendable>: AsyncSequence, Sendable {
    /// The type of the items.
    public typealias Element = Item
    /// `IsthmusError` if the task has failed, `ServiceError` if items were lost, or `CancellationError`.
    public typealias Failure = any Error

    let reader: ItemReader

    /// The task that yields the items, for its id, outcome and output.
    public var task: RemoteTask<NoValue> { RemoteTask(handle: reader.handle) }

    /// Stops the task and ends the iteration.
    public func cancel() { reader.close() }

    /// Makes an iterator, which goes on after the last item that was taken.
    public func makeAsyncIterator() -> Iterator { Iterator(reader: reader) }

    /// Takes the items. The task waits while too many are not taken.
    public struct Iterator: AsyncIteratorProtocol {
        let reader: ItemReader
        let reading = NeutralReading<Item>()

        /// The next item; nil after the last one.
        public mutating func next(isolation actor: isolated (any Actor)?) async throws -> Item? {
            try await reader.next(reading)
        }

        /// The next item; nil after the last one.
        public mutating func next() async throws -> Item? { try await next(isolation: #isolation) }
    }
}

extension Client {
    /// Calls a Python generator, or a Swift function of `TaskRegistry.registerStream`, and returns its items.
    ///
    ///     for try await token in try await client.stream(.python("llm:generate"), prompt, as: String.self) {
    ///         print(token)
    ///     }
    ///
    /// - Parameter resumes: whether each attempt yields the same items. If so, a task that is lost or retried
    ///   goes on with the first item that was not delivered. Otherwise the stream ends with an error.
    /// - Throws: what `submit` throws.
    nonisolated(nonsending) public func stream<each Argument: Encodable, Item: Decodable & Sendable>(
        _ function: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Item.Type = Item.self,
        resumes: Bool = false, options: TaskOptions = TaskOptions()
    ) async throws -> RemoteStream<Item> {
        var listed: [any Encodable] = []
        for argument in repeat each arguments { listed.append(argument) }
        return try await startStream(function, listed, keywords, resumes: resumes, options: options)
    }

    /// It takes an array, because the compiler corrupts the stack of a task in which a parameter pack is
    /// extended across an `await`.
    /// - Parameter submit: for an actor, which may be part of a pool.
    nonisolated(nonsending) func startStream<Item: Decodable & Sendable>(
        _ function: TaskFunction, _ arguments: [any Encodable],
        _ keywords: [String: any Encodable & Sendable],
        resumes: Bool, options: TaskOptions,
        submit: (nonisolated(nonsending) (CheckedCall, EncodedCall) async throws -> TaskHandle)? = nil
    ) async throws -> RemoteStream<Item> {
        guard !lease.session.isDetached else {
            throw IsthmusError.invalidOptions("a stream needs its reader, so a detached client has none")
        }
        let ticket = StreamTicket(
            name: "\(SessionID(randomUInt64()))\(SessionID(randomUInt64()))", resumes: resumes,
            neutral: true, asyncio: options.mode == .asyncio)
        var (options, encoder, called) = (options, CallEncoder(function), function)
        options.isStream = true
        // An engine cannot send items, and a stream that has started there could not be moved.
        options.placement.backend = options.placement.backend ?? "native"
        // Another attempt could not go on anyway, and the outcome of the lost one says what has happened.
        if !resumes, options.retries.count == 0 { options.isIdempotent = false }
        if function.kind == .python {
            called = .python("isthmus._services.streams.producer:produce_defined")
            options.name = options.name ?? function.shortName
            try encoder.append(ticket)
            try encoder.append(try function.definition())
        }
        for argument in arguments { try encoder.append(argument) }
        if function.kind == .swift { try encoder.append(ticket) }
        let call = try encoder.finish(keywords: keywords)
        // The call comes before the task, so that the producer finds its reader.
        let batches = try ServiceStream(
            ServiceEndpoint(lease.session, "streams", ticket.name, isOfTasks: false), "read", [:],
            credit: Limits.readItemsAhead, kind: .reporting
        ) { [$0.values] }
        do {
            let checked = try lease.session.check(called, options)
            if let submit {
                return RemoteStream(reader: ItemReader(batches, try await submit(checked, call), function))
            }
            let handle = try await lease.session.submit(
                checked, call.encoding, dependencies: try call.tasks(), lease: lease)
            return RemoteStream(reader: ItemReader(batches, handle, function))
        } catch {
            batches.close()
            throw error
        }
    }
}

extension TaskView {
    /// See `Client.stream`.
    nonisolated(nonsending) public func stream<each Argument: Encodable, Item: Decodable & Sendable>(
        _ function: TaskFunction, _ arguments: repeat each Argument,
        keywords: [String: any Encodable & Sendable] = [:], as type: Item.Type = Item.self,
        resumes: Bool = false
    ) async throws -> RemoteStream<Item> {
        try await client.stream(
            function, repeat each arguments, keywords: keywords, as: type, resumes: resumes, options: options)
    }
}
