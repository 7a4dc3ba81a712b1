import TaskModel
import Wire

extension Limits {
    /// The page cache does not count, so the kernel is about to swap or kill at this share.
    package static let memoryPausePercent = 95
    /// A worker resumes below this share of its threshold, so that it does not change with every report.
    static let memoryResumeShare = 0.95
}

/// When a worker is short of memory.
package enum MemoryPause: Hashable, Sendable {
    /// Of the machine or container, whoever uses it.
    case percent(Double)
    /// In the worker's own executors.
    case bytes(UInt64)
    case never

    package static let usual = MemoryPause.percent(Double(Limits.memoryPausePercent))

    func isShort(_ usage: NodeUsage, wasShort: Bool) -> Bool {
        let factor = wasShort ? Limits.memoryResumeShare : 1
        switch self {
        case .percent(let most): return usage.memoryShare * 100 >= most * factor
        case .bytes(let most): return Double(usage.executorBytes) >= Double(most) * factor
        case .never: return false
        }
    }
}

extension NodeUsage {
    var executorBytes: UInt64 { executors.reduce(0) { $0 + $1.residentBytes } }
}
