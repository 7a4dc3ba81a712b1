import Posix
import Synchronization
import Wire

/// The state of one store of large values: that of a worker, or the scheduler's own.
public struct StoreMemory: Sendable, Hashable, Codable {
    /// The name of the worker or the scheduler.
    public let name: String
    /// The session id of the worker, as in `TaskOutcome.worker`; all zeros for the scheduler.
    public let session: String
    /// The bytes of values in memory.
    public let memoryBytes: Int
    /// The limit of `memoryBytes`.
    public let memoryMax: Int
    /// The bytes of values on disk.
    public let spilledBytes: Int
    /// The limit of `spilledBytes`.
    public let spillMax: Int
    /// The number of values.
    public let objects: Int
    /// The number of tasks and transfers that wait for room.
    public let waiting: Int
    /// The number of transfers in progress.
    public let transfers: Int
    /// The bytes that it has received from other stores.
    public let receivedBytes: Int
    /// The bytes that it has sent to other stores.
    public let sentBytes: Int
    /// The bytes that it has received through the scheduler, because no direct connection could be made.
    public let relayedBytes: Int
    /// Why it takes no more values; empty if it does.
    public let trouble: String

    private enum CodingKeys: String, CodingKey {
        case name, session, objects, waiting, transfers, trouble
        case memoryBytes = "memory_bytes"
        case memoryMax = "memory_max"
        case spilledBytes = "spilled_bytes"
        case spillMax = "spill_max"
        case receivedBytes = "received_bytes"
        case sentBytes = "sent_bytes"
        case relayedBytes = "relayed_bytes"
    }
}

/// The calls of `Client.memory` that wait for their answers.
struct MemoryRequests: ~Copyable {
    typealias Answer = Waiter<Result<[StoreMemory], IsthmusError>>

    private var last: UInt64 = 0
    private var waiting: [UInt64: Answer] = [:]

    /// Returns the number of the new request.
    fileprivate mutating func add(_ answer: Answer) -> UInt64 {
        last += 1
        waiting[last] = answer
        return last
    }

    fileprivate mutating func take(_ request: UInt64) -> Answer? { waiting.removeValue(forKey: request) }

    mutating func fail(_ error: IsthmusError) {
        for answer in waiting.values { answer.give(.failure(error)) }
        waiting = [:]
    }
}

extension ClientSession {
    /// See `Client.memory`.
    func memory() async throws -> [StoreMemory] {
        let answer = MemoryRequests.Answer()
        let mustWake = try state.withLock { state throws(IsthmusError) in
            if case .over(let error) = state.phase { throw error }
            let request = state.memoryRequests.add(answer)
            state.outbox.append(.memory(request))
            return state.mustWake()
        }
        if mustWake { wake.signal() }
        let result = await withTaskCancellationHandler {
            await answer.value
        } onCancel: {
            answer.give(.failure(.closed))
        }
        if case .failure = result { try Task.checkCancellation() }
        return try result.get()
    }

    /// Passes the body of a `memoryReport` to the caller that waits for it.
    func reported(_ body: inout ByteReader, of frame: RawSpan) throws(WireError) {
        let request = try body.uint64("request")
        let report = frame.copied(try body.payload().inline)
        let stores: [StoreMemory]
        do throws(NeutralError) {
            stores = try NeutralValue(decoding: report).decoded(as: [StoreMemory].self)
        } catch {
            throw WireError("a report of memory: \(error)")
        }
        state.withLock { $0.memoryRequests.take(request) }?.give(.success(stores))
    }
}
