// What users are told about attempts and executors that have ended badly.

import Posix
import TaskModel
import WorkerCore

extension WorkerConfiguration {
    func describe(
        _ status: OutcomeStatus, _ reason: OutcomeReason, _ attempt: AttemptID, _ process: ExecutorProcess?,
        startError: String? = nil
    ) -> String {
        let worker = name
        switch status {
        case .cancelled:
            return process == nil
                ? "Cancelled before it started on worker \(worker)."
                : "Cancelled; it did not stop by itself, so its executor on worker \(worker) was killed."
        case .timedOut:
            return
                "Its time was up; it did not stop by itself, so its executor on worker \(worker) was killed."
        case .lost where reason == .unservable:
            let why = startError ?? process?.startFailure ?? "It has no executor of this kind."
            return "Worker \(worker) cannot run attempt \(attempt): \(why)"
        case .lost where reason == .workerLost:
            return
                "The executor of attempt \(attempt) on worker \(worker) was killed because of another task."
        case .lost where reason == .limitExceeded:
            return
                "Attempt \(attempt) waits for tasks that it submitted, and \(waitingMax) "
                + "attempts on worker \(worker) do so already or are actors, each in a process of its own. "
                + "It was stopped; "
                + "submit from fewer tasks at once, or start more workers or this one with a larger "
                + "--waiting-max."
        case .lost where reason == .initializerFailed:
            guard let process else { return "the initializer failed on worker \(worker)." }
            return
                "the initializer of the session ended its executor (process \(process.processID) on worker "
                + "\(worker)): \(process.howItEnded)"
        case .value, .exception, .lost, .refused:
            guard let process else { return "Lost on worker \(worker)." }
            return
                "The executor (process \(process.processID) on worker \(worker)) died while it ran attempt "
                + "\(attempt): \(process.howItEnded)"
        }
    }

    func describeEarlyAnswer(timedOut: Bool) -> String {
        (timedOut ? "Its time was up" : "Cancelled")
            + "; it has not stopped yet. Its actor on worker \(name) goes on when it has, and is killed only "
            + "if that takes longer than the call's grace."
    }

    func whyKilled(_ cause: KillCause) -> String {
        func seconds(_ limit: Interval) -> String {
            let tenths = limit.nanoseconds / 100_000_000
            return tenths % 10 == 0 ? "\(tenths / 10) seconds" : "\(tenths / 10).\(tenths % 10) seconds"
        }
        switch cause {
        case .start:
            return "it was not ready within \(seconds(Limits.executorStartTimeout))"
        case .stop:
            return "what it ran was told to stop and did not"
        case .initializer:
            return "it had not ended after \(seconds(initializerTimeout)); let it do less, or "
                + "start workers with a longer --initializer-timeout"
        case .hung:
            return
                "it did not begin with its next attempt within \(seconds(attemptTakeTimeout)): "
                + "something that an earlier task left behind holds it up"
        // These are found by the server, which has already killed the process and said more.
        case .memory: return "it used too much memory"
        case .broken: return "it could not be used any more"
        case .retired: return "it was not needed any more"
        }
    }
}

extension ExecutorProcess {
    fileprivate var howItEnded: String {
        let how = killed ?? status.map { "it \($0)" } ?? "it ended"
        let lines = lastOutput()
        return how + "." + (lines.isEmpty ? " It wrote no output." : " Its last output:\n\(lines)")
    }

    /// A message that says why this executor does not start.
    var startFailure: String {
        if let failure { return failure }
        if !fields.isEmpty { return "The executor \(command) ended before the attempt began: \(howItEnded)" }
        let how = killed ?? status.map { "it \($0)" } ?? "it cannot be started"
        let words = lastOutput()
        let output = words.isEmpty ? "" : " Its last output:\n\(words)"
        let advice =
            kind == .swift && status == .code(0)
            ? " The main of an executable for --swift calls `TaskRegistry`, which serves tasks."
            : ""
        return "The executor \(command) does not start: \(how).\(advice)\(output)"
    }
}
