import Synchronization
import TaskModel
import Wire

/// A topic in a Redis stream.
struct StreamTopic: TopicTransport {
    let port: StreamPort

    nonisolated(nonsending) func publish(_ values: [EncodedValue]) async throws -> Promise<Int> {
        try await port.send(values) { $0.number }
    }

    func subscribe(holdsPublishersBack: Bool) async throws -> any TopicSource {
        let (source, promise) = (StreamSubscriber(port), Promise<[StreamValue]>())
        port.submit(.subscribe(number: source.number, holdsBack: holdsPublishersBack, port.owner(), promise))
        await promise.wait()
        do {
            guard try promise.result?.get() != nil else { throw CancellationError() }
        } catch {
            source.close()
            throw error
        }
        return source
    }
}

private final class StreamSubscriber: TopicSource {
    private struct State {
        var items: ArraySlice<TopicItem> = []
        /// It stays after a timeout, since its messages cannot be given back.
        var take: StreamTake?
        var isClosed = false
    }

    let number = streamNumbers.add(1, ordering: .relaxed).newValue
    private let port: StreamPort
    private let state = ClientMutex(State())

    init(_ port: StreamPort) { self.port = port }

    nonisolated(nonsending) func next(within timeout: Duration?) async throws -> TopicItem? {
        while true {
            try Task.checkCancellation()
            let (item, take) = state.withLock { state -> (TopicItem?, StreamTake?) in
                if state.isClosed { return (nil, nil) }
                if let item = state.items.popFirst() { return (item, nil) }
                if state.take == nil {
                    let take = StreamTake(
                        count: Limits.streamCallMessages, subscription: number, attempt: nil)
                    state.take = take
                    port.submit(.take(take))
                }
                return (nil, state.take)
            }
            guard let take else { return item }
            await port.session.wait(for: take.promise, within: timeout)
            if !take.promise.isDone, !Task.isCancelled {
                // Redis is asked at least once, however short the timeout is.
                port.submit(.withdraw(take))
                await take.promise.wait(within: Limits.cancellationTimeout)
            }
            try Task.checkCancellation()
            guard !state.withLock({ $0.isClosed }), let answer = try take.promise.result?.get() else {
                return nil
            }
            let items = answer.rows.map { (try? $0.value()).map(TopicItem.message) ?? .missed(1) }
            state.withLock { state in
                guard state.take?.promise === take.promise else { return }
                state.take = nil
                state.items = ArraySlice((answer.missed > 0 ? [.missed(answer.missed)] : []) + items)
            }
            if items.isEmpty, answer.missed == 0 { return nil }
        }
    }

    func close() {
        let (wasClosed, take) = state.withLock { state in
            defer { state = State(isClosed: true) }
            return (state.isClosed, state.take)
        }
        guard !wasClosed else { return }
        if let take { port.submit(.withdraw(take)) }
        port.submit(.unsubscribe(number: number))
    }
}
