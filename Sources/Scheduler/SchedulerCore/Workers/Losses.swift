// Counts how often a task was lost with its worker, and whether it may have been the cause.
//
// A task that kills its worker must not be given to one worker after another. But most tasks that are lost
// with a worker are not the cause. Therefore a task is only blamed if the worker's process died, not if the
// worker was silent (it may be suspended or disconnected), and only if the task was running there or may
// have been. Tasks that had certainly not started are not blamed: they were prefetched, or assigned when the
// connection was already lost. A task that was blamed once is no longer prefetched, so the next loss
// distinguishes it from other tasks on the same worker.

import TaskModel

/// How a worker left.
package enum Departure: Hashable, Sendable, BitwiseCopyable {
    /// It sent a goodbye.
    case closed
    /// It was silent for longer than its lease: it is suspended or unreachable, or its machine has failed.
    case silent
    /// Its connection was closed without a goodbye, and it did not reconnect: its process has died.
    case gone

    /// What this means for tasks that were running there, or may have been.
    var loss: Loss {
        switch self {
        case .closed, .silent: .unblamed
        case .gone: .blamed
        }
    }
}

/// What the loss of a worker means for one of its tasks.
enum Loss: Hashable, BitwiseCopyable {
    /// The task had not started.
    case none
    /// The task may have been running, but is not the cause.
    case unblamed
    /// The task may have been running, and may be the cause.
    case blamed
}

/// The two counters of a task, in one byte.
struct Losses: BitwiseCopyable {
    private var bits: UInt8 = 0

    var blamed: Int { Int(bits & 3) }
    var unblamed: Int { Int(bits >> 2) }
    var isSuspect: Bool { blamed > 0 }

    /// Counts a loss. Returns false if the task must not be tried again.
    mutating func count(_ loss: Loss) -> Bool {
        switch loss {
        case .none:
            return true
        case .unblamed:
            if unblamed >= Limits.workerAbsencesMax { return false }
            bits += 1 << 2
            return true
        case .blamed:
            if blamed + 1 >= Limits.workerLossesMax { return false }
            bits += 1
            return true
        }
    }

    /// Converts one blamed loss into one without blame.
    mutating func acquit() {
        guard blamed > 0 else { return }
        bits -= 1
        if unblamed < Limits.workerAbsencesMax { bits += 1 << 2 }
    }
}
