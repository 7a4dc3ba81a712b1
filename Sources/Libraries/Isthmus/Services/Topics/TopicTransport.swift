// What a broker provides for `MessageTopic`. The rules for tasks are those of `QueueTransport`.

import Wire

protocol TopicTransport: Sendable {
    /// Suspends only while too many messages are unconfirmed. The promise has the number of subscribers.
    nonisolated(nonsending) func publish(_ values: [EncodedValue]) async throws -> Promise<Int>

    /// Returns when the subscriber gets all later messages.
    func subscribe(holdsPublishersBack: Bool) async throws -> any TopicSource
}

/// One subscriber.
protocol TopicSource: Sendable {
    /// Nil if nothing has come within `timeout`, and after `close`. Throws `CancellationError` if the Swift
    /// task is cancelled.
    nonisolated(nonsending) func next(within timeout: Duration?) async throws -> TopicItem?

    /// May be called from any thread, and more than once.
    func close()
}

enum TopicItem: Sendable {
    case message(EncodedValue)
    /// So many messages were dropped here.
    case missed(Int)
}
