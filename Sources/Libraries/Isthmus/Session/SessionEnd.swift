import TaskModel

extension ClientSession {
    /// Ends the session with `error`. `of` makes the error of each unfinished task from what is known about
    /// it.
    func end(_ error: IsthmusError, of: (KnownOfTask) -> IsthmusError) {
        typealias Ends = [(TaskEntry, IsthmusError)]
        let (lost, left, drained) = state.withLock { state -> (Ends, Ends, [Waiter<Void>]) in
            if case .over = state.phase { return ([], [], []) }
            state.phase = .over(error)
            state.outbox = []
            state.direct = DirectCalls()
            state.credit.fail(error)
            state.questions.fail(error)
            for flush in state.flushes { flush.waiter.give(.failure(error)) }
            state.flushes = []
            return (state.takeEntries(of), state.takeLeft("\(error)"), state.takeDrained())
        }
        failPools(error)
        for (entry, error) in lost { entry.finish(.failed(error)) }
        for (entry, error) in left { entry.finishValue(.failed(error)) }
        for call in state.withLock({ $0.calls.takeAll() }) { call.fail(error) }
        for waiter in drained { waiter.give(()) }
        opened.give(error)
    }

    func end(_ error: IsthmusError) { end(error) { _ in error } }
}

extension ClientSession.State {
    /// Removes all unfinished tasks and returns each with the error that is made from what is known about
    /// it.
    mutating func takeEntries(
        _ error: (KnownOfTask) -> IsthmusError
    ) -> [(TaskEntry, IsthmusError)] {
        defer { (entries, pools.probes) = ([:], 0) }
        return entries.map { sequence, unfinished in
            let words =
                if unfinished.connection != nil {
                    "it was sent to its actor, and may have run"
                } else if unfinished.isStarted {
                    "a worker had begun with it, and it may have run to its end"
                } else if sequence <= accepted {
                    "the scheduler had taken it on, and it may have run"
                } else if sequence <= written {
                    "it was sent, and may have reached the scheduler and run"
                } else {
                    "it was not sent, so it has not run"
                }
            let wasSent = unfinished.isStarted || unfinished.connection != nil || sequence <= written
            let known = KnownOfTask(text: words, mayHaveRun: wasSent)
            return (unfinished.entry, error(known))
        }
    }
}

/// What a client knows about an unfinished task when the scheduler is lost.
struct KnownOfTask {
    let text: String
    let mayHaveRun: Bool
}
