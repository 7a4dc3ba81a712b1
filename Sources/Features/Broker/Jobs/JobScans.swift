// Listings and counts go through the jobs in steps. A turn of the scheduler's loop makes one step for all
// of them together, so neither many jobs, nor long errors, nor many readers hold up other tasks.

import DequeModule
import Services
import TaskModel

extension Limits {
    /// About as long as a step, so that most input finds the loop idle.
    static let jobScanPause: Microseconds = 500
}

/// The calls that are on their way through the jobs. They exist only at the leader.
final class JobScans {
    struct Scan {
        let call: Call
        let filter: JobFilter
        /// The scan goes on with the jobs whose numbers are smaller.
        var before: Int64
        /// How many more jobs it may look at.
        var looksLeft = Int.max
        /// Gets each job that passes the filter, the latest first, and says whether it wants more.
        let take: (EnqueuedJob, inout ScanBudget) -> Bool
        /// Answers the call. It gets the number before which jobs are left, if any are.
        let finish: (Int64?) -> Void
    }

    private var open: Deque<Scan> = []
    private var nextStep: Microseconds = 0

    var wakeUp: Microseconds { open.isEmpty ? .max : nextStep }

    func begin(_ scan: Scan, in state: JobState, _ host: ServiceHost) {
        open.append(scan)
        if open.count == 1 { step(in: state, host) }
    }

    func tend(in state: JobState, _ host: ServiceHost) {
        // The clock may have been set back.
        let isPaused = host.now < nextStep && nextStep <= host.now + Limits.jobScanPause
        if !open.isEmpty, !isPaused { step(in: state, host) }
    }

    private func step(in state: JobState, _ host: ServiceHost) {
        var budget = ScanBudget()
        while !budget.isSpent, var scan = open.popFirst() {
            if scan.call.isOpen, !advance(&scan, in: state, &budget) { open.append(scan) }
        }
        nextStep = host.now + Limits.jobScanPause
    }

    /// Returns whether the scan has ended.
    private func advance(_ scan: inout Scan, in state: JobState, _ budget: inout ScanBudget) -> Bool {
        var wantsMore = true
        for entry in state.index.entries(before: scan.before).reversed() {
            guard wantsMore, scan.looksLeft > 0 else {
                scan.finish(scan.before)
                return true
            }
            if budget.isSpent { return false }
            scan.before = entry.number
            scan.looksLeft -= 1
            guard let job = entry.job else {
                budget.spend(ScanBudget.look)
                continue
            }
            if scan.filter.matches(job, &budget) { wantsMore = scan.take(job, &budget) }
        }
        scan.finish(nil)
        return true
    }
}
