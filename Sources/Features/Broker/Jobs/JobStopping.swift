// Before an embedded cluster stops, its running jobs may finish. All others wait as if they were paused.

import Services

extension Jobs: StoppableService {
    func holdJobs(_ isHeld: Bool) {
        starter.isHeld = isHeld
        if !isHeld { state.resumeParked() }
    }

    func prepareToStop(_ host: ServiceHost) -> JobsAtStop {
        if !starter.isStopping {
            starter.isStopping = true
            // The latest first, or the slot of each would go to the next.
            for job in state.tasks.values.sorted(by: { $0.number > $1.number }) { recall(job, host) }
        }
        let totals = state.accounts.totals
        let unfinished = [.scheduled, .waiting, .running].reduce(0) { $0 + totals[$1, default: 0] }
        var jobs = JobsAtStop()
        jobs.running = state.tasks.count
        jobs.waiting = unfinished - jobs.running
        return jobs
    }
}
