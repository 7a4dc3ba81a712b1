import TaskModel
import Wire

extension Client {
    /// The queue of this name, which exists as soon as it is used. Each setting that is given replaces the
    /// queue's present one, for all clients. If the name or a setting is not allowed, using the queue throws.
    ///
    /// - Parameters:
    ///   - type: the type of the messages. Python reads and writes them as it does the arguments of tasks.
    ///   - maxDeliveries: after so many deliveries, a message becomes a dead letter; at first 5.
    ///   - maxMessages: the bound on the number of messages; at first 10,000,000.
    ///   - maxBytes: the bound on their size; at first 256 MiB.
    public func queue<Value>(
        _ name: String, of type: Value.Type = Value.self, maxDeliveries: Int? = nil, maxMessages: Int? = nil,
        maxBytes: Int? = nil
    ) -> MessageQueue<Value> {
        MessageQueue(
            name, ClusterQueue(endpoint: ServiceEndpoint(self, "queues", name)), lease,
            QueueSettings(maxDeliveries: maxDeliveries, maxMessages: maxMessages, maxBytes: maxBytes))
    }
}

/// A named queue. Each message is delivered to one consumer at a time until one acknowledges it, so at least
/// once, and in order within its priority.
///
///     let jobs = client.queue("jobs", of: Job.self)
///     try await jobs.put(Job(order: 7))
///     for try await message in jobs {
///         try await ship(message.value)
///         message.ack()
///     }
///
/// Its methods throw `ServiceError`, or `IsthmusError.sessionLost` or `closed` if the session has ended.
public struct MessageQueue<Value: Codable & Sendable>: AsyncSequence, Sendable {
    /// What a put does while the queue is at its bound.
    public enum WhenFull: Sendable {
        /// It is confirmed when there is room.
        case wait
        /// Its confirmation fails with the code `full`.
        case fail
    }

    let handle: QueueHandle
    let coding: MessageCoding<Value>

    init(_ name: String, _ transport: any QueueTransport, _ lease: SessionLease, _ settings: QueueSettings) {
        let given = [settings.maxDeliveries, settings.maxMessages, settings.maxBytes].compactMap { $0 }
        let problem =
            given.allSatisfy { $0 > 0 }
            ? nil : ServiceError(.invalid, "maxDeliveries, maxMessages and maxBytes must be greater than 0")
        coding = MessageCoding(hasOrigins: transport is ClusterQueue)
        handle = QueueHandle(name: name, transport: transport, lease: lease, problem: problem)
        if problem == nil, !given.isEmpty { transport.configure(settings) }
    }

    /// The name of the queue.
    public var name: String { handle.name }

    /// The queue `NAME.dead`, which has the messages that were delivered too often or could not be decoded.
    public var deadLetters: MessageQueue<Value> {
        MessageQueue(name + ".dead", handle.transport.deadLetters, handle.lease, QueueSettings())
    }

    /// Sends a message and returns without waiting for its confirmation, whose value is the message's id.
    /// Suspends while 4,096 puts or 32 MiB for this queue are unconfirmed.
    ///
    /// - Parameters:
    ///   - delay: how long the message is not delivered.
    ///   - priority: messages with larger values are delivered first. It has 32 bits.
    /// - Throws: `ServiceError` with the code `tooLarge` if the message has more than 8 MiB;
    ///   `IsthmusError.argumentNotEncodable`.
    @discardableResult
    nonisolated(nonsending) public func put(
        _ value: Value, delay: Duration = .zero, priority: Int = 0, whenFull: WhenFull = .wait
    ) async throws -> ServiceConfirmation<String> {
        let options = try options(delay, priority, whenFull)
        let message = try coding.encode(value, after: handle.envelope())
        let confirmed = try await handle.checkedTransport.put([message], options)
        return ServiceConfirmation(confirmed, handle.lease)
    }

    /// Like `put` for each value, but much faster. The value of the confirmation is the number of messages.
    /// If one of them cannot be encoded or is too large, none is sent.
    @discardableResult
    nonisolated(nonsending) public func put(
        contentsOf values: some Sequence<Value>, delay: Duration = .zero, priority: Int = 0,
        whenFull: WhenFull = .wait
    ) async throws -> ServiceConfirmation<Int> {
        let (options, transport) = (try options(delay, priority, whenFull), try handle.checkedTransport)
        let batches = try coding.batches(values, after: handle.envelope())
        var parts: [Promise<String>] = []
        for batch in batches { parts.append(try await transport.put(batch, options)) }
        return ServiceConfirmation(.all(parts, giving: batches.joined().count), handle.lease)
    }

    private func options(_ delay: Duration, _ priority: Int, _ whenFull: WhenFull) throws -> PutOptions {
        guard delay >= .zero else { throw ServiceError(.invalid, "the delay must not be negative") }
        guard let priority = Int32(exactly: priority) else {
            throw ServiceError(.invalid, "the priority must be from \(Int32.min) to \(Int32.max)")
        }
        return PutOptions(delay: delay, priority: priority, waitsForRoom: whenFull == .wait)
    }

    /// Takes one message. Suspends until there is one.
    ///
    /// - Parameter timeout: how long to wait; zero only tries; nil: no limit.
    /// - Throws: `ServiceError` with the code `timedOut`; `CancellationError`.
    nonisolated(nonsending) public func get(timeout: Duration? = nil) async throws -> QueueMessage<Value> {
        if let message = try await QueueReader(self, .single).next(within: timeout) { return message }
        throw ServiceError(.timedOut, "the queue \"\(name)\" had no message within \(timeout ?? .zero)")
    }

    /// The messages, as they come. One that cannot be decoded becomes a dead letter, and is left out.
    ///
    /// - Parameters:
    ///   - prefetch: how many messages are taken at a time, including the one that the loop asks for; nil:
    ///     as many as it handles in 10 ms, from 1 to 1,024.
    ///   - timeout: the sequence ends after so long without a message; nil: never.
    public func consume(prefetch: Int? = nil, timeout: Duration? = nil) -> QueueConsumer<Value> {
        QueueConsumer(queue: self, mode: .prefetching(prefetch), timeout: timeout)
    }

    /// Iterates over `consume()`.
    public func makeAsyncIterator() -> QueueConsumer<Value>.Iterator { consume().makeAsyncIterator() }

    /// Acknowledges messages of this queue together. If some are not held any more, the confirmation fails
    /// with the code `lost`, and the others are acknowledged.
    @discardableResult
    public func ack(_ messages: some Sequence<QueueMessage<Value>>) -> ServiceConfirmation<Void> {
        var (own, parts): ([MessageID], [Promise<Void>]) = ([], [])
        for hold in messages.lazy.map(\.hold) {
            if !hold.take() {
                parts.append(Promise(failing: hold.notHeld))
            } else if hold.queue === handle {
                own.append(hold.id)
            } else {
                // An id only has a meaning for the queue, the broker and the client that it came from.
                parts.append(hold.queue.transport.ack([hold.id]))
            }
        }
        if !own.isEmpty { parts.append(handle.transport.ack(own)) }
        return ServiceConfirmation(settling: .all(parts, giving: ()), handle.lease)
    }

    /// Makes the cluster run a task for each message, with the message as its argument. That goes on without
    /// this client, until `unserve`. If the task fails after its retries, the message becomes a dead letter.
    ///
    /// - Parameter concurrency: how many of these tasks may be unfinished; nil: the cluster chooses. With the
    ///   mode `asyncio`, they share an executor, unless the options have a concurrency of their own.
    public func serve(
        _ function: TaskFunction, concurrency: Int? = nil, options: TaskOptions = TaskOptions()
    ) async throws {
        let job = try ServiceJob(
            function, options.serving(function, limit: concurrency), of: handle.lease.session)
        try await handle.checkedTransport.serve(job, concurrency: concurrency)
    }

    /// Ends `serve`. Returns whether the queue was served.
    @discardableResult
    public func unserve() async throws -> Bool { try await handle.checkedTransport.unserve() }

    /// Delivers no further message to consumers or to the function that serves it, until ``resume()``. Puts
    /// go on. Returns false if it was paused already.
    @discardableResult
    public func pause() async throws -> Bool { try await handle.checkedTransport.setPaused(true) }

    /// Ends a pause. Returns false if there was none.
    @discardableResult
    public func resume() async throws -> Bool { try await handle.checkedTransport.setPaused(false) }

    /// The next messages, which stay in the queue. The value of one that cannot be decoded is nil.
    public func peek(count: Int = 10) async throws -> [QueueMessage<Value?>] {
        try await handle.checkedTransport.peek(count: count).map {
            QueueMessage(try? coding.open($0.value).value, $0, handle, isHeld: false)
        }
    }

    /// Drops the messages that no consumer holds. Returns their number.
    @discardableResult
    public func purge() async throws -> Int { try await handle.checkedTransport.purge() }

    /// Moves the dead letters back into this queue. Returns their number.
    @discardableResult
    public func refill() async throws -> Int { try await handle.checkedTransport.refill() }

    /// Drops the settings and the messages that no consumer holds, and ends `serve`.
    public func delete() async throws { try await handle.checkedTransport.delete() }

    /// The numbers of its messages, and its settings.
    public func status() async throws -> QueueStatus { try await handle.checkedTransport.status() }
}

/// What a queue and its messages share, whatever their type.
final class QueueHandle: Sendable {
    let name: String
    let transport: any QueueTransport
    let lease: SessionLease
    private let problem: ServiceError?

    fileprivate init(name: String, transport: any QueueTransport, lease: SessionLease, problem: ServiceError?)
    {
        self.name = name
        self.transport = transport
        self.lease = lease
        self.problem = problem
    }

    /// Throws if the queue was made with wrong settings.
    var checkedTransport: any QueueTransport {
        get throws {
            if let problem { throw problem }
            return transport
        }
    }

    /// Rejects messages for the user. If that fails, they are not held any more, which is as good.
    func giveBack(_ ids: [MessageID], _ rejection: Rejection) {
        transport.nack(ids, rejection).ignoreFailure()
    }
}
