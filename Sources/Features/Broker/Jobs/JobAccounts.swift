import Services
import TaskModel
import Wire

/// The numbers and sizes of the jobs. A job is taken out before it changes, and added again afterwards.
struct JobAccounts {
    final class Tally {
        let function: String
        var counts: [EnqueuedJob.State: Int] = [:]
        var total = 0

        init(_ function: String) { self.function = function }
    }

    /// By the paths of the functions.
    private(set) var tallies: [ExactName: Tally] = [:]
    private(set) var totals: [EnqueuedJob.State: Int] = [:]
    private(set) var bytes = 0
    /// Of the jobs that have ended. The second is for the failed ones among them, and for the definitions
    /// that only such jobs use.
    private(set) var finishedBytes = 0
    private(set) var failedBytes = 0
    /// Of the jobs that have succeeded or were cancelled, and of those that have failed.
    private(set) var doneShares = JobShares()
    private(set) var failedShares = JobShares()

    mutating func add(_ job: EnqueuedJob) {
        job.counted = job.state(at: 0)
        count(job, 1)
    }

    mutating func remove(_ job: EnqueuedJob) { count(job, -1) }

    private mutating func count(_ job: EnqueuedJob, _ sign: Int) {
        let size = sign * job.bytes
        bytes += size
        if let steps = job.step?.job.steps { steps.bytes += size }
        share(size, of: job.step?.job ?? job)
        if job.step == nil { tally(job, sign) }
        countDefinition(of: job, sign)
    }

    private mutating func share(_ size: Int, of job: EnqueuedJob) {
        if job.end != nil { finishedBytes += size }
        if job.counted == .failed {
            failedBytes += size
            failedShares.add(size, of: job)
        } else if job.end != nil {
            doneShares.add(size, of: job)
        }
    }

    private mutating func tally(_ job: EnqueuedJob, _ sign: Int) {
        let tally = tallies[job.path] ?? Tally(job.function)
        tally.counts[job.counted, default: 0] += sign
        totals[job.counted, default: 0] += sign
        tally.total += sign
        if tally.total == 0 { tallies[job.path] = nil }
        if tally.total == 1 { tallies[job.path] = tally }
    }

    private mutating func countDefinition(of job: EnqueuedJob, _ sign: Int) {
        guard let definition = job.definition else { return }
        let before = Self.finishedBytes(of: definition)
        definition.users += sign
        if job.run != nil {
            definition.runs += sign
            definition.runBytes += sign * (job.arguments?.bytes.count ?? 0)
        }
        if job.end != nil { definition.finishedUsers += sign }
        let growth = Self.finishedBytes(of: definition) - before
        (finishedBytes, failedBytes) = (finishedBytes + growth, failedBytes + growth)
    }

    private static func finishedBytes(of definition: JobDefinition) -> Int {
        definition.users > 0 && definition.users == definition.finishedUsers ? definition.template.bytes : 0
    }
}

/// The jobs in the order of their numbers, for pages that begin anywhere.
struct JobIndex {
    struct Entry {
        let number: Int64
        /// Nil once it is removed. So each job is freed at once, and closing the gaps looks at none.
        var job: EnqueuedJob?
    }

    private var all: [Entry] = []
    private var gaps = 0

    mutating func append(_ job: EnqueuedJob) { all.append(Entry(number: job.number, job: job)) }

    mutating func remove(_ job: EnqueuedJob) {
        (job.arguments, job.outcome, job.output, job.definition) = (nil, [], [], nil)
        let found = place { $0 >= job.number }
        all[found] = Entry(number: job.number, job: nil)
        gaps += 1
        guard 2 * gaps > all.count else { return }
        all.removeAll { $0.job == nil }
        gaps = 0
    }

    func entries(after first: Int64 = 0, before end: Int64 = .max) -> ArraySlice<Entry> {
        let start = place { $0 > first }
        return all[start..<max(start, place { $0 >= end })]
    }

    private func place(where isReached: (Int64) -> Bool) -> Int {
        var (low, high) = (0, all.count)
        while low < high {
            let middle = (low + high) / 2
            if isReached(all[middle].number) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
