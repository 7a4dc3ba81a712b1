// A Python executor imports a function during its first attempt, which can take seconds. The rate of a job
// must count from the call. So the start of such an attempt is reported with the flag `isLoading`, and once
// more without it when the executor has loaded the function.

import TaskModel
import WorkerCore

struct LoadingAttempts {
    struct Function: Hashable {
        let session: SessionID
        let number: UInt32
    }

    private struct Attempt {
        let executor: ExecutorIndex
        let function: Function
        var isReported = false
    }

    /// Executors forget functions that they never load without a word, so a process lists at most so many.
    private static let unloadedMax = 1_024

    private var attempts: [AttemptID: Attempt] = [:]

    /// The process has been sent the definition of this function.
    static func define(_ function: Function, in process: ExecutorProcess) {
        guard process.kind == .python else { return }
        if process.unloaded.count >= unloadedMax { process.unloaded = [] }
        process.unloaded.insert(function)
    }

    mutating func send(_ id: AttemptID, of function: @autoclosure () -> Function, to process: ExecutorProcess)
    {
        guard !process.unloaded.isEmpty, process.unloaded.contains(function()) else { return forget(id) }
        attempts[id] = Attempt(executor: process.index, function: function())
    }

    mutating func forget(_ id: @autoclosure () -> AttemptID) { if !attempts.isEmpty { attempts[id()] = nil } }

    /// Call it when the start is reported. Returns whether the attempt is loading.
    mutating func noteReport(of id: AttemptID) -> Bool {
        attempts[id]?.isReported = true
        return attempts[id] != nil
    }

    /// Returns the attempts that have to be reported again.
    mutating func noteLoaded(_ function: Function, in process: ExecutorProcess) -> [AttemptID] {
        guard process.unloaded.remove(function) != nil else { return [] }
        let loaded = attempts.filter { $1.executor == process.index && $1.function == function }
        for id in loaded.keys { attempts[id] = nil }
        return loaded.filter(\.value.isReported).map(\.key)
    }
}
