// Whether and when an actor starts again.
//
// A constructor that raises the first time has a fault or wrong arguments, so the actor ends. One that raises
// at a restart has worked before, and probably lacks something for a while, such as a file server.

import TaskModel

extension Limits {
    /// The pause after a restart that has failed. It doubles with each further one.
    static let restartPause = Interval.milliseconds(100)
    /// An actor is back this long after the cause has gone, and logs six lines a minute until then.
    static let restartPauseMax = Interval.seconds(10)
    /// An actor that has lived this long starts again at once, even if nobody has called it.
    static let restartsForgottenAfter = Interval.seconds(60)
}

extension Scheduler {
    /// Whether the actor gets another attempt after it has lost one. If so, the restart is counted.
    mutating func restarts(_ host: TaskRow) -> Bool {
        guard tasks[host].flags.isDisjoint(with: .unwanted), shared[groupOf: host].restartsLeft > 0 else {
            return false
        }
        shared[groupOf: host].restarts += 1
        if shared[groupOf: host].restartsLeft < .max { shared[groupOf: host].restartsLeft -= 1 }
        counters.repeated += 1
        return true
    }

    /// Returns false if the report is the outcome of the actor.
    mutating func restart(_ host: TaskRow, after report: AttemptReport, now: Instant) -> Bool {
        let hasDied =
            report.status == .lost && [.executorCrashed, .memoryLimit, .workerLost].contains(report.reason)
        let isRestart = shared[groupOf: host].restarts > 0 || shared[groupOf: host].hasMoved
        guard hasDied || report.status == .exception && isRestart, restarts(host) else { return false }
        let isRecent = now - shared[groupOf: host].lastSetback < Limits.restartsForgottenAfter
        let setbacks = isRecent ? shared[groupOf: host].setbacks : 0
        (shared[groupOf: host].setbacks, shared[groupOf: host].lastSetback) = (setbacks + 1, now)
        if hasDied, setbacks == 0 {
            requeue(host, now: now)
        } else {
            let pause = Limits.restartPause.nanoseconds << min(max(setbacks - 1, 0), 16)
            delay(host, until: now + min(Interval(nanoseconds: pause), Limits.restartPauseMax))
        }
        return true
    }

    /// A call has reached its actor, so the constructor works.
    @inline(never) mutating func noteServed(guest task: TaskRow) { shared[groupOf: task].setbacks = 0 }
}
