import Posix

/// Lends a client's loop to one caller at a time, while the loop's own thread sleeps. No lock is held
/// meanwhile, so the caller may do whatever the loop does.
final class LoopLoan: Sendable {
    private enum State {
        /// Its own thread has the loop, or the loop does not run.
        case withheld
        case offered(ClientLoop)
        case borrowed
        /// A caller has the loop, and its own thread waits for it.
        case recalled
    }

    private let state = ClientMutex(State.withheld)
    private let returned: EventFD

    init() throws(PosixError) { returned = try EventFD() }

    /// For the loop's own thread. `sleep` must use nothing of the loop that a caller uses.
    func offering<Result>(_ loop: ClientLoop, during sleep: () throws -> Result) rethrows -> Result {
        state.withLock { $0 = .offered(loop) }
        defer { recall() }
        return try sleep()
    }

    private func recall() {
        let isBorrowed = state.withLock { state in
            let isBorrowed = if case .borrowed = state { true } else { false }
            state = isBorrowed ? .recalled : .withheld
            return isBorrowed
        }
        while isBorrowed, returned.drain() == 0 { returned.wait() }
    }

    /// Returns false at once, without calling `body`, if the loop is in use or not settled.
    func borrow(_ body: (ClientLoop) -> Void) -> Bool {
        let loop = state.withLock { state -> ClientLoop? in
            guard case .offered(let loop) = state, loop.isSettled else { return nil }
            state = .borrowed
            return loop
        }
        guard let loop else { return false }
        body(loop)
        let isRecalled = state.withLock { state in
            let isRecalled = if case .recalled = state { true } else { false }
            state = isRecalled ? .withheld : .offered(loop)
            return isRecalled
        }
        if isRecalled { returned.signal() }
        return true
    }
}
