// Many models on a processor take longer for two rows than for one row twice, because libraries of linear
// algebra rearrange the weights for a product of matrices. A few callers would then be served more slowly
// than one. So a pool times its smallest batches, and sends calls alone where that is faster.

import TaskModel

extension Limits {
    fileprivate static let timedBatchSizeMax = 4
    /// The last times that are kept for each size. Their median ignores a cold start and an unusual input.
    fileprivate static let batchTimesKept = 5
    /// One in so many small batches is formed the other way, so that both times stay known.
    fileprivate static let batchTrialInterval = 64
}

/// The times of one method, from sending a batch to its answer.
struct SmallBatches {
    /// By the size of the batch, with the latest last.
    private var times = [[Interval]](repeating: [], count: Limits.timedBatchSizeMax + 1)
    private var ended = 0

    mutating func note(size: Int, took: Interval) {
        guard times.indices.contains(size) else { return }
        ended += 1
        if times[size].count == Limits.batchTimesKept { times[size].removeFirst() }
        times[size].append(took)
    }

    /// Whether the next call should go alone, although so many could form a batch.
    func goesAlone(insteadOf size: Int) -> Bool {
        guard size > 1, times.indices.contains(size), let together = median(of: size) else { return false }
        let isFaster = median(of: 1).map { Int64(size) * $0 < together } ?? false
        return isFaster != ended.isMultiple(of: Limits.batchTrialInterval)
    }

    /// In nanoseconds. Nil until most of the times are there.
    private func median(of size: Int) -> Int64? {
        let known = times[size].map(\.nanoseconds).sorted()
        return 2 * known.count > Limits.batchTimesKept ? known[known.count / 2] : nil
    }
}
