import Services
import TaskModel

/// Who takes the memory of a set of finished jobs.
struct JobShares {
    /// The bytes of each function, or of each client.
    private struct Owners<Key: Hashable> {
        private var bytes: [Key: Int] = [:]
        /// It is only compared with an owner that grows, which an owner that fills the memory does.
        private var largest: Key?

        mutating func add(_ size: Int, to owner: Key) {
            let sum = bytes[owner, default: 0] + size
            bytes[owner] = sum == 0 ? nil : sum
            if sum > (largest.flatMap { bytes[$0] } ?? 0) { largest = owner }
        }

        /// Whether another owner has more than half of the total.
        func isOutweighed(_ owner: Key, of total: Int) -> Bool {
            guard let largest, largest != owner else { return false }
            return 2 * bytes[largest, default: 0] > total
        }
    }

    private var functions = Owners<ExactName>()
    private var clients = Owners<Int64>()
    private var total = 0
    /// None of the jobs has ended later.
    private(set) var latestEnd: Microseconds = 0

    /// - Parameter size: negative for a job that is taken out.
    mutating func add(_ size: Int, of job: EnqueuedJob) {
        functions.add(size, to: job.path.exact)
        clients.add(size, to: job.client)
        total += size
        latestEnd = max(latestEnd, job.end?.time ?? 0)
    }

    /// Whether another function or another client takes most of the memory. Two majorities overlap, so there
    /// is always a job that is not spared.
    func spares(_ job: EnqueuedJob) -> Bool {
        functions.isOutweighed(job.path.exact, of: total) || clients.isOutweighed(job.client, of: total)
    }
}
