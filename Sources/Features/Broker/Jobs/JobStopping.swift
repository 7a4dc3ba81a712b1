// Before an embedded cluster stops, its running jobs may finish. All others wait as if they were paused.

import Services

/// Which rows get no task. It exists only at the leader.
struct JobHold {
    var isOfAll = false
    var isStopping = false
    var startsSteps = true

    func applies(to row: EnqueuedJob) -> Bool {
        guard isStopping, !isOfAll else { return isOfAll }
        // A job that is not idempotent cannot go on in another attempt.
        if let job = row.step?.job { return !startsSteps && job.definition?.isIdempotent == true }
        return row.steps == nil || !startsSteps
    }
}

extension Jobs: StoppableService {
    func holdJobs(_ isHeld: Bool) {
        starter.hold.isOfAll = isHeld
        if !isHeld { state.resumeParked() }
    }

    func prepareToStop(startsSteps: Bool, _ host: ServiceHost) -> JobsAtStop {
        if !starter.hold.isStopping || starter.hold.startsSteps && !startsSteps {
            starter.hold.isStopping = true
            starter.hold.startsSteps = startsSteps
            // The latest first, or the slot of each would go to the next.
            for row in state.tasks.values.sorted(by: { $0.number > $1.number })
            where starter.hold.applies(to: row) {
                recall(row, host)
            }
        }
        // A job whose step has just ended gets its task before it is counted.
        starter.decide(for: self, host)
        let running = state.tasks.values.map { $0.step?.job ?? $0 }
        let totals = state.accounts.totals
        let states: [EnqueuedJob.State] = [.scheduled, .retryable, .waiting, .running]
        let unfinished = states.reduce(0) { $0 + totals[$1, default: 0] }
        var jobs = JobsAtStop()
        jobs.running = Set(running.map(\.number)).count
        jobs.waiting = unfinished - Set(running.filter { $0.end == nil }.map(\.number)).count
        return jobs
    }
}
