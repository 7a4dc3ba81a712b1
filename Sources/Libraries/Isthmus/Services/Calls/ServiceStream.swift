import TaskModel
import Wire

/// The items of a stream that have arrived and that nobody has taken yet. Credit bounds their number.
final class ServiceStream<Item: Sendable>: Sendable {
    enum Step {
        case item(Item)
        case timedOut
        /// The service has ended the stream, or it was stopped or closed here.
        case ended
    }

    private struct State {
        var request: UInt64 = 0
        var items: ArraySlice<Item> = []
        var end: Result<Void, any Error>?
        /// Whether the error `cancelled` is the expected end.
        var isStopped = false
        /// Done when an item or the end has arrived.
        var arrival: Promise<Void>?
    }

    private let state = ClientMutex(State())
    private let session: ClientSession
    private let giveBack: (@Sendable ([Item]) -> Void)?

    /// Opens a stream, which belongs to the current task if there is one. It must be closed.
    ///
    /// - Parameters:
    ///   - unpack: the items of a reply.
    ///   - giveBack: for items that the caller holds: gives up those that were never taken.
    init(
        _ endpoint: ServiceEndpoint, _ verb: String, _ arguments: ServiceArguments, credit: Int,
        kind: OpenCall.Kind = .awaited, unpack: @escaping @Sendable (ServiceReply) throws -> [Item],
        giveBack: (@Sendable ([Item]) -> Void)? = nil
    ) throws {
        session = endpoint.session
        self.giveBack = giveBack
        let request = try endpoint.post(verb, arguments, kind: kind, acquires: true, credit: credit) {
            do {
                let reply = try $0.get()
                self.arrived(try unpack(reply), end: reply.hasMore ? nil : .success(()))
            } catch {
                self.arrived([], end: .failure(error))
            }
        }
        state.withLock { $0.request = request }
    }

    private func arrived(_ items: [Item], end: Result<Void, any Error>?) {
        let (unread, arrival) = state.withLock { state -> ([Item], Promise<Void>?) in
            guard state.end == nil else { return (items, nil) }
            // A slice keeps the elements that were taken from it, until it is replaced.
            if state.items.startIndex >= state.items.count { state.items = Array(state.items)[...] }
            state.items += items
            state.end = end
            if case .failure(let error) = end {
                if state.isStopped, (error as? ServiceError)?.code == .cancelled {
                    state.end = .success(())
                } else if giveBack != nil {
                    defer { state.items = [] }
                    return (Array(state.items), state.arrival.take())
                }
            }
            return ([], state.arrival.take())
        }
        if !unread.isEmpty { giveBack?(unread) }
        arrival?.resolve(.success(()))
    }

    /// Takes the next item. Suspends until there is one, for at most `timeout`.
    nonisolated(nonsending) func next(within timeout: Duration?) async throws -> Step {
        while true {
            try Task.checkCancellation()
            var arrival: Promise<Void>?
            let step = try state.withLock { state -> Step? in
                if let item = state.items.popFirst() { return .item(item) }
                if let end = state.end { return try end.map { .ended }.get() }
                arrival = state.arrival ?? Promise()
                state.arrival = arrival
                return nil
            }
            guard let arrival else { return step ?? .ended }
            await session.wait(for: arrival, within: timeout)
            if !arrival.isDone, !Task.isCancelled { return .timedOut }
        }
    }

    /// Allows the service to send `limit` items in all.
    func demand(limit: Int) { session.demand(state.withLock { $0.request }, limit: UInt64(limit)) }

    /// Asks the service to end the stream. Items that are on their way can still be taken.
    func stop() {
        let request = state.withLock { state in
            state.isStopped = true
            return state.request
        }
        session.cancelCall(request)
    }

    /// Ends the stream at once. Items that were not taken are given back, also those that arrive later.
    func close() {
        stop()
        let (unread, arrival) = state.withLock { state in
            defer { state.items = [] }
            state.end = state.end ?? .success(())
            return (Array(state.items), state.arrival.take())
        }
        if !unread.isEmpty { giveBack?(unread) }
        arrival?.resolve(.success(()))
    }
}
