/// Orders the calls of a process that involve closures. Those that wait for a closure lie on top of each
/// other on Python's stack, so only the last can go on, and there must not be many.
final class PythonTurns: Sendable {
    private struct State {
        var isTaken = false
        var waiting: ArraySlice<Waiter<Bool>> = []
        var change = Promise<Void>()
    }

    private let state = ClientMutex(State())

    /// Waits until all earlier callers have left. Throws `CancellationError`.
    func enter() async throws {
        let waiter = Waiter<Bool>()
        state.withLock { state in
            if state.isTaken { state.waiting.append(waiter) } else { waiter.give(true) }
            state.isTaken = true
        }
        let hasTurn = await withTaskCancellationHandler {
            await waiter.value
        } onCancel: {
            waiter.give(false)
        }
        if !hasTurn { throw CancellationError() }
    }

    func leave() {
        while true {
            let next = state.withLock { state in
                state.isTaken = !state.waiting.isEmpty
                return state.waiting.popFirst()
            }
            if next?.give(true) != false { return }
        }
    }

    /// Resolved when the next call has left Python's stack.
    var nextChange: Promise<Void> { state.withLock { $0.change } }

    func change() { state.withLock { exchange(&$0.change, with: Promise()) }.resolve(.success(())) }
}
