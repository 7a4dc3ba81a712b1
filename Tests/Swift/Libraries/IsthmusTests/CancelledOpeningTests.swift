import Dispatch
import Isthmus
import Synchronization
import TestTraits
import Testing

/// Cancels its task just before that goes on for the n-th time, so after what it has waited for has happened.
private final class CancellingExecutor: TaskExecutor {
    let queue = DispatchQueue(label: "cancelling")
    let task = Mutex<Task<Client, any Error>?>(nil)
    private let turnsLeft: Atomic<Int>

    init(turn: Int) { turnsLeft = Atomic(turn) }

    var hasCancelled: Bool { turnsLeft.load(ordering: .relaxed) <= 0 }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { [self] in
            if turnsLeft.subtract(1, ordering: .relaxed).newValue == 0 { task.withLock { $0 }?.cancel() }
            // Safe: the job runs once, and the closure keeps its executor.
            unsafe job.runSynchronously(on: asUnownedTaskExecutor())
        }
    }
}

@Suite(.exclusive, .timeLimit(.minutes(3)), .needs(.cluster)) struct CancelledOpeningTests {
    @Test func `A cancelled opening throws or returns a client that works`() async throws {
        let owner = try await Build.makeEmbedded()
        for turn in 1...100 {
            let executor = CancellingExecutor(turn: turn)
            // The task must not begin before the executor knows it.
            let opening = executor.queue.sync {
                let opening = Task(executorPreference: executor) { try await owner.detached() }
                executor.task.withLock { $0 = opening }
                return opening
            }
            switch await opening.result {
            case .failure(let error): #expect(error is CancellationError)
            case .success(let client):
                #expect(try await client.submit(.python("builtins:abs"), -1, as: Int.self).value == 1)
                await client.close()
            }
            executor.task.withLock { $0 = nil }
            if !executor.hasCancelled { break }
        }
        await owner.close()
    }
}
