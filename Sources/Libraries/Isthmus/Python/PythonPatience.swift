import TaskModel

/// Counts the time for which a hold has kept callers waiting. One clock serves a whole queue, so that only
/// its first caller needs a timer.
final class PythonPatience: Sendable {
    private struct State {
        var counted = Duration.zero
        /// What was counted when a waiting call last got its turn.
        var progress = Duration.zero
        var admissions = 0
        var lastCheck = ContinuousClock.now
    }

    private let state = ClientMutex(State())

    /// The present reading, which a caller takes when it begins to wait.
    var mark: Duration { state.withLock { $0.counted } }

    /// Advances the clock. A long queue that moves is no reason to give up, and neither is a computation.
    func isExhausted(since mark: Duration, by holds: PythonHolds) -> Bool {
        let admissions = holds.admissions
        let isComputing = holds.isComputing
        return state.withLock { state in
            let now = ContinuousClock.now
            // After a longer time, nobody was waiting, or the check itself has waited for a computation.
            let elapsed = min(now - state.lastCheck, Limits.pythonHoldWaitStep * 2)
            state.lastCheck = now
            if !isComputing { state.counted += elapsed }
            if state.admissions != admissions { state.progress = state.counted }
            state.admissions = admissions
            return state.counted - max(mark, state.progress) >= Limits.pythonHoldWaitMax
        }
    }
}
