import CacheCore
import Posix
import TaskModel

extension Limits {
    /// The near copies of one cache in one process, and the largest of them.
    fileprivate static let nearCopiesBytesMax = 16 << 20
    fileprivate static let nearCopyBytesMax = 256 << 10
}

/// What this process knows of one cache. All handles share it, so they are one client to the cache.
final class CacheMemory: Sendable {
    private struct NearCopy {
        let value: CacheValue
        let until: Instant
        let seen: UInt64
        let guardedBy: (counters: SharedCounters, index: Int, count: UInt32)?
    }

    private struct State {
        var seen: UInt64 = 0
        var since: UInt64 = 0
        var copies: [CacheKey: NearCopy] = [:]
        var bytes = 0
        var hits: UInt32 = 0
        /// Counts the beginnings and ends of writes, which a read that they overlap must not outlive.
        var writes = 0
    }

    private static let all = ClientMutex<[CacheID: CacheMemory]>([:])

    let id: CacheID
    let consistency: Consistency
    private let state = ClientMutex(State())

    private init(_ id: CacheID, _ consistency: Consistency) {
        self.id = id
        self.consistency = consistency
    }

    static func of(_ id: CacheID, _ consistency: Consistency, version: UInt64) -> CacheMemory {
        let memory = all.withLock { all in
            let memory = all[id] ?? CacheMemory(id, consistency)
            all[id] = memory
            return memory
        }
        memory.state.withLock { $0.since = max($0.since, version) }
        return memory
    }

    /// The cache has been destroyed.
    func forget() {
        Self.all.withLock { $0[id] = nil }
        state.withLock { $0.copies = [:] }
    }

    func nearCopy(of key: CacheKey) -> CacheValue? {
        state.withLock { state in
            guard let copy = state.copies[key],
                copy.guardedBy.map({ $0.counters[$0.index] == $0.count }) ?? true,
                consistency != .sequential || copy.seen == state.seen, MonotonicClock.now < copy.until
            else { return nil }
            state.hits &+= 1
            return copy.value
        }
    }

    /// Fills in what the cache has to know of this client.
    /// - Returns: what to pass to `end`.
    func begin(_ request: inout CacheRequest) -> Int {
        state.withLock { state in
            (request.cache, request.seen, request.since) = (id, state.seen, state.since)
            (request.nearHits, state.hits) = (state.hits, 0)
            Self.noteWrite(request, &state)
            return state.writes
        }
    }

    func end(_ request: CacheRequest, _ answer: NodeLines.Answer, sentAt: Instant, writes: Int) {
        let reply = answer.reply
        state.withLock { state in
            (state.seen, state.since) = (max(state.seen, reply.seen), max(state.since, reply.since))
            Self.noteWrite(request, &state)
            guard reply.lease > .zero, state.writes == writes, let item = reply.items.first,
                let value = item.value,
                value.count <= Limits.nearCopyBytesMax, answer.counters != nil || consistency != .strong
            else { return }
            state.bytes += item.bytes
            if state.bytes > Limits.nearCopiesBytesMax { (state.copies, state.bytes) = ([:], item.bytes) }
            state.copies[item.key] = NearCopy(
                value: value, until: sentAt + reply.lease, seen: reply.seen,
                guardedBy: answer.counters.map { ($0, Int(reply.counter), reply.count) })
        }
    }

    private static func noteWrite(_ request: CacheRequest, _ state: inout State) {
        guard request.verb.writes else { return }
        state.writes += 1
        if request.verb == .clear { state.copies = [:] }
        for item in request.items { state.copies[item.key] = nil }
    }
}
