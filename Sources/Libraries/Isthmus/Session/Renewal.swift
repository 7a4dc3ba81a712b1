// A client with `renewSession` begins another session when its own is lost. It keeps its `ClientSession`, so
// views and the handles of services go on. The handles of tasks know the old id, and reach nothing new.

import Posix
import TaskModel

/// What a session keeps for the next one.
struct Renewal {
    var setups: [TaskInitializer] = []
    /// The error for an argument that is a task of another session; nil until one was lost.
    var lostDependency: IsthmusError?
}

extension ClientSession {
    /// Ends all that is pending, as `end` does, and takes a new id. Returns false without any effect if the
    /// client is not to go on.
    /// - Parameter endsWaits: whether the callers that wait to submit get the error too.
    func renew(_ error: IsthmusError, endsWaits: Bool, of: (KnownOfTask) -> IsthmusError) -> Bool {
        typealias Ends = [(TaskEntry, IsthmusError)]
        let pending = state.withLock { state -> (tasks: Ends, values: Ends, calls: [OpenCall])? in
            guard let renewal = state.renewal, case .open = state.phase, !state.isClosing else { return nil }
            state.credit.isWithheld = true
            if endsWaits { state.credit.fail(error) }
            for bytes in state.entries.values.map(\.bytes) { state.credit.giveBack(bytes) }
            state.questions.fail(error)
            // Nobody may ever look at these tasks, so the next `flush` reports them.
            if isDetached, state.flushes.isEmpty, state.accepted < state.next - 1 { state.refusal = error }
            for flush in state.flushes { flush.waiter.give(.failure(error)) }
            let ends = (state.takeEntries(of), state.takeLeft("\(error)"), state.calls.takeAll())
            state.beginAgain(with: renewal.setups)
            return ends
        }
        guard let pending else { return false }
        failPools(error)
        for (entry, error) in pending.tasks { entry.finish(.failed(error)) }
        for (entry, error) in pending.values { entry.finishValue(.failed(error)) }
        for call in pending.calls { call.fail(error) }
        return true
    }

    /// While it is unknown whether the session still exists, new tasks wait, so that they are not lost with
    /// it.
    func withholdCredit(_ isWithheld: Bool) {
        state.withLock { state in
            state.credit.isWithheld = isWithheld
            state.credit.serve()
        }
    }
}

extension ClientSession.State {
    /// Calls and questions keep their numbering, so that a late cancellation meets no new one.
    fileprivate mutating func beginAgain(with setups: [TaskInitializer]) {
        id = SessionID(randomUInt64())
        (next, written, accepted) = (1, 0, 0)
        outbox = []
        flushes = []
        definitions = Definitions()
        direct = DirectCalls()
        renewal = Renewal(
            lostDependency: .sessionLost(
                "an argument is a task or a Python object of a session that this client has lost, or of "
                    + "another client: submit it again, or pass its value", mayHaveRun: false))
        // Each has succeeded before.
        for setup in setups { try? setUp(setup) }
    }
}
