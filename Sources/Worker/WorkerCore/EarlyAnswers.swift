// Compiled code notices a request to stop only when it returns. Killing its executor would cost all callers
// of an actor its state, so such a call has a long grace. Its own caller does not wait that long: the worker
// reports the outcome, and keeps the call as one whose result is not needed.

import TaskModel

extension Limits {
    /// Python code and threads have stopped by then, with a traceback of their own.
    static let earlyAnswerDelay = Interval.milliseconds(300)
    /// A shorter grace is time that the user has given a call to clean up, so its outcome waits for that.
    static let earlyAnswerGraceMin = Interval.seconds(30)
}

extension WorkerStateMachine {
    /// Whether the outcome of this attempt is reported early if it does not stop.
    package func isAnsweredEarly(_ handle: AttemptHandle) -> Bool {
        attempts.index(handle).map { answerDue($0) != .distantFuture } ?? false
    }

    func answerDue(_ index: AttemptRow) -> Instant {
        let attempt = attempts[index]
        guard case .guest(.stopping(let deadline)) = attempt.phase,
            attempt.request == .cancel || attempt.request == .timeOut,
            attempt.grace >= Limits.earlyAnswerGraceMin, isActor(index)
        else { return .distantFuture }
        return deadline
            + Interval(nanoseconds: Limits.earlyAnswerDelay.nanoseconds - attempt.grace.nanoseconds)
    }

    mutating func answerEarly(_ index: AttemptRow, in executor: ExecutorIndex, into actions: inout [Action]) {
        let timedOut = attempts[index].request == .timeOut
        (attempts[index].request, attempts[index].isAnswered) = (.drop, true)
        actions.append(.answerEarly(attempts.handle(index), timedOut: timedOut, executor))
    }
}
