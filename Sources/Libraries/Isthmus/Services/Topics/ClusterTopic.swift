import Wire

/// A topic in the scheduler, which is used over the client's session.
struct ClusterTopic: TopicTransport {
    let endpoint: ServiceEndpoint

    nonisolated(nonsending) func publish(_ values: [EncodedValue]) async throws -> Promise<Int> {
        try await endpoint.send("publish", [:], values) { try $0.decoded() }
    }

    func subscribe(holdsPublishersBack: Bool) async throws -> any TopicSource {
        let subscriber = try ClusterSubscriber(endpoint, holdsPublishersBack: holdsPublishersBack)
        do {
            // The first item confirms the subscription.
            _ = try await subscriber.next(within: nil)
        } catch {
            subscriber.close()
            throw error
        }
        return subscriber
    }
}

private final class ClusterSubscriber: TopicSource {
    private struct Item {
        let content: TopicItem
        /// The credit that it has used.
        let count: Int
    }

    private let stream: ServiceStream<Item>
    /// The time that the reader takes is not measured: a subscriber takes nothing from others.
    private let prefetch = ClientMutex(Prefetch())

    init(_ endpoint: ServiceEndpoint, holdsPublishersBack: Bool) throws {
        stream = try ServiceStream(
            endpoint, "subscribe", ["when_slow": .string(holdsPublishersBack ? "wait" : "drop")], credit: 1,
            kind: .reporting
        ) { reply in
            let messages = reply.values.map { Item(content: .message($0), count: 1) }
            let others = Int(clamping: reply.items) - messages.count
            guard others > 0 else { return messages }
            return [Item(content: .missed(try reply.decoded(as: Int?.self) ?? 0), count: others)] + messages
        }
    }

    nonisolated(nonsending) func next(within timeout: Duration?) async throws -> TopicItem? {
        guard case .item(let item) = try await stream.next(within: timeout) else { return nil }
        let limit = prefetch.withLock { prefetch in
            if case .message(let value) = item.content {
                prefetch.took(bytes: value.bytes.count)
                // Their size is known now, and each step costs a round trip.
                prefetch.growth = 8
            } else {
                prefetch.took(item.count)
            }
            return prefetch.limit()
        }
        if let limit { stream.demand(limit: limit) }
        return item.content
    }

    func close() { stream.close() }
}
