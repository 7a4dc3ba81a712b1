import Dispatch
import Posix
import TaskModel
import Wire

/// Sends the items of the current task to their reader, and makes the task wait while it is too far ahead.
final class ItemWriter: Sendable {
    private struct Write {
        /// Done when the reader has taken the items.
        let taken = Promise<Void>()
        let count: Int
        let bytes: Int
    }

    private struct State {
        /// The number of the first of the gathered items.
        var first: Int
        var gathered: [EncodedValue] = []
        var gatheredBytes = 0
        /// Of all items up to the last gathered one.
        var digest: Int64?
        var writes: [Write] = []
        /// What the writes and the gathered items have together.
        var unread = (count: 0, bytes: 0)
        /// When the next item may be sent alone.
        var sendAt = Instant.origin
        var isFlushDue = false
    }

    private let endpoint: ServiceEndpoint
    private let state: ClientMutex<State>
    /// The number of items that the reader has from earlier attempts.
    let delivered: Int
    /// The digest of those items, unless the scheduler has restarted since.
    let deliveredDigest: Int64?

    init(_ client: Client, _ name: String) async throws {
        endpoint = ServiceEndpoint(client, "streams", name).bound
        let reply = try await Self.sync(endpoint, within: nil)
        delivered = try reply.decoded()
        deliveredDigest = reply.values.first.flatMap { Int64(String(decoding: $0.bytes, as: UTF8.self)) }
        state = ClientMutex(State(first: delivered))
    }

    /// - Parameters:
    ///   - bytes: what the item counts against `Limits.unreadBytesMax`.
    ///   - digest: of all items up to this one, if the stream may resume.
    /// - Returns: whether `makeRoom` has to follow.
    func add(_ item: EncodedValue, bytes: Int, digest: Int64?) -> Bool {
        let (now, interval) = (MonotonicClock.now, Limits.gatherItemsInterval)
        return state.withLock { state in
            state.gathered.append(item)
            state.gatheredBytes += bytes
            state.digest = digest
            state.unread = (state.unread.count + 1, state.unread.bytes + bytes)
            if now >= state.sendAt {
                let earliest = now + Interval(nanoseconds: -Limits.promptItemsMax * interval.nanoseconds)
                state.sendAt = max(state.sendAt, earliest) + interval
            } else if state.gathered.count < Limits.itemsPerWriteMax,
                state.gatheredBytes < Limits.bytesPerWriteMax
            {
                flushSoon(&state)
                return false
            }
            flush(&state)
            return true
        }
    }

    /// Suspends while the reader is too far behind. Throws if the stream has ended.
    func makeRoom() async throws {
        while let oldest = try state.withLock({ state throws in
            try Self.dropTaken(&state)
            let isFull =
                state.unread.count >= Limits.unreadItemsMax || state.unread.bytes >= Limits.unreadBytesMax
            return isFull ? state.writes.first : nil
        }) {
            await endpoint.session.wait(for: oldest.taken)
            try Task.checkCancellation()
        }
    }

    /// Sends what is gathered. The result is done when the reader has taken all items so far.
    @discardableResult
    func flush() -> Promise<Void>? {
        state.withLock { state in
            flush(&state)
            return state.writes.last?.taken
        }
    }

    /// Suspends until all items have arrived at the reader, so that the outcome does not overtake them.
    func finish(within timeout: Duration? = nil) async throws {
        flush()
        _ = try await Self.sync(endpoint, within: timeout)
        try state.withLock { state throws in try Self.dropTaken(&state) }
    }

    private static func sync(
        _ endpoint: ServiceEndpoint, within timeout: Duration?
    ) async throws -> ServiceReply {
        let reply = Promise<ServiceReply>()
        _ = try endpoint.post("sync", [:], kind: .awaited, acquires: true) { reply.resolve($0) }
        await endpoint.session.wait(for: reply, within: timeout)
        guard let result = reply.result else { throw CancellationError() }
        return try result.get()
    }

    private static func dropTaken(_ state: inout State) throws {
        while let write = state.writes.first, let result = write.taken.result {
            try result.get()
            state.writes.removeFirst()
            state.unread = (state.unread.count - write.count, state.unread.bytes - write.bytes)
        }
    }

    /// Not in a Swift task, because the producer may keep all threads of that pool busy.
    private func flushSoon(_ state: inout State) {
        if state.isFlushDue { return }
        state.isFlushDue = true
        let delay = DispatchTimeInterval.nanoseconds(Int(Limits.gatherItemsInterval.nanoseconds))
        DispatchQueue.global().asyncAfter(deadline: .now() + delay) {
            self.state.withLock { state in
                state.isFlushDue = false
                self.flush(&state)
            }
        }
    }

    private func flush(_ state: inout State) {
        if state.gathered.isEmpty { return }
        let write = Write(count: state.gathered.count, bytes: state.gatheredBytes)
        let arguments: ServiceArguments = [
            "first": NeutralValue(state.first), "digest": state.digest.map { .int($0) },
        ]
        do {
            _ = try endpoint.post(
                "write", arguments, state.gathered, kind: .awaited, acquires: true
            ) { write.taken.resolve($0.map { _ in }) }
        } catch {
            write.taken.resolve(.failure(error))
        }
        state.writes.append(write)
        (state.first, state.gathered, state.gatheredBytes) = (state.first + write.count, [], 0)
    }
}
