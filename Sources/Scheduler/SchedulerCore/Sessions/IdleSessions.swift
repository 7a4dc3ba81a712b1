// A session may be kept for long after its last task has ended, only for its results. Workers and their
// executors need not keep its functions and values meanwhile.

import TaskModel

extension Scheduler {
    /// Tells the workers to forget a session that stays open. If it submits again, they need all definitions
    /// anew.
    /// - Returns: false if nothing was done, because workers have attempts or stored values of it.
    package mutating func withdraw(_ handle: SessionHandle, into actions: inout [Action]) -> Bool {
        guard sessions.isCurrent(handle) else { return false }
        let session = handle.row
        var task = sessions[session].firstTask
        while task != .none {
            guard case .settled = tasks[task].phase, stored.rows[task] == nil else { return false }
            task = tasks[task].nextOfSession
        }
        task = sessions[session].firstTask
        while task != .none {
            dropCopies(of: task, into: &actions)
            task = tasks[task].nextOfSession
        }
        for word in sessions[session].workers.indices {
            for bit in 0..<64 where sessions[session].workers[word] & 1 << UInt64(bit) != 0 {
                let worker = workers.handle(WorkerRow(word * 64 + bit))
                actions.append(.forgetSession(worker, sessions[session].id))
            }
        }
        sessions[session].workers = []
        return true
    }
}
