import Synchronization
import Wire

extension Client {
    /// The topic of this name. If the name is not allowed, using the topic throws.
    ///
    /// - Parameter type: the type of the messages. Python reads and writes them as it does the arguments of
    ///   tasks.
    public func topic<Value>(_ name: String, of type: Value.Type = Value.self) -> MessageTopic<Value> {
        MessageTopic(name, ClusterTopic(endpoint: ServiceEndpoint(self, "topics", name)), lease)
    }
}

/// A named topic. Every subscriber gets each message that is published while it is subscribed, in the order
/// of its publisher.
///
///     let prices = client.topic("prices", of: Tick.self)
///     for try await tick in try await prices.subscribe() { show(tick) }
///
/// Its methods throw `ServiceError`, or `IsthmusError.sessionLost` or `closed` if the session has ended.
public struct MessageTopic<Value: Codable & Sendable>: Sendable {
    /// What happens when a subscriber is too far behind.
    public enum WhenSlow: Sendable {
        /// Its iteration throws `ServiceError` with the code `missed` where the oldest messages are gone.
        case fail
        /// It skips the oldest messages, and those that it cannot decode; see `TopicSubscription.missed`.
        case drop
        /// Publishers wait for it.
        case wait
    }

    /// The name of the topic.
    public let name: String
    private let transport: any TopicTransport
    private let lease: SessionLease
    fileprivate let coding: MessageCoding<Value>

    init(_ name: String, _ transport: any TopicTransport, _ lease: SessionLease) {
        self.name = name
        self.transport = transport
        self.lease = lease
        coding = MessageCoding(hasOrigins: transport is ClusterTopic)
    }

    /// Sends a message and returns without waiting for its confirmation, whose value is the number of
    /// subscribers. It suspends and throws as `MessageQueue.put` does.
    @discardableResult
    nonisolated(nonsending) public func publish(_ value: Value) async throws -> ServiceConfirmation<Int> {
        ServiceConfirmation(try await transport.publish([coding.encode(value)]), lease)
    }

    /// Like `publish` for each value, but much faster. The value of the confirmation is the number of
    /// messages. If one of them cannot be encoded or is too large, none is sent.
    @discardableResult
    nonisolated(nonsending) public func publish(
        contentsOf values: some Sequence<Value>
    ) async throws -> ServiceConfirmation<Int> {
        let batches = try coding.batches(values)
        var parts: [Promise<Int>] = []
        for batch in batches { parts.append(try await transport.publish(batch)) }
        return ServiceConfirmation(.all(parts, giving: batches.joined().count), lease)
    }

    /// Subscribes. The result gets every message that is published after this has returned.
    ///
    /// - Parameters:
    ///   - whenSlow: unless it is `drop`, a message that cannot be decoded also makes the iteration throw.
    ///   - timeout: an iteration ends after so long without a message; nil: never.
    public func subscribe(
        whenSlow: WhenSlow = .fail, timeout: Duration? = nil
    ) async throws -> TopicSubscription<Value> {
        let source = try await transport.subscribe(holdsPublishersBack: whenSlow == .wait)
        return TopicSubscription(self, source, skipsGaps: whenSlow == .drop, timeout: timeout)
    }
}

/// The messages of a topic for one subscriber. Each is read once, also if there are several iterations.
///
/// It ends with `close`, when it is deallocated, and when an iteration throws, as it does if its Swift task
/// is cancelled. Only after an error with the code `missed` can a new iteration go on behind the gap.
public final class TopicSubscription<Value: Codable & Sendable>: AsyncSequence, Sendable {
    private let topic: MessageTopic<Value>
    private let source: any TopicSource
    private let timeout: Duration?
    private let missedCount = Atomic(0)
    private let skipsGaps: Bool

    fileprivate init(
        _ topic: MessageTopic<Value>, _ source: any TopicSource, skipsGaps: Bool, timeout: Duration?
    ) {
        self.skipsGaps = skipsGaps
        self.topic = topic
        self.source = source
        self.timeout = timeout
    }

    deinit { outsideLocks { [source] in source.close() } }

    /// How many messages were left out so far, because the subscriber was too slow or could not decode them.
    public var missed: Int { missedCount.load(ordering: .relaxed) }

    /// Ends the subscription and its iterations.
    public func close() { source.close() }

    /// Reads the messages of a subscription.
    public struct Iterator: AsyncIteratorProtocol {
        fileprivate var subscription: TopicSubscription?

        /// The next message; nil after `close`, and once none has come for the `timeout`.
        nonisolated(nonsending) public mutating func next() async throws -> Value? {
            guard let subscription = subscription.take() else { return nil }
            do {
                guard let value = try await subscription.read() else { return nil }
                self.subscription = subscription
                return value
            } catch {
                if (error as? ServiceError)?.code != .missed { subscription.close() }
                throw error
            }
        }
    }

    /// Goes on with the first message that was not read yet.
    public func makeAsyncIterator() -> Iterator { Iterator(subscription: self) }

    nonisolated(nonsending) private func read() async throws -> Value? {
        while let item = try await source.next(within: timeout) {
            switch item {
            case .missed(let count):
                missedCount.add(count, ordering: .relaxed)
                guard count > 0, !skipsGaps else { continue }
                throw ServiceError(
                    .missed,
                    "a subscriber of the topic \"\(topic.name)\" has missed \(count) messages here, because "
                        + "it is too slow or cannot read them. Subscribe with `whenSlow: .wait` to make "
                        + "publishers wait, or with `.drop` to skip such messages")
            case .message(let payload):
                do {
                    return .some(try topic.coding.decode(payload))
                } catch {
                    missedCount.add(1, ordering: .relaxed)
                    if skipsGaps { continue }
                    throw ServiceError(
                        .missed,
                        "a message of the topic \"\(topic.name)\" is not a \(Value.self): \(error). "
                            + "Subscribe with `whenSlow: .drop` to skip such messages")
                }
            }
        }
        return nil
    }
}
