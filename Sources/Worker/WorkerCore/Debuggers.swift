// A debugger may hold up everything in its executor, so no timeout there counts while it waits for commands.

package import TaskModel

extension WorkerStateMachine {
    /// The executor of an attempt that has begun.
    package func executor(running id: AttemptID) -> ExecutorIndex? {
        guard let index = attempts.find(id) else { return nil }
        switch attempts[index].phase {
        case .running, .stopping, .guest(.running), .guest(.stopping): return executor(of: index)
        case .free, .queued, .following, .sent, .killed, .guest(.waiting), .guest(.sent): return nil
        }
    }

    /// When the time of a running attempt is up.
    func timeoutDue(_ index: AttemptRow, since: Instant) -> Instant {
        guard let timeout = attempts[index].timeout else { return .distantFuture }
        let isPaused = executor(of: index).map { executors[$0.int].debuggedSince != nil } ?? false
        return isPaused ? .distantFuture : since + timeout
    }

    mutating func debuggerEntered(_ executor: ExecutorIndex, now: Instant) {
        if executors[executor.int].debuggedSince == nil { executors[executor.int].debuggedSince = now }
    }

    mutating func debuggerLeft(_ executor: ExecutorIndex, now: Instant) {
        guard let pausedAt = executors[executor.int].debuggedSince.take() else { return }
        for entry in 0..<attempts.entries.count {
            let index = AttemptRow(entry)
            switch attempts[index].phase {
            case .running(_, let since), .guest(.running(let since)):
                guard let timeout = attempts[index].timeout, self.executor(of: index) == executor else {
                    continue
                }
                attempts[index].timeout = (now + timeout) - max(since, pausedAt)
                if attempts[index].isGuest { self[hostOf: index].timersDue = now }
            case .free, .queued, .following, .sent, .stopping, .killed, .guest: continue
            }
        }
    }
}
