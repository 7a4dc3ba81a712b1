import Synchronization
import TaskModel

/// The calls of a process that have not ended. A call whose coroutine has made way for others has no task in
/// the cluster. It waits here until the process says that the coroutine has ended.
final class PythonOpenCalls: Sendable {
    private struct Call {
        /// The news may come before the call has begun to wait for it.
        var news: Promise<Void>?
        var isWaiting = false
        var usesClosures = false
    }

    private struct State {
        var calls: [Int: Call] = [:]
        var waiting = 0
        var thrown: [(callback: Int, error: any Error)] = []
    }

    private let state = ClientMutex(State())
    private let changes = Atomic(0)

    /// Grows when a call begins and when it ends. While it stays the same, this program has changed no
    /// object.
    var epoch: Int { changes.load(ordering: .relaxed) }
    var isEmpty: Bool { state.withLock { $0.calls.isEmpty } }
    var areWaiting: Bool { state.withLock { $0.waiting > 0 } }

    func begin(_ number: Int) {
        changes.add(1, ordering: .relaxed)
        state.withLock { $0.calls[number] = Call() }
    }

    func end(_ number: Int) {
        changes.add(1, ordering: .relaxed)
        // The errors are dropped outside the lock, because they may hold handles.
        _ = state.withLock { state in
            if state.calls.removeValue(forKey: number)?.isWaiting == true { state.waiting -= 1 }
            return state.calls.isEmpty ? exchange(&state.thrown, with: []) : []
        }
    }

    func beginWaiting(_ number: Int) -> Promise<Void> {
        state.withLock { state in
            let news = state.calls[number]?.news ?? Promise()
            state.calls[number]?.news = news
            state.calls[number]?.isWaiting = true
            state.waiting += 1
            return news
        }
    }

    func endWaiting(_ number: Int) {
        state.withLock { state in
            state.calls[number]?.news = nil
            state.calls[number]?.isWaiting = false
            state.waiting -= 1
        }
    }

    /// Lets these calls ask for their results, or all of them if news may have been lost.
    func wake(_ numbers: [Int]? = nil, with result: Result<Void, any Error> = .success(())) {
        let all = state.withLock { state in
            (numbers ?? Array(state.calls.keys)).map { number in
                let news = state.calls[number]?.news ?? Promise()
                state.calls[number]?.news = news
                return (news, state.calls[number]?.isWaiting == true)
            }
        }
        for (news, isWaiting) in all { news.resolve(isWaiting ? result : .success(())) }
    }

    func noteCallback(in number: Int) { state.withLock { $0.calls[number]?.usesClosures = true } }

    /// Keeps what a closure has thrown. A coroutine may bring it back to another call than the one that ran
    /// it.
    func keep(_ error: any Error, ofCallback callback: Int) {
        _ = state.withLock { state in
            state.thrown.append((callback, error))
            return state.thrown.count > Limits.pythonThrownKeptMax ? state.thrown.removeFirst() : nil
        }
    }

    func error(ofCallback callback: Int) -> (any Error)? {
        state.withLock { $0.thrown.last { $0.callback == callback }?.error }
    }

    /// Waits for the present calls. Those with closures are left out, because a closure may be the caller.
    func awaitEnd() async {
        let numbers = state.withLock { Array($0.calls.keys) }
        for number in numbers {
            while !Task.isCancelled, state.withLock({ $0.calls[number]?.usesClosures == false }) {
                // It throws only on cancellation, which ends the loop.
                try? await Task.sleep(for: Limits.pythonReleaseDelay)
            }
        }
    }
}
