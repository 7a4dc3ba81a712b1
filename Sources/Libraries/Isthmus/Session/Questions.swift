import Posix
import TaskModel
import Wire

/// The requests that wait for an answer of the scheduler: those about memory and about batches.
struct Questions: ~Copyable {
    typealias Answer = Waiter<Result<[UInt8], IsthmusError>>

    private var last: UInt64 = 0
    private var waiting: [UInt64: (request: ClientRequest, answer: Answer)] = [:]

    /// The requests without an answer, oldest first.
    var open: [ClientRequest] { waiting.sorted { $0.key < $1.key }.map(\.value.request) }

    /// Returns the request that `make` has made from its number.
    fileprivate mutating func add(_ answer: Answer, _ make: (UInt64) -> ClientRequest) -> ClientRequest {
        last += 1
        let request = make(last)
        waiting[last] = (request, answer)
        return request
    }

    fileprivate mutating func take(_ number: UInt64) -> Answer? {
        waiting.removeValue(forKey: number)?.answer
    }

    mutating func fail(_ error: IsthmusError) {
        for question in waiting.values { question.answer.give(.failure(error)) }
        waiting = [:]
    }
}

extension ClientSession {
    /// Sends the request that `make` makes from a new number, and decodes the answer.
    func ask<Report: Decodable>(
        for type: Report.Type, _ make: (UInt64) -> ClientRequest
    ) async throws -> Report {
        let answer = Questions.Answer()
        let mustWake = try state.withLock { state throws(IsthmusError) in
            if case .over(let error) = state.phase { throw error }
            let request = state.questions.add(answer, make)
            state.outbox.append(request)
            return state.mustWake()
        }
        if mustWake { wake.signal() }
        let bytes = try await answer.valueUnlessCancelled()
        do throws(NeutralError) {
            return try NeutralValue(decoding: bytes).decoded(as: type)
        } catch {
            throw IsthmusError.connection("the answer of the scheduler cannot be read: \(error)")
        }
    }

    /// See `Client.memory`.
    func memory() async throws -> [StoreMemory] { try await ask(for: [StoreMemory].self) { .memory($0) } }

    /// Passes a report to the caller that waits for it.
    func answered(_ number: UInt64, with report: [UInt8]) {
        state.withLock { $0.questions.take(number) }?.give(.success(report))
    }

    /// See `Client.flush`.
    func flush() async throws {
        let waiter = Waiter<Result<Void, IsthmusError>>()
        state.withLock { state in
            if state.accepted >= state.next - 1 {
                waiter.give(.success(()))
            } else if case .over(let error) = state.phase {
                waiter.give(.failure(error))
            } else {
                state.flushes.append((state.next - 1, waiter))
            }
        }
        try await waiter.valueUnlessCancelled()
        if let refusal = state.withLock({ $0.refusal.take() }) { throw refusal }
    }

    func failFlushes(_ error: IsthmusError) {
        state.withLock { state in
            for flush in state.flushes { flush.waiter.give(.failure(error)) }
            state.flushes = []
        }
    }

    /// - Returns: whether it is the first refusal since the last `flush`.
    func keepForFlush(refusal outcome: ReceivedOutcome) -> Bool {
        state.withLock { state in
            // A task that was accepted stays in the batch, even if no worker can run it later.
            let sequence = outcome.head.attempt.task.sequence
            guard state.refusal == nil, sequence > state.accepted, let task = state.entries[sequence] else {
                return false
            }
            state.refusal = outcome.error(of: task.entry)
            return true
        }
    }

    /// The scheduler has accepted all tasks up to this one.
    func accepted(_ sequence: UInt64) {
        state.withLock { state in
            state.accepted = max(state.accepted, sequence)
            let done = state.flushes.prefix { $0.sequence <= sequence }
            for flush in done { flush.waiter.give(.success(())) }
            state.flushes.removeFirst(done.count)
        }
    }

    /// The number of submitted tasks that the scheduler has not accepted yet.
    var unaccepted: UInt64 { state.withLock { $0.next - 1 - min($0.accepted, $0.next - 1) } }
}

extension Waiter {
    /// Throws the failure that is given, or `CancellationError` if the Swift task is cancelled before.
    fileprivate func valueUnlessCancelled<Success>() async throws -> Success
    where Value == Result<Success, IsthmusError> {
        let result = await withTaskCancellationHandler {
            await value
        } onCancel: {
            give(.failure(.closed))
        }
        if case .failure = result { try Task.checkCancellation() }
        return try result.get()
    }
}
